package replace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ForgetGap is the wait after a sentinel reset whose success cannot be observed: three INFO periods, enough to
// rediscover the replicas (hazard S5).
const ForgetGap = 30 * time.Second

// Kind returns the operation that removes or replaces a node in all its groups.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationReplace, Phases: []fleet.OperationPhase{fleet.OperationLeaving, fleet.OperationForgetting, fleet.OperationSettling},
		Describe: describe, Next: next, Inherits: true, Own: resetStalePeers, Undo: undo,
	}
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	switch op.Phase {
	case fleet.OperationLeaving:
		if why := leaving(state, op); why != "" {
			return wait(state, op, why)
		}
		return operation.Advance(state, op, fleet.OperationForgetting, "")
	case fleet.OperationForgetting:
		return forgetting(state, op, o)
	case fleet.OperationSettling:
		return settling(state, op)
	}
	return begin(state, op)
}

// begin changes the groups' members once that is safe.
func begin(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	p := Replace(state, op.Node, op.With)
	if len(p.Groups) == 0 {
		return operation.Finish(state, op, true, strings.Join(p.Refused, "; "))
	}
	if why := differsFromSpec(state, p); why != "" {
		return operation.Finish(state, op, true, why)
	}
	if len(p.Refused) > 0 {
		return operation.Wait(op, strings.Join(p.Refused, "; "))
	}
	if len(p.Moves) > 0 {
		return operation.Wait(op, fmt.Sprintf("group %s: %s is its master now; the removal continues after: redfleet failover %[1]s", p.Moves[0], op.Node))
	}
	if why := promoting(state, p); why != "" {
		return operation.Wait(op, why)
	}
	var s operation.Step
	groups := append(p.Touched(), op.Groups...) // an earlier step may have changed some
	for _, c := range p.Groups {
		rec := state.Groups[c.Before.Name]
		next, changed := withChange(rec, c, op)
		if !changed && changedBy(rec, op) {
			continue // an earlier step emitted the event
		}
		if changed && len(s.Groups) == operation.AtOnce {
			s.Operations = []fleet.Operation{op} // conflicts with a concurrent abort
			return s, true                       // the next step handles the rest
		}
		if changed {
			s.Groups = append(s.Groups, next)
		}
		s.Events = append(s.Events, operation.Event(state, c.Before.Name, op, describe(op)+" started", op.Cause()))
	}
	for _, other := range operation.Open(state) {
		shared := slices.ContainsFunc(other.Groups, func(group string) bool { return slices.Contains(groups, group) })
		if other.Kind != op.Kind || !operation.Begun(other) || !shared {
			continue
		}
		groups = append(groups, other.Groups...)
		other.Phase = fleet.OperationDone
		other.Since = state.Now
		other.Waits = ""
		other.Outcome = "the remaining work continues in operation " + op.ID
		other.Halted = false
		s.Operations = append(s.Operations, other)
	}
	slices.Sort(groups)
	op.Groups = slices.Compact(groups)
	next, _ := operation.Advance(state, op, fleet.OperationLeaving, "")
	s.Operations = append(s.Operations, next.Operations...)
	return s, true
}

// changedBy reports whether op has already changed the group's members.
func changedBy(rec fleet.Group, op fleet.Operation) bool {
	return rec.Members != nil && rec.Members.Request == op.ID
}

// promoting returns a reason to wait if a remaining sentinel is running a failover, which may
// promote the departing server. The group would then have no master until that server is marked
// down and the sentinel restarts (hazard S22).
func promoting(state fleet.State, p Plan) string {
	for _, c := range p.Groups {
		in, _ := memberSetOf(state, c.Before.Name)
		for _, m := range in.sentinels {
			if m.up && m.Node != p.Node && state.Reports[p.Node].Alive && strings.Contains(m.inst.Sentinel.MasterFlags, "failover_in_progress") {
				return fmt.Sprintf("group %s: the sentinel on %s is running a failover that may promote %s", c.Before.Name, m.Node, p.Node)
			}
		}
	}
	return ""
}

