package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// longestStall is too short for a stopped master to count as hung.
const longestStall = 5 * time.Second

// addLargeDataset makes loads, final saves and forks slow in some schedules.
func (s *Schedule) addLargeDataset() {
	if r := seededRand(s.Seed).source("large dataset"); r.IntN(5) == 0 {
		s.LoadTime = time.Millisecond + random(r, 1500*time.Millisecond)
		s.ForkTime = time.Millisecond + random(r, 300*time.Millisecond)
	}
}

// withData returns a function that gives about d for a server with data, and 0 for an empty one.
func (w *World) withData(d time.Duration) func(fleet.Addr, int) time.Duration {
	return func(server fleet.Addr, keys int) time.Duration {
		if d == 0 || keys == 0 {
			return 0
		}
		return w.random.between(d, d+time.Millisecond, "dataset", server.String(), fmt.Sprint(w.now()))
	}
}

// stalls returns the events that pause a server or make it fork.
func stalls() []Kind { return []Kind{FreezeRedis, RewriteAOF, Overflow} }

// addStalls silences the master of a synchronous group for longer than an unreachable one would last.
func (s *Schedule) addStalls(r *rand.Rand) {
	s.LostAfter, s.ForkTime = 0, 1200*time.Millisecond+random(r, time.Second)
	for range 1 + r.IntN(2) {
		lasts := time.Second + random(r, longestStall-time.Second)
		s.add(synchronousBegin+random(r, 2*time.Second), oneOf(r, stalls()...), "master", lasts)
	}
}

// onlyStalls reports whether nothing in the schedule justifies a failover in a synchronous group.
func (s Schedule) onlyStalls() bool {
	return s.LostAfter == 0 && !slices.ContainsFunc(s.Events, func(e Event) bool {
		brief := slices.Contains(stalls(), e.Kind) && e.For <= longestStall
		working := e.Kind == BlockRedis && e.For <= longestBlock
		return e.Kind != Apply && !brief && !working
	})
}
