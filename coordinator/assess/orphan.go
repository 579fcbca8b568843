package assess

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// orphans returns the sorted names of groups that appear in records or reports but not in spec.
func orphans(state fleet.State, spec []string) []string {
	known := map[string]bool{}
	for name := range state.Groups {
		known[name] = true
	}
	for node, r := range state.Reports {
		for _, i := range r.Report.Instances {
			removed := func(g fleet.InstanceGoal) bool { return g.ID == i.ID && g.Removed }
			if slices.ContainsFunc(state.Goals[node].Instances, removed) {
				continue // the agent has yet to report that it stopped this removed instance
			}
			// Ignore data files without a group, left by a removal or placed for a future group.
			if i.GroupID != "" || i.State != fleet.Held || i.Unit.State != "" {
				known[i.Group] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(name string) bool {
		_, recorded := state.Groups[name]
		return slices.Contains(spec, name) || !recorded && justRemoved(state, name)
	})
}

// justRemoved reports whether a group was removed so recently that reports may still show it.
func justRemoved(state fleet.State, name string) bool {
	for _, op := range state.Operations {
		down := op.Kind == fleet.OperationRemove || op.Kind == fleet.OperationRemake
		if down && op.Phase == fleet.OperationDone && !op.Refused && slices.Contains(op.Groups, name) && state.Now.Sub(op.Since) < linkLossGrace {
			return true
		}
	}
	return false
}

// orphan describes the instances of a group that is missing from the spec. Such a group is neither
// checked further nor changed (hazard K5).
func orphan(state fleet.State, name string) fleet.Assessment {
	a := fleet.Assessment{Name: name, State: fleet.GroupDown,
		Replicas: []fleet.ReplicaStatus{}, Sentinels: []fleet.SentinelStatus{}}
	rec, recorded := state.Groups[name]
	a.Topology, a.CredentialsVersion = rec.Topology, rec.CredentialsVersion
	var nodes []string
	oldest := &finding{now: state.Now}
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		r := state.Reports[node]
		here := instancesOf(r.Report, name)
		if len(here) == 0 {
			continue
		}
		nodes = append(nodes, node)
		oldest.relyOn(&member{found: true, rec: r, at: capAtNow(r.Report.At, state.Now)})
		for _, i := range here {
			addOrphan(&a, node, health.IsOnline(state, node), i)
		}
	}
	// After Consul has lost its data, a replica's agent may report before the master's.
	if a.Master != nil || slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Link == "up" }) {
		a.State = fleet.GroupDegraded
	}
	orphanShards(&a, state)
	a.Reason = orphanReason(state, name, recorded, nodes)
	oldest.want = "a spec that includes the group"
	oldest.fail(a.Reason)
	a.Checks = []fleet.Check{oldest.check(CheckReports, name)}
	return a
}

func instancesOf(r fleet.Report, group string) []fleet.InstanceReport {
	return slices.DeleteFunc(slices.Clone(r.Instances), func(i fleet.InstanceReport) bool { return i.Group != group })
}

func addOrphan(a *fleet.Assessment, node string, alive bool, i fleet.InstanceReport) {
	running := alive && i.State == fleet.Running
	switch {
	case i.Kind == fleet.KindSentinel:
		a.Topology = fleet.Sentinel
		a.Sentinels = append(a.Sentinels, fleet.SentinelStatus{Node: node, Addr: i.Addr, OK: running})
	case running && i.Redis != nil && i.Redis.Role == fleet.RoleMaster && a.Master == nil:
		a.Master = &fleet.MasterStatus{Node: node, Addr: i.Addr}
	default:
		r := fleet.ReplicaStatus{Node: node, Addr: i.Addr, Link: "down"}
		if running && i.Redis != nil && i.Redis.Link == "up" {
			r.Link = "up"
		}
		a.Replicas = append(a.Replicas, r)
	}
}

func orphanReason(state fleet.State, name string, recorded bool, nodes []string) string {
	found := "no agent reports it"
	if len(nodes) > 0 {
		verb := "reports"
		if len(nodes) > 1 {
			verb = "report"
		}
		found = fmt.Sprintf("%s %s it (%s)", text.Count(len(nodes), "agent"), verb, text.List(nodes))
	}
	if open := fleet.OpenOperations(state, name, fleet.OperationRemove, fleet.OperationRemake); len(open) > 0 {
		return "the group is being removed, and its data is kept; " + cmp.Or(open[0].Waits, "the removal is in progress") + "."
	}
	what := "the spec does not include group " + name
	if state.Spec == nil {
		what = "Consul has no spec for group " + name
	}
	if recorded {
		return fmt.Sprintf("%s, but its record is still in Consul, and %s; nothing was changed on the nodes. Apply a spec that matches "+
			"the running group, or run redfleet group remove %s.", what, found, name)
	}
	way := "Restore Consul's data, or rebuild it from the agents with redfleet recover"
	if state.Control != nil { // the agents' stored goals no longer include this group
		way = "Restore Consul's data. If it is permanently lost, apply a spec that includes the group; status then shows how to reuse the group's data"
	}
	return fmt.Sprintf("%s, but %s; nothing was changed on the nodes. %s.", what, found, way)
}
