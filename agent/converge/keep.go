package converge

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// keep gives the small steps on an instance that runs.
func keep(g *fleet.InstanceGoal, in Instance, f Facts) []Step {
	if g.Assigned != fleet.Running {
		return nil
	}
	if g.Kind == fleet.KindSentinel {
		if steps := tls(g, in); len(steps) > 0 {
			return steps
		}
		if steps := endWaiting(g, in.Sentinel); len(steps) > 0 {
			return steps
		}
		return append(introduce(g, in), changes(g, in)...)
	}
	if steps := endSyncLoop(g, in, f.Now); len(steps) > 0 {
		return steps
	}
	r := in.Redis
	var steps []Step
	add := func(k Kind, reason string) {
		steps = append(steps, Step{Kind: k, Instance: g.ID, Reason: reason})
	}
	if r.RewriteDue {
		add(TryRewrite, "Sentinel relies on CONFIG REWRITE and discards its reply (S15)")
	}
	switch wants := g.Config.Persistent(); {
	case wants && !r.AOF && (in.Memory.LoadedRDB || in.Disk.PassedOver) && (r.Role == fleet.RoleMaster || r.LinkUp): // a sync turns it on by itself
		add(EnableAOF, "it was off for a start from the snapshot, or to be begun anew")
	case !wants && in.Memory.LoadedAOF:
		add(DisableAOF, "its data is loaded, and the spec wants no append-only file")
	}
	if r.AOFIsGone {
		add(RenewAOF, "its append-only files are gone from its folder")
	}
	if r.SharedBase {
		add(RewriteAOF, "it began with the snapshot, and a copy over dump.rdb would change both")
	}
	switch {
	case r.BranchedOff:
		add(LowerPriority, "it waits for a full sync out of another history, and Sentinel would go by its offset (S19)")
	case g.Drained && r.Priority != 0:
		add(LowerPriority, "its node is drained")
	case g.Drained, !in.Memory.RaisePriority:
	case r.Role == fleet.RoleMaster:
		add(RaisePriority, "it is the master now, and has nothing to catch up with")
	case r.LinkUp && r.CaughtUp && !replaced(g, f):
		add(RaisePriority, "the replica has caught up")
	}
	// The settings come last: while its file cannot be written that fails, and what follows it waits.
	return slices.Concat(steps, prefer(g, in), probe(g, r), endStranded(g, r), tend(g, in), tls(g, in), settings(g, in))
}

// settings brings the goal's directives to a server that runs. A goal can come late, so whom a rollout
// may end is decided here too: never a master, nor a replica that may be needed in the place of one
// that is gone (promise one-at-a-time).
func settings(g *fleet.InstanceGoal, in Instance) []Step {
	if g.Restart > in.Memory.Restarted {
		if in.Redis.Role == fleet.RoleMaster || !in.Redis.LinkUp && !in.Memory.RaisePriority && !in.Redis.CutOff {
			return nil
		}
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "its turn in a rollout has come"}}
	}
	if g.Settings > in.Memory.Settings {
		return []Step{{Kind: SetConfig, Instance: g.ID, Reason: "an operator changed the group's settings"}}
	}
	return nil
}

// replaced: the sentinel of this node has not seen yet that the group's master is back. It asks a master that
// was down once a second, and would promote a replica that is raised meanwhile beside it.
func replaced(g *fleet.InstanceGoal, f Facts) bool {
	return slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool {
		s := f.Instances[fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)].Sentinel
		return s != nil && s.Replaces
	})
}

func probe(g *fleet.InstanceGoal, r *Redis) []Step {
	step := func(k Kind, reason string) []Step { return []Step{{Kind: k, Instance: g.ID, Reason: reason}} }
	switch {
	case g.Seed == nil && r.Role == fleet.RoleMaster && r.ProbeSeen != "" && !r.RefusesWrites:
		return step(ClearProbe, "the group serves")
	case g.Seed == nil:
		return nil
	case r.Role == fleet.RoleMaster && r.RefusesWrites:
		return nil // until a replica is there, see fleet.Bounded
	case r.Role == fleet.RoleMaster && r.ProbeSeen != g.Seed.Probe:
		return step(WriteProbe, "the group forms")
	case r.Role == fleet.RoleReplica && r.LinkUp && !r.WriteTried:
		return step(TryWrite, "the group forms")
	}
	return nil
}

// introduce tells a sentinel of the peers that listen: that of a forming group, so
// that it need not wait for their hello, and so that it never meets a refused
// connection, which it would try again only after a second (hazard S1); and one that
// is alone. Sentinels meet through their master: one that began to watch a master
// which then ended for good would watch that one for ever, and no peer would know of
// it. From a peer it learns the master that replaced it, by the higher epoch.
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
			steps = append(steps, Step{Kind: Introduce, Instance: g.ID, Peer: m, Master: master, Reason: m.Node + " listens"})
		}
	}
	return steps
}

// Strangers: there are sentinels of the group that a running one is to be introduced
// to as soon as they listen. In a group that serves that is one which speaks to no
// other sentinel at all; whoever speaks to one hears of the rest.
func Strangers(g *fleet.InstanceGoal, s *Sentinel) bool {
	if g.Seed == nil && slices.Contains(slices.Collect(maps.Values(s.Reached)), true) {
		return false
	}
	return slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr != g.Addr && !s.Peers[m.ID] })
}
