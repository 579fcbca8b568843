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
	state    fleet.State
	op       fleet.Operation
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

func shapeOf(state fleet.State, name string, op fleet.Operation, o operation.Options) (shape, bool) {
	if !serves(state, name) {
		return shape{}, false
	}
	spec := state.Spec.Spec.WithDefaults()
	want, _ := spec.Group(name)
	sh := shape{state: state, op: op, o: o, want: want, is: plan.DeployedSpec(state, want, state.Groups[name])}
	sh.memberSet, sh.written = memberSetOf(state, name)
	if m := sh.rec.Members; m != nil && m.Joining != nil {
		sh.joining = *m.Joining
	}
	return sh, true
}

// next returns the next change, or nil if none is left. New members are ready before old ones
// leave, so fault tolerance never dips during the change (promise one-at-a-time).
func (sh shape) next() *decision {
	if !sh.written {
		return &decision{waits: "waiting for the group's goals to be written"}
	}
	for _, stage := range []func() *decision{
		sh.applyMonitorSettings, sh.dropIdle, sh.addSentinels, sh.startSentinels, sh.awaitSentinels, sh.addServers, sh.awaitServers, sh.awaitSettings, sh.removeNode, sh.forgetLeavers,
		sh.closeSentinels,
	} {
		if v := stage(); v != nil {
			return v
		}
	}
	return nil
}

// write returns the step that records next as the group's membership and settings.
func (sh shape) write(next fleet.GroupSpec, joining fleet.Joining, what string) *decision {
	rec := withMembers(sh.rec, sh.is, next, sh.op)
	m := rec.Members
	for _, member := range sh.sentinels {
		if member.up { // a sentinel's counter is ahead after a Consul restore
			m.Change = max(m.Change, member.inst.Sentinel.Change+1)
		}
	}
	rec.Topology, m.Service, m.Joining = next.Topology, next.Service, nil
	joining.Servers = without(joining.Servers, without(sh.is.Nodes, next.Nodes...)...)
	joining.Sentinels = without(joining.Sentinels, without(sh.is.Sentinel.Nodes, next.Sentinel.Nodes...)...)
	if len(joining.Servers)+len(joining.Sentinels) > 0 {
		m.Joining = &joining
	}
	watch := next.Monitor()
	if watch != sh.is.Monitor() {
		watch.Change = m.Change
		m.Monitor, m.SentinelPort = &watch, next.Sentinel.Port
	}
	return &decision{step: operation.Step{Groups: []fleet.Group{rec},
		Events: []fleet.Event{operation.Event(sh.state, rec.Name, sh.op, "group "+rec.Name+": "+what, "requested by an operator: operation "+sh.op.ID)}}}
}

// applyMonitorSettings applies the service name and Sentinel settings. The quorum changes only once the final
// sentinels have joined.
func (sh shape) applyMonitorSettings() *decision {
	next := sh.is
	next.Service = sh.want.Service
	if next.Service != sh.is.Service {
		return sh.write(next, sh.joining, "service renamed to "+next.Service)
	}
	if sh.monitor == nil {
		return nil
	}
	if sh.want.Topology != fleet.Sentinel {
		return &decision{failed: "sentinels were added just before a spec without them was applied, and cannot be removed"}
	}
	s, want := &next.Sentinel, sh.want.Sentinel
	next.OnCrash, next.OnReplicaError, next.OnSlowDisk = sh.want.OnCrash, sh.want.OnReplicaError, sh.want.OnSlowDisk
	next.OnIsolation = sh.want.OnIsolation
	s.DownAfter = want.DownAfter
	s.FailoverTimeout = want.FailoverTimeout
	s.ParallelSyncs = want.ParallelSyncs
	s.LostAfter = want.LostAfter
	if fleet.SameNames(s.Nodes, want.Nodes) && len(sh.joining.Sentinels) == 0 {
		s.Quorum = want.Quorum
	}
	if next.Monitor() == sh.is.Monitor() {
		return nil
	}
	return sh.write(next, sh.joining, "updating the sentinel settings")
}

// awaitSettings waits until the online sentinels have the new settings.
func (sh shape) awaitSettings() *decision {
	for _, m := range sh.sentinels {
		if m.isOnline() && m.inst.Sentinel.Change < sh.monitor.Change {
			return &decision{waits: "waiting for the sentinel on " + m.Node + " to apply the new settings"}
		}
	}
	return nil
}

// offlineSentinels lists the offline sentinels, which get their settings later.
func (sh shape) offlineSentinels() (out []string) {
	for _, m := range sh.sentinels {
		if !m.isOnline() && sh.monitor.Change > 0 {
			out = append(out, "the sentinel of "+sh.rec.Name+" on "+m.Node)
		}
	}
	return out
}

// dropIdle removes added members that never started and are no longer in the spec.
func (sh shape) dropIdle() *decision {
	next := sh.withoutIdle(sh.is, sh.want)
	if len(next.Sentinel.Nodes) == 0 { // add the desired sentinels first
		next.Sentinel = sh.is.Sentinel
	}
	if next.SameMembers(sh.is) {
		return nil
	}
	next.Sentinel.Quorum = min(next.Sentinel.Quorum, len(next.Sentinel.Nodes))
	return sh.write(next, sh.joining, "removing members that never started and are no longer in the spec")
}

