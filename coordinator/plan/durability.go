package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// AwaitedDurability returns what is missing before the synchronous durability that a change turns on is in effect, or "".
func AwaitedDurability(state fleet.State, groups ...string) string {
	for _, name := range groups {
		rec := state.Groups[name]
		if rec.Settings == nil || !rec.Settings.Config.Synchronous() {
			continue
		}
		goal := DefiningGoal(state, rec)
		if goal == nil || goal.Synchronous > 0 && goal.Synchronous <= rec.Settings.Change { // an earlier change turned it on
			continue
		}
		if goal.Synchronous == 0 {
			return "the master of " + name + " to apply the new settings"
		}
		for _, m := range goal.Sentinels {
			if s := liveReport(state, fleet.KindSentinel, name, m).Sentinel; s == nil || !s.Passive {
				return "the sentinel of " + name + " on " + m.Node + " to leave failovers to the agents"
			}
		}
		if !slices.ContainsFunc(goal.Servers, func(m fleet.Member) bool {
			r := liveReport(state, fleet.KindRedis, name, m).Redis
			return r != nil && r.Role == fleet.RoleMaster && r.InSync != nil && len(r.InSync.Members) > 0
		}) {
			return "the master of " + name + " to report its in-sync set"
		}
		if slices.ContainsFunc(goal.Servers, func(m fleet.Member) bool {
			r := liveReport(state, fleet.KindRedis, name, m).Redis
			return r != nil && r.InSync != nil && r.InSync.Starting
		}) {
			return "the proxies of " + name + " to start holding replies"
		}
	}
	return ""
}

// liveReport returns the report of a member's instance, or an empty one if its node is not reporting it.
func liveReport(state fleet.State, kind fleet.Kind, group string, m fleet.Member) *fleet.InstanceReport {
	r := state.Reports[m.Node]
	if rep := r.Report.Instance(fleet.NewInstanceID(kind, group, m.Addr.Port)); r.Alive && rep != nil {
		return rep
	}
	return &fleet.InstanceReport{}
}
