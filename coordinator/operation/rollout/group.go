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
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

const (
	// restartDelay is the pause between two restarts in a group, in which the other agents report the
	// effects of the first.
	restartDelay = 3 * time.Second
	// switchoverDelay is the pause between two switchovers, in which reports may still show the old
	// master.
	switchoverDelay = 10 * time.Second
)

const (
	noMaster = "the group has no known master"
	lacksAOF = " has no complete append-only file yet"
)

// group is a group with a rollout in progress.
type group struct {
	state fleet.State
	op    fleet.Operation
	rec   fleet.Group
}

// decision holds a step, a reason to wait, or a reason for failure.
type decision struct {
	step          operation.Step
	waits, failed string
	// drained is set if the group waits for an undrain.
	drained bool
}

// withNewDirectives returns the group's record with the spec's directives. Servers that need no restart get
// them immediately, as do servers that an earlier rollout broke, since stopping those loses
// nothing.
func withNewDirectives(state fleet.State, op fleet.Operation, name string) fleet.Group {
	was := group{state: state, op: op, rec: state.Groups[name]}
	spec, _ := state.Spec.Spec.Group(name)
	spec = fleet.Spec{Groups: []fleet.GroupSpec{spec}}.WithDefaults().Groups[0]
	rolling := &fleet.Rolling{Again: op.Rollout.Again, AtOnce: true, Since: state.Now,
		Modules: was.changesModules(spec.Modules)}
	rec := plan.NewSettings(state, was.rec.WithNodeTimeout(spec), spec, op)
	rec.Settings.Rolling = rolling
	for _, c := range assess.Group(state, name).Checks {
		if !c.OK {
			rolling.Failed = append(rolling.Failed, c.Name)
		}
	}
	if len(rolling.Failed) > 0 {
		rec.Settings.Change++ // package plan needs a number for the directives that can repair them
	}
	rec.Settings.Upgrade = was.upgradeTo(spec.EngineSpec())
	for _, node := range was.nodes() {
		if was.hasTriedDirectives(node) {
			rolling.Tried = append(rolling.Tried, node)
		}
		restarts := slices.ContainsFunc(was.serversOn(node), func(i instance) bool {
			return plan.Restarts(*rec.Settings, i.goal) || plan.HasSkipped(state, node, i.goal.ID)
		})
		if !restarts || was.brokenByRollout(node) {
			rolling.Given = append(rolling.Given, node)
		}
	}
	rolling.Awaited = rolling.Given
	return rec
}

// hasTriedDirectives reports whether the node has the directives of an unfinished rollout.
func (g group) hasTriedDirectives(node string) bool {
	s := g.rec.Settings
	return s != nil && s.Rolling != nil && plan.Server(g.state, g.rec, node).Settings >= s.Change
}

// brokenByRollout reports whether an unfinished rollout broke the node: its restart is still awaited, or a
// server is known to be unusable. A missing report is not enough, as the node may be the group's
// last working one.
func (g group) brokenByRollout(node string) bool {
	if !g.hasTriedDirectives(node) {
		return false
	}
	ill, _ := g.whyUnhealthy(node)
	return ill != "" && g.restarts() && g.rec.Settings.Rolling.Awaited[0] == node || slices.ContainsFunc(g.serversOn(node), func(i instance) bool {
		rep := g.liveReport(i)
		return rep != nil && (rep.Redis == nil || rep.Redis.Link == "down")
	})
}

// restarts reports whether a server is being restarted.
func (g group) restarts() bool {
	return len(g.rec.Settings.Rolling.Awaited) > 0 && !g.rec.Settings.Rolling.AtOnce
}

// next decides the group's next step. It restarts a server only if mayEnd is set.
func (g group) next(o operation.Options, mayEnd bool) decision {
	if why := g.state.Dormant(g.rec.Name); why != "" {
		return g.wait(why, "")
	}
	rolling, servers := *g.rec.Settings.Rolling, g.nodes()
	if len(rolling.Awaited) > 0 {
		return g.await(o)
	}
	left := slices.DeleteFunc(servers, func(node string) bool { return slices.Contains(rolling.Given, node) })
	if d, decided := g.checkModules(left); decided {
		return d
	}
	if d, decided := g.upgrade(left); decided {
		return d
	}
	if len(left) == 0 {
		if d, decided := g.moveSentinels(); decided {
			return d
		}
		return g.finish()
	}
	if !mayEnd {
		return decision{waits: "waiting for the canary"}
	}
	if d, waits := g.drained(); waits {
		return d
	}
	a := assess.Group(g.state, g.rec.Name)
	var repairs []string
	if slow := slowAmong(left, a); len(slow) > 0 { // no write depends on them, and the change may speed them up
		left, repairs = slow, []string{assess.CheckInSync}
	}
	if d, closed := g.gate(a, repairs...); closed {
		return d
	}
	masters := g.masters(a)
	node, hasMaster := nextToRestart(left, masters)
	switch closed := g.gateBeforeRestart(append(g.serversOn(node), copiedTo(masters, node)...)); {
	case closed != "":
		return g.wait(closed, "")
	case !hasMaster:
		return decision{step: g.restartNode(node, masters)}
	case g.op.Rollout.MastersTogether > 0 && g.rec.Cluster == nil:
		if d, closed := g.copiesGate(o, node); closed {
			return d
		}
		return decision{step: g.park(true)}
	}
	return g.requestSwitchover(o, node)
}

