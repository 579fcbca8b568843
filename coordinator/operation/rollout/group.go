package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/topology/cluster"
)

const (
	// rest lies between two servers of a group: by then the other agents have told what they saw of the first.
	rest = 3 * time.Second
	// moveAgain lies between two failovers: until then the reports can have the master where it was.
	moveAgain = 10 * time.Second
)

const noMaster = "no server is known to be the master"

// group is one in which a rollout is at work.
type group struct {
	w   fleet.World
	r   fleet.Request
	rec fleet.Group
}

// verdict is one of three: a step, what it waits for, or why it has failed.
type verdict struct {
	step          operation.Step
	waits, failed string
}

// takeUp puts the directives of the spec into a group's record. A server that has them already needs no
// turn, and neither does one that an earlier rollout left ill: nothing is lost by its end.
func takeUp(w fleet.World, r fleet.Request, name string) fleet.Group {
	was := group{w: w, r: r, rec: w.Groups[name]}
	spec, _ := w.Spec.Spec.Group(name)
	spec = fleet.Spec{Groups: []fleet.GroupSpec{spec}}.WithDefaults().Groups[0]
	rolling := &fleet.Rolling{Again: r.Rollout.Again, AtOnce: true, Since: w.Now}
	rec := was.rec.WithNodeTimeout(spec)
	rec.Settings = &fleet.Settings{Change: plan.NextSettings(w, rec), Request: r.ID, Config: spec.WithDurability(), Rolling: rolling}
	rec.Settings.Upgrade = was.upgradeTo(spec.EngineSpec())
	for _, node := range was.nodes() {
		if was.tried(node) {
			rolling.Tried = append(rolling.Tried, node)
		}
		restarts := slices.ContainsFunc(was.on(node), func(i instance) bool { return plan.Restarts(*rec.Settings, i.goal) })
		if !restarts || was.leftIll(node) {
			rolling.Given = append(rolling.Given, node)
		}
	}
	rolling.Awaited = rolling.Given
	return rec
}

// tried: the node has the directives of a rollout that did not end.
func (g group) tried(node string) bool {
	s := g.rec.Settings
	return s != nil && s.Rolling != nil && plan.Server(g.w, g.rec, node).Settings >= s.Change
}

// leftIll: the node was tried, and either has its turn still or its servers are known to be of no use. One that is only
// not heard of may be all that the group has.
func (g group) leftIll(node string) bool {
	if !g.tried(node) {
		return false
	}
	ill, _ := g.ill(node)
	return ill != "" && g.restarts() && g.rec.Settings.Rolling.Awaited[0] == node || slices.ContainsFunc(g.on(node), func(i instance) bool {
		rep := g.heard(i)
		return rep != nil && (rep.Redis == nil || rep.Redis.Link == "down")
	})
}

// restarts: a server has its turn.
func (g group) restarts() bool {
	return len(g.rec.Settings.Rolling.Awaited) > 0 && !g.rec.Settings.Rolling.AtOnce
}

// next decides for the group. mayEnd: a server of it may get its turn.
func (g group) next(o operation.Options, mayEnd bool) verdict {
	rolling, servers := *g.rec.Settings.Rolling, g.nodes()
	if len(rolling.Awaited) > 0 {
		return g.await(o, servers)
	}
	left := slices.DeleteFunc(servers, func(node string) bool { return slices.Contains(rolling.Given, node) })
	if v, decided := g.upgrade(left); decided {
		return v
	}
	if len(left) == 0 {
		s := g.write(nil)
		s.Events = []fleet.Event{operation.Event(g.w, g.rec.Name, g.r, "each server of group "+g.rec.Name+" runs with the settings of the spec", "operation "+g.r.ID)}
		return verdict{step: s}
	}
	if !mayEnd {
		return verdict{waits: "waits for the canary"}
	}
	if v, waits := g.drained(); waits {
		return v
	}
	a := assess.Group(g.w, g.rec.Name)
	if v, closed := g.gate(a); closed {
		return v
	}
	masters := g.masters(a)
	node, hasMaster := due(left, masters)
	switch closed := g.before(append(g.on(node), copiedTo(masters, node)...)); {
	case closed != "":
		return g.wait(closed, "")
	case !hasMaster:
		return verdict{step: g.turn(node, masters)}
	case g.r.Rollout.MastersTogether > 0 && g.rec.Cluster == nil:
		return verdict{step: g.park(true)}
	}
	return g.move(o, node)
}

// turn has a node's servers started anew, and notes what they are held to afterwards.
func (g group) turn(node string, masters []instance) operation.Step {
	rolling := g.onward()
	rolling.Given, rolling.Awaited = append(slices.Clone(rolling.Given), node), []string{node}
	pace := g.pace(masters)
	rolling.Before, rolling.Master = g.pace(g.on(node)), cmp.Or(rolling.Master, &pace)
	return g.write(rolling)
}

