package replace

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// shape holds a group's current and desired spec during a reshape.
type shape struct {
	memberSet
	w        fleet.State
	r        fleet.Operation
	o        operation.Options
	is, want fleet.GroupSpec
	// joining lists the new members that are not ready yet.
	joining fleet.Joining
	// written is set once the goals match the record.
	written bool
}

// decision is a step, a reason to wait, or a failure.
type decision struct {
	step          operation.Step
	waits, failed string
	// result replaces the request's Result, if it is set.
	result json.RawMessage
}

func shapeOf(w fleet.State, name string, r fleet.Operation, o operation.Options) (shape, bool) {
	if !serves(w, name) {
		return shape{}, false
	}
	spec := w.Spec.Spec.WithDefaults()
	want, _ := spec.Group(name)
	g := shape{w: w, r: r, o: o, want: want, is: plan.AsMade(w, want, w.Groups[name])}
	g.memberSet, g.written = memberSetOf(w, name)
	if m := g.rec.Members; m != nil && m.Joining != nil {
		g.joining = *m.Joining
	}
	return g, true
}

// next returns the next change, or nil if none is left. New members are ready before old ones
// leave, so fault tolerance never dips during the change (promise one-at-a-time).
func (g shape) next() *decision {
	if !g.written {
		return &decision{waits: "waiting for the group's goals to be written"}
	}
	for _, stage := range []func() *decision{
		g.applyMonitorSettings, g.dropIdle, g.addSentinels, g.startSentinels, g.awaitSentinels, g.addServers, g.awaitServers, g.awaitSettings, g.removeNode, g.forgetLeavers,
	} {
		if v := stage(); v != nil {
			return v
		}
	}
	return nil
}

// write returns the step that records next as the group's membership and settings.
func (g shape) write(next fleet.GroupSpec, joining fleet.Joining, what string) *decision {
	rec := withMembers(g.rec, g.is, next, g.r)
	m := rec.Members
	for _, s := range g.sentinels {
		if s.up { // a sentinel's counter is ahead after a Consul restore
			m.Change = max(m.Change, s.inst.Sentinel.Change+1)
		}
	}
	rec.Topology, m.Service, m.Joining = next.Topology, next.Service, nil
	joining.Servers = without(joining.Servers, without(g.is.Nodes, next.Nodes...)...)
	joining.Sentinels = without(joining.Sentinels, without(g.is.Sentinel.Nodes, next.Sentinel.Nodes...)...)
	if len(joining.Servers)+len(joining.Sentinels) > 0 {
		m.Joining = &joining
	}
	watch := next.Monitor()
	if watch != g.is.Monitor() {
		watch.Change = m.Change
		m.Monitor, m.SentinelPort = &watch, next.Sentinel.Port
	}
	return &decision{step: operation.Step{Groups: []fleet.Group{rec},
		Events: []fleet.Event{operation.Event(g.w, rec.Name, g.r, "group "+rec.Name+": "+what, "requested by an operator: operation "+g.r.ID)}}}
}

// applyMonitorSettings applies the service name and Sentinel settings. The quorum changes only once the final
// sentinels have joined.
func (g shape) applyMonitorSettings() *decision {
	next := g.is
	if next.Service = g.want.Service; next.Service != g.is.Service {
		return g.write(next, g.joining, "service renamed to "+next.Service)
	}
	if g.monitor == nil {
		return nil
	}
	if g.want.Topology != fleet.Sentinel {
		return &decision{failed: "sentinels were added just before a spec without them was applied, and cannot be removed"}
	}
	s, want := &next.Sentinel, g.want.Sentinel
	next.OnCrash, s.DownAfter, s.FailoverTimeout, s.ParallelSyncs = g.want.OnCrash, want.DownAfter, want.FailoverTimeout, want.ParallelSyncs
	s.LostAfter = want.LostAfter
	if fleet.SameNames(s.Nodes, want.Nodes) && len(g.joining.Sentinels) == 0 {
		s.Quorum = want.Quorum
	}
	if next.Monitor() == g.is.Monitor() {
		return nil
	}
	return g.write(next, g.joining, "updating the sentinel settings")
}

// awaitSettings waits until the online sentinels have the new settings.
func (g shape) awaitSettings() *decision {
	for _, s := range g.sentinels {
		if g.liveReport(s) && s.inst.Sentinel.Change < g.monitor.Change {
			return &decision{waits: "waiting for the sentinel on " + s.Node + " to apply the new settings"}
		}
	}
	return nil
}

// offlineSentinels lists the offline sentinels, which get their settings later.
func (g shape) offlineSentinels() (out []string) {
	for _, s := range g.sentinels {
		if !g.liveReport(s) && g.monitor.Change > 0 {
			out = append(out, "the sentinel of "+g.rec.Name+" on "+s.Node)
		}
	}
	return out
}

func (g shape) liveReport(s member) bool { return s.up && g.w.WhyUnresponsive(s.Node) == "" }

// dropIdle removes added members that never started and are no longer in the spec.
func (g shape) dropIdle() *decision {
	next := g.withoutIdle(g.is, g.want)
	if len(next.Sentinel.Nodes) == 0 { // add the desired sentinels first
		next.Sentinel = g.is.Sentinel
	}
	if next.SameMembers(g.is) {
		return nil
	}
	next.Sentinel.Quorum = min(next.Sentinel.Quorum, len(next.Sentinel.Nodes))
	return g.write(next, g.joining, "removing members that never started and are no longer in the spec")
}