// finish ends the rollout of a group whose servers all have the new settings.
func (g group) finish() decision {
	if awaited := plan.AwaitedDurability(g.state, g.rec.Name); awaited != "" {
		return g.wait("waiting for "+awaited, "synchronous durability is not in effect yet")
	}
	s, what := g.write(nil), "all servers of group "+g.rec.Name+" are running with the settings in the spec"
	s.Events = []fleet.Event{operation.Event(g.state, g.rec.Name, g.op, what, "operation "+g.op.ID)}
	return decision{step: s}
}

// restartNode restarts a node's servers and records the baseline for the gates.
func (g group) restartNode(node string, masters []instance) operation.Step {
	rolling := g.withWaitReset()
	rolling.Given, rolling.Awaited = append(slices.Clone(rolling.Given), node), []string{node}
	pace := g.worstLatency(masters)
	rolling.Before, rolling.Master = g.worstLatency(g.serversOn(node)), cmp.Or(rolling.Master, &pace)
	return g.write(rolling)
}

// withWaitReset returns the group's progress with its wait state reset.
func (g group) withWaitReset() *fleet.Rolling {
	rolling := *g.rec.Settings.Rolling
	rolling.Awaited, rolling.AtOnce, rolling.Move, rolling.Since = nil, false, "", g.state.Now
	return &rolling
}

// awaited returns the nodes that have not been seen healthy since they received the settings, except those that have
// left the group.
func (g group) awaited() []string {
	return slices.DeleteFunc(slices.Clone(g.rec.Settings.Rolling.Awaited), func(node string) bool { return len(g.serversOn(node)) == 0 })
}

// awaitHealthy decides what to do while a server on the nodes is not healthy with the new settings.
func (g group) awaitHealthy(o operation.Options, nodes []string) (_ decision, pending bool) {
	for _, node := range nodes {
		ill, final := g.whyUnhealthy(node)
		switch {
		case ill == "":
		case final && !g.rec.Settings.Rolling.AtOnce: // with AtOnce, the failure may predate the settings
			return decision{failed: ill}, true
		case g.promoted(node):
			if d, closed := g.gate(assess.Group(g.state, g.rec.Name)); closed {
				return d, true
			}
			return g.requestSwitchover(o, node), true
		default:
			return g.wait(ill, ""), true
		}
	}
	return decision{}, false
}

// await waits until the servers that received the settings are healthy and pass the gates.
func (g group) await(o operation.Options) decision {
	awaited := g.awaited()
	if d, pending := g.awaitHealthy(o, awaited); pending {
		return d
	}
	s := g.write(g.withWaitReset())
	if g.rec.Settings.Rolling.AtOnce || len(awaited) == 0 {
		return decision{step: s}
	}
	if _, closed := g.gateAfterRestart(awaited[0]); closed != "" {
		return g.wait(closed, "")
	}
	if op := &s.Operations[0]; op.Phase == fleet.OperationCanary {
		op.Phase, op.Since, op.Waits = fleet.OperationSoak, g.state.Now, ""
		op.Canary = fleet.Canary{Group: g.rec.Name, Node: awaited[0], Invocation: g.invocationIDs(awaited[0])}
	}
	return decision{step: s}
}

// promoted reports whether a server on node became master before its restart. Agents do not restart
// masters.
func (g group) promoted(node string) bool {
	return slices.ContainsFunc(g.serversOn(node), func(i instance) bool {
		report := g.reportedState(i)
		return report.Role == fleet.RoleMaster && i.goal.Restart > report.Settings
	})
}

