package observe

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// streamSearchInterval is the pause between two searches of a server's streams, except during a rollout.
const streamSearchInterval = 10 * time.Second

// seenBugs names the known bugs whose commands an instance has run in one group.
type seenBugs struct {
	groupID string
	names   []string
}

// streamSearch is the search of one process for a stream with idempotent entries, which no statistic shows.
type streamSearch struct {
	// server logs in as a user that may read all keys. It is nil between searches.
	server *redis.Server
	at     redis.ScanPosition
	// adds is the count of XADD when the last search began, and ended when it ended.
	adds  int64
	ended time.Time
}

// watchEngineBugs returns the known bugs whose commands the server has run.
func (o *Observer) watchEngineBugs(ctx context.Context, g fleet.InstanceGoal, state *instanceState,
	info *redis.Info) []string {
	seen := &state.bugs
	if seen.groupID != g.GroupID {
		*seen = seenBugs{groupID: g.GroupID}
	}
	for _, b := range fleet.EngineBugs() {
		if info.Loading || !b.Affects(engineOf(info)) || slices.Contains(seen.names, b.Name) {
			continue
		}
		ran := slices.ContainsFunc(b.Counted, func(command string) bool { return info.Calls(command) > 0 })
		switch master := info.Role == fleet.RoleMaster; b.Name {
		case fleet.BugReusedID: // a replica of a cluster would redirect the search
			ran = ran && master && o.searchStreams(ctx, g, state, info.Calls("xadd"))
		case fleet.BugSortStore: // a master also counts SORT without STORE, which a replica never runs
			ran = ran && !master
		}
		if ran {
			seen.names = append(slices.Clip(seen.names), b.Name)
		}
	}
	return seen.names
}

// searchStreams examines a few more keys, and reports whether it found a stream with idempotent entries. A new search
// begins only after further calls of XADD.
func (o *Observer) searchStreams(ctx context.Context, g fleet.InstanceGoal, state *instanceState, adds int64) bool {
	s := &state.streams
	if s.server == nil {
		if adds == s.adds || !g.Measure && o.Now().Sub(s.ended) < streamSearchInterval {
			return false
		}
		via := state.via
		via.As = ""
		s.server, s.adds = via.Server(g.Addr, state.password.Reveal()), adds
	}
	found, next, err := s.server.FindIdempotentStream(ctx, s.at)
	if err != nil {
		s.close()
	} else {
		s.at = next
		if next == (redis.ScanPosition{}) {
			_ = s.server.Close()
			s.server = nil
		}
	}
	s.ended = o.Now()
	if found {
		s.close()
	}
	return found
}

// close interrupts a search. The next one continues from its position.
func (s *streamSearch) close() {
	if s.server != nil {
		_ = s.server.Close()
		s.server, s.adds = nil, 0
	}
}
