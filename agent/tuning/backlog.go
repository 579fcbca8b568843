package tuning

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/templates"
)

const (
	// silentAfter is when a connected replica counts as absent, as during its final save.
	silentAfter = 2 * time.Second
	// minGrowthLimit is the limit of the backlog's growth for a smaller dataset. Otherwise the dataset is the limit,
	// because a full sync would be cheaper.
	minGrowthLimit = 1 << 30
	// growthSteps divides the usual size into the steps by which it changes.
	growthSteps = 4
	// blockShare covers the headers of the backlog's blocks, which count against maxmemory too.
	blockShare = 128
)

// replica is a replica as its master last saw it keep up.
type replica struct {
	offset int64
	at     time.Time
}

// backlog returns a larger size while an absent replica could still continue from the backlog, and until it has caught up.
// A master cannot tell a reboot from a failure, so this applies to any absence.
//
// The backlog counts against maxmemory, and a burst of writes can fill it between two polls. So the limit rises by the
// same amount, which leaves the data exactly the room that it usually has.
func (s *State) backlog(g *fleet.InstanceGoal, in *redis.Info, host Host, now time.Time) (size, limit string) {
	keepsContent := !strings.HasPrefix(in.Version, "6.") // Redis 6.2 empties a backlog that it resizes
	if in.Role != fleet.RoleMaster || !keepsContent || !g.Config.Persistent() && !g.Config.Saves() {
		s.replicas = nil
		return "", ""
	}
	usual := templates.BacklogSize(g.Config)
	if !s.awaitsReplica(g, in, usual, now) {
		return "", ""
	}
	data := in.UsedMemory - in.Uncounted - in.Backlog
	headroom := host.FreeMemory() + in.Backlog - usual
	usualLimit := templates.MaxMemory(g.Config)
	if in.MaxMemory > 0 { // there is no headroom under a limit that was only set manually
		headroom = min(headroom, usualLimit-data-usual)
	}
	step := usual / growthSteps
	growth := min(headroom/2, max(data, minGrowthLimit)) / step * step
	if growth <= 0 {
		return "", ""
	}
	if in.MaxMemory > 0 {
		limit = strconv.FormatInt(usualLimit+growth+growth/blockShare, 10)
	}
	return strconv.FormatInt(usual+growth, 10), limit
}

// awaitsReplica updates the replicas, and reports whether one of them needs more than the usual backlog or soon may.
func (s *State) awaitsReplica(g *fleet.InstanceGoal, in *redis.Info, usual int64, now time.Time) bool {
	if s.replicas == nil {
		s.replicas = map[fleet.Addr]replica{}
	}
	for _, r := range in.Replicas {
		last := s.replicas[r.Addr]
		last.offset = max(last.offset, r.Offset) // 0 until its first acknowledgement
		catchingUp := in.BacklogSize > usual && in.Offset-last.offset > usual
		if r.Silence < silentAfter && !catchingUp {
			last.at = now
		}
		if s.replicas[r.Addr] = last; r.State != redis.Online {
			delete(s.replicas, r.Addr)
		}
	}
	maps.DeleteFunc(s.replicas, func(addr fleet.Addr, r replica) bool {
		member := slices.ContainsFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == addr })
		return !member || now.Sub(r.at) > maxDuration || in.BacklogSize > usual && r.offset+1 < in.BacklogStart
	})
	return slices.ContainsFunc(slices.Collect(maps.Values(s.replicas)), func(r replica) bool { return r.at.Before(now) })
}
