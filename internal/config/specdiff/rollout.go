package specdiff

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

func needsStart(changes []Directive) bool {
	return slices.ContainsFunc(changes, func(d Directive) bool { return !d.Live })
}

// cannotRoll returns why a change that needs restarts is refused. own is the group's part of state.
func (s Set) cannotRoll(state, own fleet.State) (why []string) {
	var names []string
	for _, d := range s.Changes {
		if !d.Live {
			names = append(names, d.Name)
		}
	}
	runs := s.Group.WithSettingsOf(fleet.GroupSpec{Config: s.was}) // the master keeps these until the end
	if but := cmp.Or(cannotChange(state, s.Group), cannotChange(state, runs)); but != "" && len(names) > 0 {
		why = append(why, strings.Join(names, ", ")+" cannot be changed without a restart, and "+but)
	}
	if has, will := mastersDatabases(own, s), databases(s.Group.Config); slices.Contains(names, "databases") && will < has {
		why = append(why, fmt.Sprintf("its master has %d databases, and a server with %d would apply writes for the others to the wrong "+
			"database; keep %[1]d", has, will))
	}
	return why
}

// CannotRestart returns why a rolling restart that is transparent to clients is impossible for the
// group, or "".
func CannotRestart(state fleet.State, g fleet.GroupSpec) string {
	why := cannotSwitchOver(state, g)
	if why == "" {
		return CannotKeepMemory(state, g)
	}
	if node, rep := unmovedServer(state, g); rep != nil {
		return why + "; to move the adopted instances without a switchover, which interrupts clients, restart their units one at a " +
			"time, such as " + rep.Under + " on " + node
	}
	return why
}

// cannotChange is CannotRestart for a restart with other settings or another engine, which could not be rolled back to
// an adopted instance's original unit.
func cannotChange(state fleet.State, g fleet.GroupSpec) string {
	if node, rep := unmovedServer(state, g); rep != nil {
		return "its server on " + node + " was adopted and still runs under " + rep.Under + "; " + fleet.MoveAdvice(g.Name)
	}
	return cannotSwitchOver(state, g)
}

// unmovedServer returns the first server of the group that runs under its original unit, or nil.
func unmovedServer(state fleet.State, g fleet.GroupSpec) (node string, _ *fleet.InstanceReport) {
	for _, node := range g.Nodes {
		for _, i := range serversOf(state.Reports[node].Report, g.Name) {
			if i.Under != "" {
				return node, &i
			}
		}
	}
	return "", nil
}

func cannotSwitchOver(state fleet.State, g fleet.GroupSpec) string {
	least, _ := strconv.Atoi(cmp.Or(g.WithDurability().Value("min-replicas-to-write"), g.Config.Value("min-slaves-to-write")))
	copies, l := g.Copies(), state.Groups[g.Name].Cluster
	if l != nil { // more replicas may be yet to come
		copies = min(copies, 1+l.Replicas)
	}
	switch {
	case g.Topology == fleet.Cluster && copies < 2:
		return "its shards have no replica to take over during a restart; first run redfleet cluster scale " + g.Name + " --replicas 1"
	case !topology.Of(g.Topology).FailsOver() || copies < 2:
		return "no other server can take over from its master during a restart; to recreate the group from its data, run redfleet group " +
			"remove, then apply, which causes downtime"
	case g.Topology == fleet.Sentinel && g.Sentinel.DownAfter.Std() < switchover.ShortestDownAfter:
		return fmt.Sprintf("a switchover could lose writes while down_after is below %s", switchover.ShortestDownAfter)
	case least >= copies-1:
		return "its master would refuse writes while a replica restarts; first lower its durability or min-replicas-to-write in a separate apply"
	}
	return ""
}

// mastersDatabases returns the master's database count, which a rollout halted at its canary has
// not changed.
func mastersDatabases(state fleet.State, s Set) int {
	for _, node := range mastersOf(state, s.Group) {
		if goal := state.InstanceGoal(node, s.Group.Name, fleet.KindRedis); goal != nil {
			return databases(goal.Config)
		}
	}
	return databases(s.was)
}

// defaultDatabases is every engine's default.
const defaultDatabases = 16

func databases(config fleet.Directives) int {
	n, err := strconv.Atoi(strings.Trim(config.Value("databases"), `"' `))
	if err != nil {
		return defaultDatabases
	}
	return n
}

// restarted returns the nodes whose servers a rollout restarts.
func (s Set) restarted(state fleet.State) []string {
	next := s.Group.WithDurability()
	return slices.DeleteFunc(serverNodes(state, s.Group), func(node string) bool {
		upgrades := s.Upgrade != nil && slices.Contains(s.Upgrade.Servers, node)
		return !upgrades && slices.ContainsFunc(state.Goals[node].Instances, func(i fleet.InstanceGoal) bool {
			return i.Group == s.Group.Name && i.Kind == fleet.KindRedis && i.Config.Equal(next)
		})
	})
}