// gate waits until the group can lose a server.
func (g group) gate(a fleet.Assessment, ignored ...string) (_ decision, closed bool) {
	if why, detail := g.unfit(a, ignored...); why != "" {
		return g.wait(why, detail), true
	}
	for _, i := range g.serversOn(g.nodes()...) {
		if g.reportedState(i).AOFIncomplete && !slices.Contains(g.rec.Settings.Rolling.Tried, i.node) {
			return g.wait(i.String()+lacksAOF, ""), true
		}
	}
	return decision{waits: "waiting before the next server"}, g.state.Now.Sub(g.rec.Settings.Rolling.Since) < restartDelay
}

// slowAmong returns the nodes that a synchronous group leaves out for being slow, unless its writes are waiting.
func slowAmong(nodes []string, a fleet.Assessment) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		set := a.InSync
		return set == nil || set.Waiting != "" || !slices.Contains(set.Slow, node) || slices.Contains(set.Members, node)
	})
}

// toleratesFull reports whether the group is full, and the rollout's directives are not the cause.
func (g group) toleratesFull() bool {
	r, full := g.rec.Settings.Rolling, assess.FullMasters(g.state, g.rec.Name)
	changed := func(node string) bool { return !r.Again && slices.Contains(r.Given, node) }
	return len(full) > 0 && (slices.Contains(r.Failed, assess.CheckWritable) || !slices.ContainsFunc(full, changed))
}

// unfit returns why the group cannot lose a server. It ignores manual settings, which a restart reverts, and the spread
// of a cluster's masters, which the rollout itself disturbs.
func (g group) unfit(a fleet.Assessment, ignored ...string) (why, detail string) {
	ignored = append(ignored, assess.CheckDrift, assess.CheckReadOnly, cluster.CheckMasters)
	for _, c := range a.Checks {
		if !c.OK && !slices.Contains(ignored, c.Name) && (c.Name != assess.CheckWritable || !g.toleratesFull()) {
			return "check " + c.Name + " is failing", c.Seen
		}
	}
	if a.Master == nil && len(a.Shards) == 0 {
		return noMaster, a.Reason
	}
	return "", ""
}

// requestSwitchover requests a switchover as a separate operation.
func (g group) requestSwitchover(o operation.Options, from string) decision {
	rolling := *g.rec.Settings.Rolling
	last, asked := g.state.Operations[rolling.Move]
	if failover.Lossy(last) && last.Since.After(g.op.Since) {
		return decision{failed: failover.Loss(last)}
	}
	unmoved := g.wait("the master has not moved away from "+from, last.Outcome)
	if asked && (unmoved.failed != "" || g.state.Now.Sub(last.Since) < switchoverDelay) {
		return unmoved
	}
	if d, closed := g.copiesGate(o, from); closed {
		return d
	}
	if unmoved.failed != "" {
		return unmoved
	}
	ask := g.failover(o, from)
	rolling.Move = ask.ID
	s := g.write(&rolling)
	s.Operations = append(s.Operations, ask)
	return decision{step: s}
}

func (g group) failover(o operation.Options, from string) fleet.Operation {
	ask := failover.For(g.state, g.op, o.ID(), g.rec.Name, from, assess.CheckDrift, fleet.ForceNoReturn)
	ask.Within = failover.ShortRecoveryTimeout
	return ask
}

// wait waits until the deadline, which a resume resets, and then fails. Only the failure includes
// detail, which can change on every poll.
func (g group) wait(why, detail string) decision {
	deadline := g.op.Rollout.Deadline
	waited := min(g.state.Now.Sub(g.rec.Settings.Rolling.Since), g.state.Now.Sub(g.op.Since))
	if waited < deadline.Std() || extended(g.state, g.op, g.rec.Name) {
		return decision{waits: assess.WithProgress(g.state, g.rec.Name, why)}
	}
	if detail != "" {
		why += " (" + detail + ")"
	}
	return decision{failed: fmt.Sprintf("timed out after %s: %s", deadline, why)}
}

// extended reports whether the rollout has the default deadline, and a server of the group has advanced within it.
func extended(state fleet.State, op fleet.Operation, group string) bool {
	return op.Rollout.Extend && state.AdvancedWithin(op.Rollout.Deadline.Std(), group)
}

// write stores the group's progress. The step includes the request, so that it fails if an operator
// has just paused the rollout.
func (g group) write(rolling *fleet.Rolling) operation.Step {
	rec, settings := g.rec, *g.rec.Settings
	settings.Rolling, rec.Settings = rolling, &settings
	return operation.Step{Operations: []fleet.Operation{g.op}, Groups: []fleet.Group{rec}}
}
