package converge

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// planMaintenance plans the maintenance steps for a running instance.
func planMaintenance(g *fleet.InstanceGoal, in Instance, f Facts) []Step {
	if g.Assigned != fleet.Running {
		return nil
	}
	if g.Kind == fleet.KindSentinel {
		if steps := planTLS(g, in); len(steps) > 0 {
			return steps
		}
		if steps := endWaiting(g, in.Sentinel); len(steps) > 0 {
			return steps
		}
		return slices.Concat(planPassive(g, in), introduce(g, in), planSentinelChanges(g, in))
	}
	if steps := endSyncLoop(g, in, f.Now); len(steps) > 0 {
		return steps
	}
	r := in.Redis
	if steps := planResync(g, r); len(steps) > 0 {
		return steps
	}
	var steps []Step
	add := func(k Kind, reason string) {
		steps = append(steps, Step{Kind: k, Instance: g.ID, Reason: reason})
	}
	if r.RewriteDue {
		add(TryRewrite, "Sentinel relies on CONFIG REWRITE and discards its reply")
	}
	// Otherwise a full sync may follow, which would discard the new AOF.
	keepsData := r.Role == fleet.RoleMaster || r.LinkUp || in.Memory.Resumed || g.Synchronous > 0 && in.Memory.LoadedRDB
	fromSnapshot := in.Memory.LoadedRDB || in.Disk.PassedOver
	switch wants := g.Config.Persistent(); {
	case wants && !r.AOF && fromSnapshot && keepsData:
		add(EnableAOF, "AOF was disabled to start from the snapshot, or to recreate its files")
	case !wants && in.Memory.LoadedAOF:
		add(DisableAOF, "its data is loaded, and the spec disables the append-only file")
	}
	if r.AOFIsGone {
		add(RenewAOF, "its append-only files are missing from its directory")
	} else if r.AOFErrorIsStale {
		add(RenewAOF, "its disk works again, but the server still reports an AOF write error")
	}
	if r.SharedBase {
		add(RewriteAOF, "the AOF base is linked to the snapshot, so overwriting dump.rdb would change both")
	}
	// Settings come last: they fail while redis.conf is unwritable, which would block later steps.
	return slices.Concat(steps, planEligibility(g, in, f), prefer(g, in), planProbe(g, r), endStranded(g, r), planClusterRepair(g, in),
		planTLS(g, in), planSettings(g, in))
}

// planSettings plans applying the goal's directives to a running server. Goals can arrive late, so it
// rechecks that a rollout restarts neither a master nor a replica that may be needed for a failover
// (promise one-at-a-time).
func planSettings(g *fleet.InstanceGoal, in Instance) []Step {
	if g.Restart > in.Memory.Restarted {
		if in.Redis.Role == fleet.RoleMaster || !in.Redis.LinkUp && !in.Memory.RaisePriority && !in.Redis.CutOff {
			return nil
		}
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "it is next in a rolling restart"}}
	}
	if ResyncRequested(g, in.Memory) && in.Redis.Role == fleet.RoleReplica && in.Redis.LinkUp {
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "an operator requested a full sync"}}
	}
	if g.Settings > in.Memory.Settings {
		return []Step{{Kind: SetConfig, Instance: g.ID, Drift: in.Drift.Settings, Reason: "an operator changed the group's settings"}}
	}
	return nil
}

// ResyncRequested reports whether the server has yet to start for the full sync that its goal requests.
func ResyncRequested(g *fleet.InstanceGoal, m Memory) bool {
	return g.Resync != "" && g.Resync != m.Resync.Request
}

func planProbe(g *fleet.InstanceGoal, r *Redis) []Step {
	step := func(k Kind, reason string) []Step { return []Step{{Kind: k, Instance: g.ID, Reason: reason}} }
	switch {
	case g.Seed == nil && r.Role == fleet.RoleMaster && r.ProbeSeen != "" && !r.RefusesWrites:
		return step(ClearProbe, "the group is serving")
	case g.Seed == nil:
		return nil
	case r.Role == fleet.RoleMaster && r.RefusesWrites:
		return nil // wait for a replica; see fleet.Bounded
	case r.Role == fleet.RoleMaster && r.ProbeSeen != g.Seed.Probe:
		return step(WriteProbe, "the group is forming")
	case r.Role == fleet.RoleReplica && r.LinkUp && !r.WriteTried:
		return step(TryWrite, "the group is forming")
	}
	return nil
}

// introduce plans introducing listening peers to a sentinel. During bootstrap, this avoids waiting
// for their hellos, and the one-second retry of a refused connection (hazard S1).
//
// It also reconnects an isolated sentinel. Sentinels discover each other through the master, so a
// sentinel whose master died first would stay isolated forever. A peer's higher epoch leads it to
// the new master.
func introduce(g *fleet.InstanceGoal, in Instance) []Step {
	master := in.Sentinel.Master
	if g.Seed != nil {
		master = g.Seed.Master
	}
	if !Strangers(g, in.Sentinel) || master == (fleet.Addr{}) {
		return nil
	}
	var steps []Step
	for _, m := range g.Sentinels {
		if m.Addr != g.Addr && !in.Sentinel.Peers[m.ID] && in.Listening[m.Addr] {
			steps = append(steps, Step{Kind: Introduce, Instance: g.ID, Peer: m, Master: master, Reason: m.Node + " is listening"})
		}
	}
	return steps
}

// Strangers reports whether a sentinel needs introducing to peers. In a serving group, this is true
// only if it reaches no peer, since one is enough to discover the rest.
func Strangers(g *fleet.InstanceGoal, s *Sentinel) bool {
	if g.Seed == nil && slices.Contains(slices.Collect(maps.Values(s.Reached)), true) {
		return false
	}
	return slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr != g.Addr && !s.Peers[m.ID] })
}
