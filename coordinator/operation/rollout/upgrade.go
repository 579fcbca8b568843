package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (g group) instances(kinds ...fleet.Kind) (out []instance) {
	for _, node := range slices.Sorted(maps.Keys(g.state.Goals)) {
		for _, goal := range g.state.Goals[node].Instances {
			if goal.Group == g.rec.Name && goal.Assigned == fleet.Running && slices.Contains(kinds, goal.Kind) {
				out = append(out, instance{node, goal})
			}
		}
	}
	return out
}

// upgradeTo returns the upgrade to e, or nil if the goals already have e. Sentinels that an earlier
// upgrade left down are upgraded immediately.
func (g group) upgradeTo(e fleet.EngineSpec) *fleet.Upgrade {
	if !slices.ContainsFunc(g.instances(fleet.KindRedis, fleet.KindSentinel), func(i instance) bool { return i.goal.OtherEngine(e) }) {
		return nil
	}
	up := &fleet.Upgrade{Engine: e}
	for _, i := range g.instances(fleet.KindSentinel) {
		if rep := g.liveReport(i); i.goal.Upgrade > 0 && rep != nil && rep.Sentinel == nil {
			up.Sentinels = append(up.Sentinels, i.node)
		}
	}
	return up
}

// upgrade decides the extra steps of an engine change while no server is awaited. left lists the
// nodes not yet restarted. If decided is false, the rollout proceeds normally.
func (g group) upgrade(left []string) (_ decision, decided bool) {
	s := g.rec.Settings
	if s.Upgrade == nil {
		return decision{}, false
	}
	for _, i := range g.instances(fleet.KindRedis, fleet.KindSentinel) {
		if _, problem := g.targetEngine(i.node); problem != "" {
			return g.wait(fmt.Sprintf("%s does not have %s yet: %s", i.node, s.Upgrade.Engine, problem), ""), true
		}
		if runs := g.version(i); runs != "" && i.goal.Upgrade == s.Change && !s.Upgrade.Engine.Accepts(i.goal.Engine, runs) {
			return decision{failed: fmt.Sprintf("%s on %s was restarted but runs %s, not %s (check whether a custom drop-in sets ExecStart)",
				i.goal.ID, i.node, runs, s.Upgrade.Engine)}, true
		}
	}
	if d, waits := g.awaitSentinels(); waits {
		return d, true
	}
	a := assess.Group(g.state, g.rec.Name)
	if len(left) == 0 {
		return g.nextSentinel(a)
	}
	return g.checkDataFormats(a, left)
}

// targetEngine returns the engine that a node will use after the upgrade.
func (g group) targetEngine(node string) (_ fleet.EngineReport, problem string) {
	want, r := g.rec.Settings.Upgrade.Engine, g.state.Reports[node].Report
	version, problem := r.Engine(want)
	return fleet.EngineReport{Name: want.Name, Version: version}, problem
}

// version returns an instance's running version, or "" if it is unknown or it has yet to
// restart.
func (g group) version(i instance) string {
	switch rep := g.liveReport(i); {
	case rep == nil:
	case rep.Redis != nil && rep.Redis.Settings >= i.goal.Restart:
		return rep.Redis.Version
	case rep.Sentinel != nil && rep.Sentinel.Restarted >= i.goal.Restart:
		return rep.Sentinel.Version
	}
	return ""
}