// differsFromSpec returns a reason to refuse p if the spec no longer matches it.
func differsFromSpec(state fleet.State, p Plan) string {
	spec := state.Spec.Spec.WithDefaults()
	for _, c := range p.Groups {
		g, ok := spec.Group(c.Before.Name)
		if !ok || !fleet.SameNames(g.Nodes, c.After.Nodes) || !fleet.SameNames(g.Sentinel.Nodes, c.After.Sentinel.Nodes) {
			return fmt.Sprintf("the spec of group %s in Consul no longer matches the request; nothing was changed", c.Before.Name)
		}
	}
	return ""
}

// withChange returns rec with c applied, and whether the members changed.
func withChange(rec fleet.Group, c Change, op fleet.Operation) (fleet.Group, bool) {
	if slices.Equal(c.Before.Nodes, c.After.Nodes) && slices.Equal(c.Before.Sentinel.Nodes, c.After.Sentinel.Nodes) {
		return rec, false
	}
	return withMembers(rec, c.Before, c.After, op), true
}

// withMembers returns rec with new members and an incremented change counter.
func withMembers(rec fleet.Group, before, after fleet.GroupSpec, op fleet.Operation) fleet.Group {
	m := fleet.Membership{}
	if rec.Members != nil {
		m = *rec.Members
	}
	m.Change, m.Request = m.Change+1, op.ID
	m.Servers, m.Sentinels, m.Quorum = after.Nodes, after.Sentinel.Nodes, after.Sentinel.Quorum
	ever := slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Retired, before.Nodes, before.Sentinel.Nodes))))
	m.Retired = without(ever, slices.Concat(m.Servers, m.Sentinels)...)
	rec.Members = &m
	return rec
}

// leaving returns a reason to wait until all removed instances are down.
func leaving(state fleet.State, op fleet.Operation) string {
	for _, group := range op.Groups {
		if _, recorded := state.Groups[group]; !recorded {
			continue // the group was removed meanwhile
		}
		ms, ok := memberSetOf(state, group)
		if !ok {
			return "waiting for the goals of group " + group + " to be written"
		}
		if ms.rec.Members == nil {
			continue
		}
		for _, node := range ms.rec.Members.Nodes() {
			if why := stillRuns(state, ms, node); why != "" {
				return why
			}
		}
	}
	return ""
}

// stillRuns returns a reason to wait if a removed instance on node may be running. It trusts a live
// agent's report. For an offline node, forget later checks the sentinels' view; without sentinels,
// the master's replica list is used. A session outlives a power loss by minutes, so a report is
// ignored if it predates the goal and all sentinels see the instance down.
func stillRuns(state fleet.State, ms memberSet, node string) string {
	rec, goal := state.Reports[node], state.Goals[node]
	for _, inst := range goal.Instances {
		if inst.GroupID != ms.rec.ID || inst.Assigned != fleet.Held {
			continue
		}
		rep := rec.Report.Instance(inst.ID)
		hasGoal := rec.Report.Epoch >= goal.Epoch || !ms.countedOut(inst)
		if rec.Alive && rep != nil && !rep.Retired && rep.State != fleet.Absent && hasGoal {
			return fmt.Sprintf("waiting for %s to stop on %s", inst.ID, node)
		}
		if ms.monitor != nil || inst.Kind != fleet.KindRedis {
			continue
		}
		for _, m := range ms.servers {
			if m.up && slices.Contains(m.inst.Redis.Replicas, inst.Addr) {
				return fmt.Sprintf("waiting for %s on %s to stop: it is still replicating from %s", inst.ID, node, m.Node)
			}
		}
	}
	return ""
}

