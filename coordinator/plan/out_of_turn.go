package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// needsRolloutNow reports whether a replica gets a rollout's change before its turn. The rollout waits for a healthy
// group, so it would otherwise wait for the replica that it repairs. If the master already has an engine or module that
// the replica lacks, this happens even while the rollout is paused or halted.
func needsRolloutNow(state fleet.State, rec fleet.Group, node string, stands fleet.InstanceGoal) bool {
	s := rec.Settings
	master, writes := masterOf(state, rec, stands)
	lacksModule := s.Rolling.Modules && master != nil &&
		len(fleet.ModulesNotIn(master.Config.Modules(), stands.Config.Modules())) > 0
	masterRestarted := master != nil && master.Restart > stands.Restart && !Upgrades(*s, *master)
	report := state.Reports[node].Report
	installed, _ := report.Engine(stands.EngineSpec())
	otherImage := s.Upgrade == nil && installed != "" && installed != writes.Version // a container's engine
	lacksEngine := masterRestarted && (master.Upgrade > stands.Upgrade || otherImage)
	// In a synchronous group, an older engine that reads the data would still exit at each command that it lacks.
	cannotRejoin := lacksModule || lacksEngine && (stands.Synchronous > 0 || !reads(state, node, stands, writes))
	if isStopped(state, node, stands.ID) {
		return cannotRejoin
	}
	onMaster, onReplica := newModulesRunOn(state, rec, stands)
	noSuccessor := s.Rolling.Modules && onMaster && !onReplica
	op := state.Operations[s.Request]
	repairs := lacksEngine || s.Rolling.Modules || op.Paused == "" && !op.Halted
	due := func(node string, id fleet.InstanceID) bool {
		return state.Reports[node].Alive &&
			(noSuccessor || repairs && HasSkipped(state, node, id) || cannotRejoin && awaitsSync(state, node, id))
	}
	return due(node, stands.ID) && !peerGoesFirst(state, rec, node, stands, due)
}

// awaitsSync reports whether a replica has no link and is ineligible, as after a restart or during a full sync.
func awaitsSync(state fleet.State, node string, id fleet.InstanceID) bool {
	report := state.Reports[node].Report
	rep := report.Instance(id)
	return rep != nil && rep.Redis != nil && rep.Redis.Link == "down" && rep.Redis.ReplicaPriority == 0
}

// HasSkipped reports whether a replica has failed to run a write. Only a full sync repairs that, so it
// restarts in a rollout even if its directives stay the same.
func HasSkipped(state fleet.State, node string, id fleet.InstanceID) bool {
	report := state.Reports[node].Report
	rep := report.Instance(id)
	return rep != nil && rep.Redis != nil && rep.Redis.Skipped
}

// peerGoesFirst reports whether another server of the group or shard is restarting for the rollout, or is also due and
// comes first by node name. A restart sets the data aside, so they take turns (promise one-at-a-time).
func peerGoesFirst(
	state fleet.State, rec fleet.Group, node string, stands fleet.InstanceGoal, due func(string, fleet.InstanceID) bool,
) bool {
	s := rec.Settings
	return slices.ContainsFunc(stands.Servers, func(m fleet.Member) bool {
		switch goal, rep := liveServer(state, rec, m); {
		case m.Node == node || rep == nil || isMaster(state, m.Node, *goal):
			return false
		case goal.Settings >= s.Change || slices.Contains(s.Rolling.Given, m.Node):
			return rep.Redis == nil || rep.Redis.Settings < s.Change || rep.Redis.Link != "up"
		default:
			return m.Node < node && due(m.Node, goal.ID)
		}
	})
}
