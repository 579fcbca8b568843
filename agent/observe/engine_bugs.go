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

// watchEngineBugs returns the known bugs whose commands the server has run. It queries only an engine that has one.
func (o *Observer) watchEngineBugs(ctx context.Context, g fleet.InstanceGoal, state *instanceState,
	info *redis.Info) []string {
	seen := &state.bugs
	if seen.groupID != g.GroupID {
		*seen = seenBugs{groupID: g.GroupID}
	}
	unseen := slices.DeleteFunc(fleet.EngineBugs(), func(b fleet.EngineBug) bool {
		return !b.Affects(engineOf(info)) || slices.Contains(seen.names, b.Name)
	})
	if len(unseen) == 0 || info.Loading {
		return seen.names
	}
	calls, _ := state.server.Calls(ctx) // the next poll asks again
	for _, b := range unseen {
		ran := calls[b.Counted] > 0
		if ran && b.Name == fleet.BugReusedID { // a replica of a cluster would redirect the search
			ran = info.Role == fleet.RoleMaster && o.searchStreams(ctx, g, state, calls[b.Counted])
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
	} else if s.at = next; next == (redis.ScanPosition{}) {
		_ = s.server.Close()
		s.server = nil
	}
	if s.ended = o.Now(); found {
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
