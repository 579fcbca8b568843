package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// needsModulesNow reports whether a server gets a rollout's modules before its turn, because it cannot follow its master
// without them. That happens once a server with a new module has become master, even if the rollout is paused.
func needsModulesNow(w fleet.State, rec fleet.Group, node string, stands fleet.InstanceGoal) bool {
	if !rec.Settings.Rolling.Modules {
		return false
	}
	report := w.Reports[node].Report
	if rep := report.Instance(stands.ID); rep != nil && rep.Redis != nil {
		return rep.Redis.Skipped && !peerGoesFirst(w, rec, node, stands)
	}
	master, _ := masterOf(w, rec, stands)
	return master != nil && isStopped(w, node, stands.ID) &&
		len(fleet.ModulesNotIn(master.Config.Modules(), stands.Config.Modules())) > 0
}

// peerGoesFirst reports whether another server of the group or shard is restarting for the rollout, or has also skipped
// a write and comes first by node name. A restart sets the data aside, so they take turns (promise one-at-a-time).
func peerGoesFirst(w fleet.State, rec fleet.Group, node string, stands fleet.InstanceGoal) bool {
	s := rec.Settings
	return slices.ContainsFunc(stands.Servers, func(m fleet.Member) bool {
		id, r := fleet.NewInstanceID(fleet.KindRedis, rec.Name, m.Addr.Port), w.Reports[m.Node]
		goal, rep := currentInstance(w, m.Node, fleet.InstanceGoal{ID: id, GroupID: rec.ID}), r.Report.Instance(id)
		switch {
		case m.Node == node || goal == nil || rep == nil || !r.Alive || isMaster(w, m.Node, *goal):
			return false
		case goal.Settings >= s.Change || slices.Contains(s.Rolling.Given, m.Node):
			return rep.Redis == nil || rep.Redis.Settings < s.Change || rep.Redis.Link != "up"
		}
		return m.Node < node && rep.Redis != nil && rep.Redis.Skipped
	})
}
