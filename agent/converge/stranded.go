package converge

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

// Replicates reports whether the instance is a replica in a Sentinel group, the
// precondition for checking Stranded.
func Replicates(g *fleet.InstanceGoal, r *Redis) bool {
	return g.Assigned == fleet.Running && g.Monitor != nil && roles.OwnerOf(g, false).Allows(roles.Realignment) &&
		r.Role == fleet.RoleReplica && !r.Loading
}

// Stranded reports whether a replica has the wrong master and no sentinel will correct it (hazard
// S1). Sentinels discover replicas only through the master, so they miss a replica whose master was
// replaced before they polled it. If that master returns as a replica, the chained replica syncs
// but stays unknown.
//
// A majority must name another responding master, and no responding sentinel may list the replica,
// be failing over or be in TILT. To protect a sole copy, the master must have data or the replica
// none (promise data-wins), and the replica's disk must be writable (hazard D2).
func Stranded(g *fleet.InstanceGoal, in Instance) bool {
	named, votes, _ := fleet.MostNamed(in.Sentinels, fence.SentinelView.Vote)
	if votes < fleet.Majority(len(in.Sentinels)) || slices.ContainsFunc(in.Sentinels, func(v fence.SentinelView) bool {
		return v.Answered && (v.Tilt || fence.FailsOver(v) || slices.Contains(v.Replicas, g.Addr))
	}) {
		return false
	}
	return !in.Redis.DiskError && slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool {
		serves := s.Answered && s.Role == fleet.RoleMaster && !s.Loading
		wipesNothing := s.Keys > 0 || !in.Memory.HadData
		return serves && wipesNothing && s.Addr == named && s.Addr != in.Redis.Master
	})
}

// endStranded plans stopping a stranded replica. The fence then restarts it under the current
// master, where the sentinels discover it. REPLICAOF is avoided so that roles are written in one
// place (promise sentinel-owns-master).
func endStranded(g *fleet.InstanceGoal, r *Redis) []Step {
	if !r.Stranded {
		return nil
	}
	return []Step{{Kind: EndStranded, Instance: g.ID, Reason: "it replicates from " + r.Master.String() +
		", which is not the master, and no sentinel knows about it: it restarts under the master that the sentinels report"}}
}

// endWaiting plans restarting a sentinel whose promoted server went down during the failover. It
// would wait forever and withhold its vote from the next failover (hazard S22). Its file already
// names that server, so it agrees with its peers after the restart.
func endWaiting(g *fleet.InstanceGoal, s *Sentinel) []Step {
	if s.WaitsFor == (fleet.Addr{}) {
		return nil
	}
	return []Step{{Kind: EndStranded, Instance: g.ID, Reason: "it promoted " + s.WaitsFor.String() +
		", which is down, and is waiting for it instead of voting for another master, so it needs a restart"}}
}
