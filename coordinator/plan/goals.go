package plan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// addGroup adds a group's instances to its nodes' goals. It returns false if a node's address is
// unknown.
func addGroup(goals map[string]*fleet.Goal, state fleet.State, g fleet.GroupSpec, rec fleet.Group) bool {
	base := fleet.InstanceGoal{
		Group: g.Name, GroupID: rec.ID, Topology: g.Topology, Engine: g.Engine, Service: g.Service,
		Assigned: fleet.Running, SecretVersion: rec.CredentialsVersion, Seed: seedOf(state, rec), Servers: []fleet.Member{},
	}
	g.Config = g.Config.WithChosenMemory(state.ChosenMemory(rec))
	base.OnDrift, base.Site = g.OnDrift, state.Site(g.Name)
	if base.Site == nil && g.Site != nil { // this plan creates the group's record
		base.Site = g.Site.Begins()
	}
	base.TLS = rec.TLS
	base.Cutover, base.Inherited = rec.Cutover, rec.Inherited
	if rec.TLS.Certified() && g.Topology == fleet.Sentinel {
		base.TLS.SentinelPort = g.Sentinel.Port
	}
	if g.Topology == fleet.Cluster {
		return addCluster(goals, state, g, rec, base)
	}
	t := topology.Of(g.Topology)
	for _, part := range t.Parts(g) {
		found, ok := members(state, g, rec, part)
		if !ok {
			return false
		}
		if part.Kind == fleet.KindSentinel {
			base.Sentinels = append(base.Sentinels, found...)
		} else {
			base.Servers = append(base.Servers, found...)
		}
	}
	t.Goal(&base, g, rec)
	base.Synchronous = synchronousGeneration(state, g, rec, base)
	if rec.Members != nil {
		base.Change = rec.Members.Change
	}
	for _, m := range base.Servers {
		inst := base
		inst.Kind = fleet.KindRedis
		inst.Addr = m.Addr
		inst.ID = fleet.NewInstanceID(fleet.KindRedis, g.Name, m.Addr.Port)
		withSettings(&inst, state, g, rec, m.Node)
		withZone(&inst, state, g, rec, m.Node)
		withEngine(&inst, state, g, rec, m.Node)
		inst.Adopted = originOf(rec, m.Node, fleet.KindRedis)
		add(goals, m.Node, inst)
	}
	for _, m := range base.Sentinels {
		inst := base
		inst.Kind = fleet.KindSentinel
		inst.Addr = m.Addr
		inst.ID = fleet.NewInstanceID(fleet.KindSentinel, g.Name, m.Addr.Port)
		inst.Forget = forgetOf(rec, m.Node)
		withEngine(&inst, state, g, rec, m.Node)
		inst.Adopted = originOf(rec, m.Node, fleet.KindSentinel)
		if s := rec.Settings; s != nil && s.Rolling != nil && slices.Contains(s.Rolling.Sentinels, m.Node) {
			inst.Restart = max(inst.Restart, s.Change)
		}
		add(goals, m.Node, inst)
	}
	addRetired(goals, state, rec)
	return true
}

// originOf returns an instance's origin, or nil if it was not adopted.
func originOf(rec fleet.Group, node string, kind fleet.Kind) *fleet.Origin {
	was := rec.Adopted.Instance(node, kind)
	if was == nil {
		return nil
	}
	return &was.From
}

// seedOf returns the seed of a forming group, and otherwise nil: after bootstrap, no goal states a
// role (promise sentinel-owns-master).
func seedOf(state fleet.State, rec fleet.Group) *fleet.Seed {
	if rec.Phase == fleet.PhaseServing {
		return nil
	}
	return &fleet.Seed{Master: rec.Decision.Master, Probe: rec.Probe, Fresh: rec.Fresh, Written: rec.Written, Await: rec.WhyWaiting}
}

// goalOf returns a node's goal, creating it if needed.
func goalOf(goals map[string]*fleet.Goal, node string) *fleet.Goal {
	if goals[node] == nil {
		goals[node] = &fleet.Goal{Node: node}
	}
	return goals[node]
}

func add(goals map[string]*fleet.Goal, node string, inst fleet.InstanceGoal) {
	goal := goalOf(goals, node)
	goal.Instances = append(goal.Instances, inst)
}

