package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withEngine gives an instance its engine, after its settings. It keeps the one that its goal has until its turn in an
// upgrade; what is to be fetched it hears of at once.
func withEngine(inst *fleet.InstanceGoal, w fleet.World, g fleet.GroupSpec, rec fleet.Group, node string) {
	inst.EngineVersion, inst.Fetch = g.EngineVersion, g.EngineSpec().Fetches()
	stands, s := w.InstanceGoal(node, rec.Name, inst.Kind), rec.Settings
	if stands == nil || stands.GroupID != rec.ID || stands.Engine == "" {
		return
	}
	inst.Engine, inst.EngineVersion, inst.Upgrade = stands.Engine, stands.EngineVersion, stands.Upgrade
	inst.Restart = max(inst.Restart, stands.Restart)
	if s == nil || !Upgrades(*s, *stands) {
		return
	}
	if inst.Settings == s.Change || inst.Kind == fleet.KindSentinel && slices.Contains(s.Upgrade.Sentinels, node) {
		inst.Engine, inst.EngineVersion = s.Upgrade.Engine.Name, s.Upgrade.Engine.Version
		inst.Upgrade, inst.Restart = s.Change, s.Change
	}
}

// Upgrades: the instance that has this goal is to get another engine.
func Upgrades(s fleet.Settings, stands fleet.InstanceGoal) bool {
	return s.Upgrade != nil && s.Upgrade.Engine.String() != stands.EngineSpec().String()
}

// engineOf is the engine that a group's record names. Else it is that of a goal, or the one from before its upgrade where
// that has not come to each server: as with proven.
func engineOf(w fleet.World, rec fleet.Group, inst fleet.InstanceGoal) fleet.EngineSpec {
	if rec.Settings != nil && rec.Settings.Upgrade != nil {
		return rec.Settings.Upgrade.Engine
	}
	for _, node := range nodes(w.Goals) {
		if other := Server(w, rec, node); other != nil && other.Settings < inst.Upgrade {
			return other.EngineSpec()
		}
	}
	return inst.EngineSpec()
}