// withoutIdle returns the group without the unwanted joining members that never started.
func (c memberSet) withoutIdle(is, want fleet.GroupSpec) fleet.GroupSpec {
	if c.rec.Members == nil || c.rec.Members.Joining == nil {
		return is
	}
	joining := c.rec.Members.Joining
	is.Nodes = without(is.Nodes, idle(c.servers, without(joining.Servers, want.Nodes...))...)
	is.Sentinel.Nodes = without(is.Sentinel.Nodes, idle(c.sentinels, without(joining.Sentinels, want.Sentinel.Nodes...))...)
	return is
}

// idle returns the nodes in among whose instance has never started, according to its report.
func idle(seats []member, among []string) (nodes []string) {
	for _, s := range seats {
		if slices.Contains(among, s.Node) && (s.inst == nil || s.inst.State == fleet.Absent || s.inst.State == fleet.Prepared) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

func (g shape) addServers() *decision {
	more := without(g.want.Nodes, g.is.Nodes...)
	if len(more) == 0 {
		return nil
	}
	next, joining := g.is, g.joining
	next.Nodes, joining.Servers = slices.Concat(next.Nodes, more), slices.Concat(joining.Servers, more)
	return g.write(next, joining, "adding a replica on "+strings.Join(more, ", "))
}

// awaitServers waits until every new server is promotable.
func (g shape) awaitServers() *decision {
	joining := g.joining
	if len(joining.Servers) == 0 {
		return nil
	}
	if why := cmp.Or(g.whyOutOfSync(joining.Servers), g.whyIncomplete()); why != "" {
		return &decision{waits: why}
	}
	joining.Servers = nil
	return g.write(g.is, joining, "the new replicas are in sync")
}

// whyOutOfSync returns a reason to wait if a remaining server on nodes is neither the master nor
// promotable.
func (g shape) whyOutOfSync(nodes []string) string {
	master := assess.Group(g.w, g.rec.Name).Master
	if master == nil {
		return "waiting for the group to have a master"
	}
	for _, s := range g.servers {
		switch {
		case !slices.Contains(nodes, s.Node) || !slices.Contains(g.want.Nodes, s.Node) || s.Node == master.Node:
		case !s.up:
			return "waiting for the server on " + s.Node + s.why()
		case s.inst.Redis.Master != master.Addr || s.inst.Redis.Link != "up",
			s.inst.Redis.ReplicaPriority == 0 && !s.inst.Redis.AwaitsModules: // a rollout waits for this operation
			return "waiting for the server on " + s.Node + " to sync"
		}
	}
	return ""
}

// why returns the agent's reason for the instance's state as a message suffix.
func (s member) why() string {
	if s.inst == nil || s.inst.Reason == "" {
		return ""
	}
	return " (" + s.inst.Reason + ")"
}

// addSentinels adds sentinels without changing the quorum. A group's first sentinels require all
// servers to be in sync, since the master can then start only with their approval.
func (g shape) addSentinels() *decision {
	more := without(g.want.Sentinel.Nodes, g.is.Sentinel.Nodes...)
	if len(more) == 0 {
		return nil
	}
	next, joining := g.is, g.joining
	if g.monitor == nil {
		if why := g.whyOutOfSync(g.is.Nodes); why != "" {
			return &decision{waits: why}
		}
		next.Topology, next.Sentinel, next.OnCrash, joining.Await = g.want.Topology, g.want.Sentinel, g.want.OnCrash, true
	}
	next.Sentinel.Nodes, joining.Sentinels = slices.Concat(g.is.Sentinel.Nodes, more), slices.Concat(joining.Sentinels, more)
	return g.write(next, joining, "adding a sentinel on "+strings.Join(more, ", "))
}

// startSentinels lets the first sentinels start once every server would query them before
// restarting.
func (g shape) startSentinels() *decision {
	joining := g.joining
	if !joining.Await {
		return nil
	}
	for _, s := range g.servers {
		goal := plan.Server(g.w, g.rec, s.Node)
		if slices.Contains(g.want.Nodes, s.Node) && (goal == nil || goal.Monitor == nil || g.w.Reports[s.Node].Report.Epoch < g.w.Goals[s.Node].Epoch) {
			return &decision{waits: "waiting for the agent on " + s.Node + " to learn about the sentinels"}
		}
	}
	joining.Await = false
	return g.write(g.is, joining, "starting the sentinels")
}

// awaitSentinels waits until the new and existing sentinels reach each other.
func (g shape) awaitSentinels() *decision {
	joining := g.joining
	if len(joining.Sentinels) == 0 {
		return nil
	}
	for _, s := range g.sentinels {
		if !s.up && slices.Contains(joining.Sentinels, s.Node) && slices.Contains(g.want.Sentinel.Nodes, s.Node) {
			return &decision{waits: "waiting for the new sentinel on " + s.Node + s.why()}
		}
	}
	if why := g.whyIncomplete(); why != "" {
		return &decision{waits: why}
	}
	joining.Sentinels = nil
	return g.write(g.is, joining, "the new sentinels have joined")
}
