package specdiff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// Upgrade is the change of a group's engine.
type Upgrade struct {
	// From is what its instances run, To what the spec asks for.
	From, To string
	// Servers and Sentinels list the nodes that restart, and Fetch those that get the engine
	// through apt.
	Servers, Sentinels, Fetch []string
	// NoReturn, if set, is why there is no rollback once the master has moved.
	NoReturn string
	// FullSync lists the replicas that need a full sync because the engine cannot read their files.
	FullSync []string

	refused []string
}

// String names both engines.
func (u Upgrade) String() string { return "engine " + u.To + ", was " + u.From }

// otherEngine reports whether any of the group's goals has a different engine than g.
func otherEngine(state fleet.State, g fleet.GroupSpec) bool {
	return slices.ContainsFunc(nodesOf(g), func(node string) bool {
		return slices.ContainsFunc([]fleet.Kind{fleet.KindRedis, fleet.KindSentinel}, func(kind fleet.Kind) bool {
			goal := state.InstanceGoal(node, g.Name, kind)
			return goal != nil && goal.OtherEngine(g.EngineSpec())
		})
	})
}

// upgradeOf returns the group's engine change, or nil.
func upgradeOf(state fleet.State, g fleet.GroupSpec) *Upgrade {
	if !otherEngine(state, g) {
		return nil
	}
	want := g.EngineSpec()
	u := &Upgrade{To: want.String(), From: want.String()}
	for _, node := range nodesOf(g) {
		r := state.Reports[node].Report
		if u.restarts(state, node, g, fleet.KindSentinel) {
			u.Sentinels = append(u.Sentinels, node)
		}
		if u.restarts(state, node, g, fleet.KindRedis) {
			u.Servers = append(u.Servers, node)
		}
		if r.Node == "" {
			u.refused = append(u.refused, "the agent on "+node+" has no readable report")
		} else if lacks := r.Lacks(want); lacks != "" {
			u.refused = append(u.refused, "on "+node+" "+lacks+installAdvice(want))
		} else if version, _ := r.Engine(want); version == "" {
			u.Fetch = append(u.Fetch, node)
		}
	}
	if len(u.Servers)+len(u.Sentinels) > 0 {
		u.checkDataFormat(state, g)
		u.refuseNewMembers(state, g)
	}
	return u
}

// restarts reports whether the node's instance of that kind changes engine.
func (u *Upgrade) restarts(state fleet.State, node string, g fleet.GroupSpec, kind fleet.Kind) bool {
	goal, r := state.InstanceGoal(node, g.Name, kind), state.Reports[node].Report
	if goal == nil || goal.EngineSpec().String() == u.To {
		return false
	}
	u.From = goal.EngineSpec().String()
	if runs, known := state.RunningEngine(node, g.Name); known && kind == fleet.KindRedis {
		u.From = runs.String()
	}
	if rep := r.Instance(goal.ID); kind != fleet.KindRedis && rep != nil && rep.Under != "" { // for a server, see CannotRestart
		u.refused = append(u.refused, "its sentinel on "+node+" was adopted and still runs under "+rep.Under+"; "+fleet.MoveAdvice(rep.Group))
	}
	return true
}

// refuseNewMembers refuses new members, which would start with the old engine and may lack it. An open
// rollout can still be reverted.
func (u *Upgrade) refuseNewMembers(state fleet.State, g fleet.GroupSpec) {
	l := state.Groups[g.Name].Cluster
	for _, part := range topology.Of(g.Topology).Parts(g) {
		for _, node := range part.Nodes {
			spare := l != nil && slices.Contains(l.Nodes, node) // a cluster need not use every node
			if state.InstanceGoal(node, g.Name, part.Kind) == nil && !spare && !state.InRollout(g.Name) {
				u.refused = append(u.refused, "the spec also adds a member on "+node+"; apply the engine change and the membership change separately")
				return
			}
		}
	}
}

func installAdvice(want fleet.EngineSpec) string {
	if want.Version == "" {
		return ""
	}
	return fmt.Sprintf(" (install it at %s, or set install = %q in the engine table)", engine.BinaryPath("", want), fleet.InstallApt)
}

