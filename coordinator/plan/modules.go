package plan

import "github.com/redfleet/redfleet/internal/fleet"

// needsModulesNow reports whether a server gets a rollout's modules before its turn, because it cannot follow its master
// without them. That happens once a server with a new module has become master, even if the rollout is paused.
func needsModulesNow(w fleet.State, rec fleet.Group, node string, stands fleet.InstanceGoal) bool {
	if !rec.Settings.Rolling.Modules {
		return false
	}
	report := w.Reports[node].Report
	if rep := report.Instance(stands.ID); rep != nil && rep.Redis != nil {
		return rep.Redis.Skipped
	}
	master, _ := masterOf(w, rec, stands)
	return master != nil && isStopped(w, node, stands.ID) &&
		len(fleet.ModulesNotIn(master.Config.Modules(), stands.Config.Modules())) > 0
}