// members resolves the nodes of a part of the group to their addresses.
func members(state fleet.State, g fleet.GroupSpec, rec fleet.Group, part fleet.Part) ([]fleet.Member, bool) {
	out := make([]fleet.Member, 0, len(part.Nodes))
	for _, n := range part.Nodes {
		host := cmp.Or(adoptedName(state, g, rec.Adopted, n), hostOf(state, g, n))
		if host == "" {
			return nil, false
		}
		out = append(out, fleet.Member{Node: n, Addr: fleet.Addr{Host: host, Port: part.Port}})
	}
	return out, true
}

// keepGroup copies a group's instances from the current goals.
func keepGroup(goals map[string]*fleet.Goal, state fleet.State, group string) {
	for _, node := range nodes(state.Goals) {
		for _, inst := range state.Goals[node].Instances {
			if inst.Group == group && !inst.Removed {
				add(goals, node, inst)
			}
		}
	}
	keepRemoved(goals, state, group)
}

// keepOthers carries over the groups that are in goals but not in the spec, whose servers would
// otherwise be unmanaged, and the groups being taken down. A node with no instances left gets an
// empty goal.
func (p *Plan) keepOthers(goals map[string]*fleet.Goal, state fleet.State, parts fleet.Parts, leaving map[string]fleet.Operation) {
	others := map[string]bool{}
	for _, goal := range state.Goals {
		for _, inst := range goal.Instances {
			named := parts.Named(inst.Group)
			_, leaves := leaving[inst.Group]
			if !named || leaves {
				others[inst.Group] = true
			}
		}
	}
	for _, group := range nodes(others) {
		own := parts.Of(group)
		if op, leaves := leaving[group]; leaves {
			if op.Phase == fleet.OperationPending {
				keepGroup(goals, own, group)
			} else {
				p.takeDown(goals, own, group, op)
			}
			continue
		}
		rec, ok := own.Groups[group]
		if !ok || !addGroup(goals, own, DeployedSpec(own, fleet.GroupSpec{Name: group}, rec), rec) {
			keepGroup(goals, own, group)
			continue
		}
		keepRemoved(goals, own, group)
	}
	for _, node := range nodes(state.Goals) {
		if goals[node] == nil {
			goals[node] = &fleet.Goal{Node: node}
		}
	}
}

// changed returns the goals that differ from the current ones, and their new epoch, which is above
// all known epochs. It also reissues uncommitted goals, and a goal whose node reports a later
// epoch, as after a Consul restore.
func changed(state fleet.State, fleetID string, goals map[string]*fleet.Goal, renew []string) ([]fleet.Goal, uint64) {
	committed, highest := epochs(state)
	var out []fleet.Goal
	for _, node := range nodes(goals) {
		next := *goals[node]
		next.Format, next.FleetID = fleet.Format, fleetID
		old, ok := state.Goals[node]
		next.Epoch, next.Ancestors, next.Signature = old.Epoch, old.Ancestors, old.Signature
		overtaken := state.Reports[node].Report.Epoch > min(old.Epoch, committed) || slices.Contains(renew, node)
		if ok && old.Epoch <= committed && !overtaken && same(old, next) {
			continue
		}
		next.Epoch, next.Ancestors, next.Signature = highest+1, fleet.AncestorsOf(old), ""
		out = append(out, next)
	}
	if len(out) == 0 {
		return nil, 0
	}
	return out, highest + 1
}

// NextEpoch returns an epoch above all that were ever seen.
func NextEpoch(state fleet.State) uint64 {
	_, highest := epochs(state)
	return highest + 1
}

func epochs(state fleet.State) (committed, highest uint64) {
	if state.Control != nil {
		committed = state.Control.Committed
	}
	highest = max(committed, state.Highest)
	for _, g := range state.Goals {
		highest = max(highest, g.Epoch)
	}
	for _, r := range state.Reports {
		highest = max(highest, r.Report.Epoch)
	}
	return committed, highest
}

// same compares goals as stored in Consul, ignoring the difference between empty and nil lists.
func same(a, b fleet.Goal) bool {
	if reflect.DeepEqual(a, b) {
		return true
	}
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errors.Join(errX, errY) == nil && bytes.Equal(x, y)
}