// withoutIdle returns the group without the unwanted joining members that never started.
func (ms memberSet) withoutIdle(is, want fleet.GroupSpec) fleet.GroupSpec {
	if ms.rec.Members == nil || ms.rec.Members.Joining == nil {
		return is
	}
	joining := ms.rec.Members.Joining
	is.Nodes = without(is.Nodes, idle(ms.servers, without(joining.Servers, want.Nodes...))...)
	is.Sentinel.Nodes = without(is.Sentinel.Nodes, idle(ms.sentinels, without(joining.Sentinels, want.Sentinel.Nodes...))...)
	return is
}

// idle returns the nodes in among whose instance has never started, according to its report.
func idle(members []member, among []string) (nodes []string) {
	for _, m := range members {
		if slices.Contains(among, m.Node) && (m.inst == nil || m.inst.State == fleet.Absent || m.inst.State == fleet.Prepared) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

func (sh shape) addServers() *decision {
	more := without(sh.want.Nodes, sh.is.Nodes...)
	if len(more) == 0 {
		return nil
	}
	next, joining := sh.is, sh.joining
	next.Nodes, joining.Servers = slices.Concat(next.Nodes, more), slices.Concat(joining.Servers, more)
	return sh.write(next, joining, "adding a replica on "+strings.Join(more, ", "))
}

// awaitServers waits until every new server is promotable.
func (sh shape) awaitServers() *decision {
	joining := sh.joining
	if len(joining.Servers) == 0 {
		return nil
	}
	if why := cmp.Or(sh.whyOutOfSync(joining.Servers), sh.whyIncomplete()); why != "" {
		return &decision{waits: why}
	}
	joining.Servers = nil
	return sh.write(sh.is, joining, "the new replicas are in sync")
}

// whyOutOfSync returns a reason to wait if a remaining server on nodes is neither the master nor
// promotable.
func (sh shape) whyOutOfSync(nodes []string) string {
	master := assess.Group(sh.state, sh.rec.Name).Master
	if master == nil {
		return "waiting for the group to have a master"
	}
	for _, m := range sh.servers {
		switch {
		case !slices.Contains(nodes, m.Node) || !slices.Contains(sh.want.Nodes, m.Node) || m.Node == master.Node:
		case !m.up:
			return "waiting for the server on " + m.Node + m.why()
		case m.inst.Redis.Master != master.Addr || m.inst.Redis.Link != "up",
			m.inst.Redis.ReplicaPriority == 0 && !m.inst.Redis.AwaitsModules: // a rollout waits for this operation
			return assess.WithProgress(sh.state, sh.rec.Name, "waiting for the server on "+m.Node+" to sync")
		}
	}
	return ""
}

// why returns the agent's reason for the instance's state as a message suffix.
func (m member) why() string {
	if m.inst == nil || m.inst.Reason == "" {
		return ""
	}
	return " (" + m.inst.Reason + ")"
}

// addSentinels adds sentinels without changing the quorum. A group's first sentinels require all
// servers to be in sync, since the master can then start only with their approval.
func (sh shape) addSentinels() *decision {
	more := without(sh.want.Sentinel.Nodes, sh.is.Sentinel.Nodes...)
	if len(more) == 0 {
		return nil
	}
	next, joining := sh.is, sh.joining
	if sh.monitor == nil {
		if why := sh.whyOutOfSync(sh.is.Nodes); why != "" {
			return &decision{waits: why}
		}
		next.Topology = sh.want.Topology
		next.Sentinel = sh.want.Sentinel
		next.OnCrash, next.OnIsolation = sh.want.OnCrash, sh.want.OnIsolation
		joining.Await = true
	}
	next.Sentinel.Nodes = slices.Concat(sh.is.Sentinel.Nodes, more)
	joining.Sentinels = slices.Concat(joining.Sentinels, more)
	return sh.write(next, joining, "adding a sentinel on "+strings.Join(more, ", "))
}

// startSentinels lets the first sentinels start once every server would query them before
// restarting.
func (sh shape) startSentinels() *decision {
	joining := sh.joining
	if !joining.Await {
		return nil
	}
	for _, m := range sh.servers {
		goal := plan.Server(sh.state, sh.rec, m.Node)
		if slices.Contains(sh.want.Nodes, m.Node) && (goal == nil || goal.Monitor == nil || sh.state.Reports[m.Node].Report.Epoch < sh.state.Goals[m.Node].Epoch) {
			return &decision{waits: "waiting for the agent on " + m.Node + " to learn about the sentinels"}
		}
	}
	joining.Await = false
	return sh.write(sh.is, joining, "starting the sentinels")
}

// awaitSentinels waits until the new and existing sentinels reach each other.
func (sh shape) awaitSentinels() *decision {
	joining := sh.joining
	if len(joining.Sentinels) == 0 {
		return nil
	}
	for _, m := range sh.sentinels {
		if !m.up && slices.Contains(joining.Sentinels, m.Node) && slices.Contains(sh.want.Sentinel.Nodes, m.Node) {
			return &decision{waits: "waiting for the new sentinel on " + m.Node + m.why()}
		}
	}
	if why := sh.whyIncomplete(); why != "" {
		return &decision{waits: why}
	}
	joining.Sentinels = nil
	return sh.write(sh.is, joining, "the new sentinels have joined")
}
