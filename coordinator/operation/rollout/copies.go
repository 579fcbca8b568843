package rollout

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// comparison returns the comparison that must precede a switchover away from a node. It has no Bugs if none is needed.
func (g group) comparison(from string) copies.Request {
	if g.op.Skips(fleet.GateCopies) || len(g.state.EngineBugsOf(g.rec.Name)) == 0 {
		return copies.Request{}
	}
	var shards []copies.Shard
	for _, i := range g.serversOn(from) {
		if g.reportedState(i).Role == fleet.RoleMaster {
			others := slices.DeleteFunc(slices.Clone(i.goal.Servers), func(m fleet.Member) bool { return m.Addr == i.goal.Addr })
			shards = append(shards, copies.Shard{Master: fleet.Member{Node: from, Addr: i.goal.Addr}, Replicas: others})
		}
	}
	r := copies.NewRequest(g.state, g.rec.Name, g.op.ID, shards)
	r.Operation = g.op.ID
	return r
}

// copiesGate waits until the replicas of a node's masters may be promoted. A long comparison extends the deadline.
func (g group) copiesGate(o operation.Options, from string) (_ decision, closed bool) {
	r := g.comparison(from)
	switch state, why := copies.Decide(r, o.Compared, g.state.Now, operation.SkipCopies(g.op)); state {
	case copies.Open:
		return decision{}, false
	case copies.Due:
		return decision{step: operation.Compare(r)}, true
	case copies.Running:
		rolling := *g.rec.Settings.Rolling
		if min(g.state.Now.Sub(rolling.Since), g.state.Now.Sub(o.Compared(r).Began)) < g.op.Rollout.Deadline.Std()/4 {
			return decision{waits: why}, true
		}
		rolling.Since = g.state.Now
		return decision{step: g.write(&rolling)}, true
	case copies.Failed:
		return g.wait(why, "to promote a replica anyway, run "+operation.SkipCopies(g.op)), true
	default:
		return decision{failed: "the copies gate is closed: " + why}, true
	}
}

// parkedCopies returns the state of the copies gate of a parked group at a time.
func (g group) parkedCopies(o operation.Options, a fleet.Assessment, at time.Time) (_ copies.Request, _ copies.State, why string) {
	if a.Master == nil || g.moved(a) {
		return copies.Request{}, copies.Open, ""
	}
	r := g.comparison(a.Master.Node)
	state, why := copies.Decide(r, o.Compared, at, operation.SkipCopies(g.op))
	return r, state, why
}

// compareForWindow starts a comparison in time for it to end shortly before a window opens.
func compareForWindow(state fleet.State, o operation.Options, opens time.Time, parked []group) (operation.Step, bool) {
	for _, g := range parked {
		if len(g.rec.EngineBugs) == 0 {
			continue
		}
		r, gate, _ := g.parkedCopies(o, assess.Group(g.state, g.rec.Name), opens)
		if gate != copies.Due {
			continue
		}
		last := o.Compared(r)
		if last == nil || last.Err == "" && opens.Sub(state.Now) <= last.Ended.Sub(last.Began)+copies.MaxAge/2 {
			return operation.Compare(r), true
		}
	}
	return operation.Step{}, false
}
