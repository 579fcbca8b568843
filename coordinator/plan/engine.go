package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withEngine gives an instance its engine, after its settings. It keeps the one that its goal has until its turn in an
// upgrade, unless that cannot read its master's data; what is to be fetched it hears of at once.
func withEngine(inst *fleet.InstanceGoal, w fleet.World, g fleet.GroupSpec, rec fleet.Group, node string) {
	inst.EngineVersion, inst.Fetch = g.EngineVersion, g.EngineSpec().Fetches()
	stands := w.InstanceGoal(node, rec.Name, inst.Kind)
	if inst.Kind == fleet.KindRedis {
		stands = standsFor(w, rec, node, inst.ID)
	}
	isNew := stands == nil || stands.ID != inst.ID
	master, writes := masterOf(w, rec, *inst)
	// A new server shares the turn of the others on its node. The servers of a new shard cannot: they need one engine.
	if stands != nil && stands.GroupID == rec.ID && stands.Engine != "" && (!isNew || master != nil) {
		withEngineOfTurn(inst, *stands, rec.Settings, node)
	}
	if inst.Kind != fleet.KindRedis || master == nil || reads(w, node, *inst, writes) {
		return
	}
	if isNew || master.Upgrade > inst.Upgrade && isStopped(w, node, inst.ID) {
		inst.Engine, inst.EngineVersion = master.Engine, master.EngineVersion
		inst.Upgrade, inst.Restart = master.Upgrade, max(inst.Restart, master.Upgrade)
	}
}

// withEngineOfTurn gives an instance the engine of its present goal, or that of the upgrade when its turn has come.
func withEngineOfTurn(inst *fleet.InstanceGoal, stands fleet.InstanceGoal, s *fleet.Settings, node string) {
	inst.Engine, inst.EngineVersion, inst.Upgrade = stands.Engine, stands.EngineVersion, stands.Upgrade
	inst.Restart = max(inst.Restart, stands.Restart)
	if s == nil || !Upgrades(*s, stands) {
		return
	}
	if inst.Settings == s.Change || inst.Kind == fleet.KindSentinel && slices.Contains(s.Upgrade.Sentinels, node) {
		inst.Engine, inst.EngineVersion = s.Upgrade.Engine.Name, s.Upgrade.Engine.Version
		inst.Upgrade, inst.Restart = s.Change, s.Change
	}
}

// masterOf returns the goal and the running engine of the master of an instance's group or shard, or nil if none is
// reported. During a failover two can be reported, and the one that was upgraded last counts.
func masterOf(w fleet.World, rec fleet.Group, inst fleet.InstanceGoal) (master *fleet.InstanceGoal, writes fleet.EngineReport) {
	for _, m := range inst.Servers {
		goal := standingInstance(w, m.Node, fleet.InstanceGoal{ID: fleet.NewInstanceID(fleet.KindRedis, rec.Name, m.Addr.Port), GroupID: rec.ID})
		if goal != nil && isMaster(w, m.Node, *goal) && (master == nil || goal.Upgrade > master.Upgrade) {
			report := w.Reports[m.Node].Report
			master, writes = goal, report.Runs(*goal)
		}
	}
	return master, writes
}

// reads reports whether the engine in a goal can load what another one writes. It is true if its version is unknown.
func reads(w fleet.World, node string, inst fleet.InstanceGoal, writes fleet.EngineReport) bool {
	report := w.Reports[node].Report
	version, _ := report.Engine(inst.EngineSpec())
	return version == "" || fleet.EngineReport{Name: inst.Engine, Version: version}.Reads(writes)
}

// isStopped reports whether a running agent says that the server does not answer.
func isStopped(w fleet.World, node string, id fleet.InstanceID) bool {
	r := w.Reports[node]
	rep := r.Report.Instance(id)
	return r.Alive && rep != nil && rep.Redis == nil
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