// checkDataFormats checks that the remaining nodes can read their masters' data format.
func (g group) checkDataFormats(a fleet.Assessment, left []string) (_ decision, decided bool) {
	masters := slices.DeleteFunc(g.masters(a), func(m instance) bool { return g.runningEngine(m).Version == "" })
	for _, node := range left {
		for _, m := range copiedTo(masters, node) {
			writes := g.runningEngine(m)
			if gets, _ := g.targetEngine(node); !gets.Reads(writes) {
				return decision{failed: fmt.Sprintf("the master on %s now runs %s, whose data %s cannot read; apply a spec with the master's engine", m.node, writes, gets)}, true
			}
			// A failover has passed the point of no return, so the checks will fail until this node
			// is upgraded too.
			if slices.ContainsFunc(g.serversOn(node), func(i instance) bool { return g.reportedState(i).Link == "down" && !g.runningEngine(i).Reads(writes) }) {
				return decision{step: g.restartNode(node, masters)}, true
			}
		}
	}
	node, hasMaster := nextToRestart(left, masters)
	old, _ := g.state.RunningEngine(node, g.rec.Name)
	if passed := slices.ContainsFunc(masters, func(m instance) bool { return !old.Reads(g.runningEngine(m)) }); passed || !hasMaster {
		return decision{}, false
	}
	return g.announceNoReturn(node, old)
}

// runningEngine returns the engine last reported for a server.
func (g group) runningEngine(i instance) fleet.EngineReport {
	report := g.state.Reports[i.node].Report
	return report.RunningEngine(i.goal)
}

// announceNoReturn announces the point of no return one soak time before the master moves. A switchover
// window uses its own notice period instead.
func (g group) announceNoReturn(master string, old fleet.EngineReport) (_ decision, decided bool) {
	up, soak := *g.rec.Settings.Upgrade, g.op.Rollout.Soak
	if !slices.ContainsFunc(g.rec.Settings.Rolling.Given, func(node string) bool { runs, _ := g.state.RunningEngine(node, g.rec.Name); return !old.Reads(runs) }) {
		return decision{}, false
	}
	point := fmt.Sprintf("the point of no return is next: the master moves from %s to a server with %s, whose data %s cannot read; "+
		"until then you can pause with redfleet operations pause, or roll back with redfleet spec revert", master, up.Engine, old)
	when, together := "in "+soak.String()+" at the earliest", g.op.Rollout.MastersTogether > 0
	if together {
		when = "in the switchover window, which has not been announced yet"
	}
	if up.Announced {
		return decision{waits: point}, !together && g.state.Now.Sub(g.rec.Settings.Rolling.Since) < soak.Std()
	}
	up.Announced = true
	s := g.writeUpgrade(up)
	s.Events = []fleet.Event{operation.Event(g.state, g.rec.Name, g.op, "the upgrade of group "+g.rec.Name+" will pass its point of no return "+when, point)}
	return decision{step: s}, true
}

// awaitSentinels waits until the sentinels being upgraded have restarted.
func (g group) awaitSentinels() (_ decision, waits bool) {
	for _, i := range g.instances(fleet.KindSentinel) {
		if !slices.Contains(g.rec.Settings.Upgrade.Sentinels, i.node) || !plan.Upgrades(*g.rec.Settings, i.goal) && g.version(i) != "" {
			continue
		}
		why := "the sentinel on " + i.node + " is not running " + g.rec.Settings.Upgrade.Engine.String() + " yet"
		rep := cmp.Or(g.liveReport(i), &fleet.InstanceReport{Reason: "no report received"})
		return g.wait(why, rep.Reason), true
	}
	return decision{}, false
}

// nextSentinel upgrades one sentinel. All servers must be done.
func (g group) nextSentinel(a fleet.Assessment) (_ decision, decided bool) {
	all := g.instances(fleet.KindSentinel)
	i := slices.IndexFunc(all, func(i instance) bool { return plan.Upgrades(*g.rec.Settings, i.goal) })
	if i < 0 {
		return decision{}, false
	}
	if d, waits := g.drained(); waits {
		return d, true
	}
	if d, closed := g.gate(a); closed {
		return d, true
	}
	up := *g.rec.Settings.Upgrade
	up.Sentinels = append(slices.Clone(up.Sentinels), all[i].node)
	return decision{step: g.writeUpgrade(up)}, true
}

// writeUpgrade stores up and resets the group's timer.
func (g group) writeUpgrade(up fleet.Upgrade) operation.Step {
	rolling := *g.rec.Settings.Rolling
	rolling.Since = g.state.Now
	s := g.write(&rolling)
	s.Groups[0].Settings.Upgrade = &up
	return s
}