// forgetting issues the next reset token, or advances once all resets are done.
func forgetting(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	if why := leaving(state, op); why != "" {
		return wait(state, op, why)
	}
	waits := ""
	var s operation.Step
	for _, group := range op.Groups {
		ms, ok := memberSetOf(state, group)
		if !ok || ms.monitor == nil || state.Site(group).Dormant() { // a promotion starts the sentinels with new files
			continue
		}
		t := ms.nextResetNow(op.With, o)
		if t.node != "" && len(s.Groups) < operation.AtOnce {
			var failed string
			if op, failed = ms.countReset(op); failed != "" {
				return operation.Halt(op, "group "+group+": "+failed+", then run redfleet operations resume "+op.ID)
			}
			s.Groups = append(s.Groups, withToken(ms, t.node, op))
			s.Events = append(s.Events, toForget(state, group, t.node, op))
		}
		if t.waits != "" && waits == "" {
			waits = "group " + group + ": " + t.waits
		}
	}
	if len(s.Groups) > 0 {
		op.Waits = waits
		s.Operations = []fleet.Operation{op}
		return s, true
	}
	if waits != "" {
		return wait(state, op, waits)
	}
	for _, group := range op.Groups { // clear tokens so that a replacement node does not act on them
		if rec := state.Groups[group]; lastToken(rec) != nil {
			if len(s.Groups) == operation.AtOnce {
				return s, true
			}
			s.Groups = append(s.Groups, withoutToken(rec))
		}
	}
	next, _ := operation.Advance(state, op, fleet.OperationSettling, "")
	s.Operations = next.Operations
	return s, true
}

// nextResetNow calls forget with the last token's age on the coordinator's clock.
func (ms memberSet) nextResetNow(newcomer string, o operation.Options) resetStep {
	var since time.Duration
	if last := lastToken(ms.rec); last != nil {
		since = o.Known(last.Token)
	}
	return ms.nextReset(newcomer, since, cmp.Or(o.Gap, ForgetGap))
}

func toForget(state fleet.State, group, node string, op fleet.Operation) fleet.Event {
	return operation.Event(state, group, op, "resetting the sentinel on "+node+" to forget removed members", "the other sentinels see all members, and the master is healthy")
}

func withoutToken(rec fleet.Group) fleet.Group {
	m := *rec.Members
	m.Forget, rec.Members = nil, &m
	return rec
}

// withToken returns the record with a new single-use reset token for node.
func withToken(ms memberSet, node string, op fleet.Operation) fleet.Group {
	rec, m := ms.rec, fleet.Membership{Request: op.ID, Servers: names(ms.servers), Sentinels: names(ms.sentinels), Quorum: ms.monitor.Quorum}
	if rec.Members != nil {
		m = *rec.Members
	}
	m.Forgets++
	m.Forget = &fleet.Forget{Node: node, Token: fmt.Sprintf("%s-%d", op.ID, m.Forgets)}
	rec.Members = &m
	return rec
}

func names(list []member) []string {
	out := make([]string, len(list))
	for i, m := range list {
		out[i] = m.Node
	}
	return out
}

// settling completes the operation once all its groups are healthy.
func settling(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	for _, group := range op.Groups {
		// A removed instance came back briefly.
		if ms, ok := memberSetOf(state, group); ok && len(ms.stalePeers()) > 0 {
			return operation.Advance(state, op, fleet.OperationForgetting, "")
		}
	}
	for _, group := range op.Groups {
		if _, named := state.Spec.Spec.Group(group); !named {
			continue
		}
		a := assess.Group(state, group)
		if a.State != fleet.GroupServing && a.State != fleet.GroupStandby && !assess.OnlyFull(state, a) {
			why := assess.WithProgress(state, group, "waiting for group "+group+" to become healthy")
			return operation.Wait(op, why+"; see redfleet verify")
		}
	}
	s, ok := operation.Finish(state, op, false, describe(op)+" completed in "+strings.Join(op.Groups, ", "))
	for _, group := range op.Groups {
		s.Events = append(s.Events, operation.Completed(state, group, op, "membership change", describe(op)))
	}
	return s, ok
}

func describe(op fleet.Operation) string {
	switch op.With {
	case "":
		return "removal of " + op.Node
	case op.Node:
		return "replacement of " + op.Node + " with a new host of the same name"
	}
	return "replacement of " + op.Node + " with " + op.With
}