// checkDataFormat checks that the new engine can read the servers' data.
func (u *Upgrade) checkDataFormat(state fleet.State, g fleet.GroupSpec) {
	masters := slices.DeleteFunc(mastersOf(state, g), func(node string) bool { _, known := state.RunningEngine(node, g.Name); return !known })
	if len(masters) == 0 && state.InRollout(g.Name) && readsAll(state, g) { // the master may be down because its engine is too old
		return
	}
	if len(masters) == 0 {
		u.refused = append(u.refused, "the group has no known master, so data compatibility cannot be checked; apply the spec when "+
			"redfleet status shows a master")
		return
	}
	for _, master := range masters {
		if !u.reads(state, g, master) {
			return
		}
	}
	u.FullSync = slices.Compact(slices.Sorted(slices.Values(u.FullSync)))
}

// reads reports whether all upgraded servers can read the data of the given master.
func (u *Upgrade) reads(state fleet.State, g fleet.GroupSpec, master string) bool {
	writes, _ := state.RunningEngine(master, g.Name)
	if slices.Contains(u.Servers, master) {
		u.From = writes.String()
	}
	for _, node := range u.Servers {
		r := state.Reports[node].Report
		gets := fleet.EngineReport{Name: g.Engine, Version: g.EngineVersion}
		if version, _ := r.Engine(g.EngineSpec()); version != "" {
			gets.Version = version
		}
		switch runs, known := state.RunningEngine(node, g.Name); {
		case gets.Version == "": // refused elsewhere
		case !gets.Reads(writes):
			u.refused = append(u.refused, fmt.Sprintf("its master on %s runs %s, whose data %s cannot read, so a replica would end up "+
				"empty; keep that engine, use a newer one, or create a new group and copy the keys", master, writes, gets))
			return false
		case !writes.Reads(gets):
			u.NoReturn = fmt.Sprintf("%s cannot read the data of %s", writes, gets)
		case known && !gets.Reads(runs):
			u.FullSync = append(u.FullSync, node)
		}
	}
	return true
}

// readsAll reports whether the new engine on each node can read the data of every engine on the
// group's nodes.
func readsAll(state fleet.State, g fleet.GroupSpec) bool {
	var writers []fleet.EngineReport
	for _, node := range g.Nodes {
		report := state.Reports[node].Report
		writers = slices.Concat(writers, report.Engines, report.OtherEngines)
	}
	return !slices.ContainsFunc(g.Nodes, func(node string) bool {
		r := state.Reports[node].Report
		version, _ := r.Engine(g.EngineSpec())
		gets := fleet.EngineReport{Name: g.Engine, Version: version}
		return slices.ContainsFunc(writers, func(e fleet.EngineReport) bool { return e.Problem == "" && !gets.Reads(e) })
	})
}

// cannotUpgrade returns why the engine change is refused.
func (s Set) cannotUpgrade(state fleet.State) []string {
	u := s.Upgrade
	if u == nil {
		return nil
	}
	why := u.refused
	runs := s.Group.WithSettingsOf(fleet.GroupSpec{Config: s.was})
	for _, g := range []fleet.GroupSpec{s.Group, runs} {
		if but := cannotChange(state, g); but != "" && len(u.Servers) > 0 {
			why = []string{but}
		}
	}
	if len(why) == 0 {
		return nil
	}
	return []string{"cannot change the engine to " + u.To + ": " + strings.Join(why, "; ")}
}

// upgradeLines returns the plan lines for an engine change.
func (s Set) upgradeLines() (lines []Line) {
	u, name := s.Upgrade, s.Group.Name
	if u == nil {
		return nil
	}
	add := func(nodes []string, l Line) {
		l.Group = name
		l.Nodes = nodes
		if len(nodes) > 0 {
			lines = append(lines, l)
		}
	}
	add(u.Fetch, Line{To: "apt fetches " + u.To, Effect: Live, Reason: "installed alongside the system package before any restart"})
	add(u.Servers, Line{Key: "engine", From: u.From, To: u.To, Effect: Restart, Reason: "one server at a time, replicas first"})
	add(u.FullSync, Line{To: "a full sync", Effect: Restart, Reason: u.To + " cannot read the existing files, which are set aside"})
	add(u.Sentinels, Line{To: "the sentinels get " + u.To, Effect: Restart, Reason: "one at a time, after the servers"})
	if len(lines) == 0 {
		add(nodesOf(s.Group), Line{Key: "engine.install", To: s.Group.EngineInstall, Effect: Live, Reason: "applies to nodes that lack the engine"})
	}
	return lines
}

// whyMove returns the reason for the switchover line.
func (s Set) whyMove(usual string) string {
	if s.Upgrade == nil || s.Upgrade.NoReturn == "" {
		return usual
	}
	return "the point of no return: " + s.Upgrade.NoReturn
}