// onward is how far the group has come, with nothing that it waits for yet.
func (g group) onward() *fleet.Rolling {
	rolling := *g.rec.Settings.Rolling
	rolling.Awaited, rolling.AtOnce, rolling.Move, rolling.Since = nil, false, "", g.w.Now
	return &rolling
}

// await goes on when the servers that got the settings are well with them. One that has left the group since
// is not waited for.
func (g group) await(o operation.Options, servers []string) verdict {
	rolling := *g.rec.Settings.Rolling
	awaited := slices.DeleteFunc(slices.Clone(rolling.Awaited), func(node string) bool { return !slices.Contains(servers, node) })
	for _, node := range awaited {
		ill, final := g.ill(node)
		switch {
		case ill == "":
		case final && !rolling.AtOnce: // else it may be of the time before
			return verdict{failed: ill}
		case g.promoted(node):
			if v, closed := g.gate(assess.Group(g.w, g.rec.Name)); closed {
				return v
			}
			return g.move(o, node)
		default:
			return g.wait(ill, "")
		}
	}
	s := g.write(g.onward())
	if rolling.AtOnce || len(awaited) == 0 {
		return verdict{step: s}
	}
	if _, closed := g.after(awaited[0]); closed != "" {
		return g.wait(closed, "")
	}
	if r := &s.Requests[0]; r.Phase == fleet.RequestCanary {
		r.Phase, r.Since, r.Waits = fleet.RequestSoak, g.w.Now, ""
		r.Canary = fleet.Canary{Group: g.rec.Name, Node: awaited[0], Invocation: g.starts(awaited[0])}
	}
	return verdict{step: s}
}

// promoted: a server became a master before its agent had started it anew, which that does with no master.
func (g group) promoted(node string) bool {
	return slices.ContainsFunc(g.on(node), func(i instance) bool {
		says := g.says(i)
		return says.Role == fleet.RoleMaster && i.goal.Restart > says.Settings
	})
}

// gate is closed until the group can lose a server: each check holds but drift, which the rollout is to mend.
// The masters of a cluster it moves together itself.
func (g group) gate(a fleet.Assessment) (_ verdict, closed bool) {
	if why, detail := unfit(a); why != "" {
		return g.wait(why, detail), true
	}
	return verdict{waits: "rests between two servers"}, g.w.Now.Sub(g.rec.Settings.Rolling.Since) < rest
}

func unfit(a fleet.Assessment) (why, detail string) {
	for _, c := range a.Checks {
		if !c.OK && c.Name != assess.CheckDrift && c.Name != cluster.CheckMasters {
			return "the check " + c.Name + " fails", c.Seen
		}
	}
	if a.Master == nil && len(a.Shards) == 0 {
		return noMaster, a.Reason
	}
	return "", ""
}

// move asks for a planned failover, as an operation of its own.
func (g group) move(o operation.Options, from string) verdict {
	rolling := *g.rec.Settings.Rolling
	last, asked := g.w.Requests[rolling.Move]
	if failover.Lossy(last) && last.Since.After(g.r.Since) {
		return verdict{failed: failover.Loss(last)}
	}
	if v := g.wait("the master has not moved away from "+from, last.Outcome); v.failed != "" || asked && g.w.Now.Sub(last.Since) < moveAgain {
		return v
	}
	ask := g.failover(o, from)
	rolling.Move = ask.ID
	s := g.write(&rolling)
	s.Requests = append(s.Requests, ask)
	return verdict{step: s}
}

func (g group) failover(o operation.Options, from string) fleet.Request {
	ask := failover.For(g.w, g.r, o.ID(), g.rec.Name, from, assess.CheckDrift, fleet.ForceNoReturn)
	ask.Within = failover.Briefly
	return ask
}

// wait fails after the deadline, which counts anew when the rollout is resumed. Only then the detail is told: it
// can change with each look.
func (g group) wait(why, detail string) verdict {
	deadline := g.r.Rollout.Deadline
	if min(g.w.Now.Sub(g.rec.Settings.Rolling.Since), g.w.Now.Sub(g.r.Since)) < deadline.Std() {
		return verdict{waits: why}
	}
	if detail != "" {
		why += " (" + detail + ")"
	}
	return verdict{failed: fmt.Sprintf("after %s %s", deadline, why)}
}

// write has the request along, so that nothing is written where an operator paused it just now.
func (g group) write(rolling *fleet.Rolling) operation.Step {
	rec, settings := g.rec, *g.rec.Settings
	settings.Rolling, rec.Settings = rolling, &settings
	return operation.Step{Requests: []fleet.Request{g.r}, Groups: []fleet.Group{rec}}
}
