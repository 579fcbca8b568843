package sim

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// lostNodeReplaced counts the failovers that a deputy requested.
const lostNodeReplaced = "a deputy replaced the master of a lost node"

// addNodeLoss sets lost_after in half of the schedules with Evidence, and makes the master's node go silent in most
// of those. It uses its own random stream.
func (s *Schedule) addNodeLoss() {
	r := seededRand(s.Seed).source("loss")
	if !s.Evidence || r.IntN(2) == 0 {
		return
	}
	s.LostAfter = 600 * time.Millisecond
	kinds := []Kind{PowerOff, Isolate, Isolate, FreezeHost}
	for range r.IntN(3) {
		lasts := []time.Duration{time.Second, 10 * time.Second}[r.IntN(2)] // the short ones end around the request
		s.Events = append(s.Events, Event{At: 7*time.Second + random(r, 14*time.Second), Kind: kinds[r.IntN(len(kinds))],
			Target: "master", For: 400*time.Millisecond + random(r, lasts)})
	}
}

// successors tracks what checkLostMaster needs to know, by host. The zero value is ready and safe for concurrent use.
type successors struct {
	// asked is when the agent last requested a failover, and disturbed when its last kill or freeze ended.
	asked, disturbed sync.Map
}

func within(times *sync.Map, host string, now, d time.Duration) bool {
	at, ok := times.Load(host)
	return ok && now-at.(time.Duration) < d
}

// checkLostMaster checks that a master accepts no writes when its replica is promoted at a deputy's request. That
// depends on the master's agent, which must be running and able to reach its server without delay.
func (w *World) checkLostMaster(sentinel, event string) {
	words := strings.Fields(event)
	if w.schedule.LostAfter == 0 || w.synchronous != nil ||
		!strings.HasPrefix(event, "+failover-state-wait-promotion ") || !strings.Contains(event, " @ main ") {
		return
	}
	host, _, _ := strings.Cut(sentinel, ":")
	old := words[len(words)-2]
	if old == host || !within(&w.successors.asked, host, w.now(), time.Second) {
		return
	}
	w.cover.rule(lostNodeReplaced)
	if w.slow.Load() > 0 || within(&w.successors.disturbed, old, w.now(), 3*time.Second) {
		return
	}
	w.waits.Go(func() { // the model is locked during its events
		writable := w.takesWrites()
		if slices.ContainsFunc(w.nodes, func(n *node) bool { return n.host == old && slices.Contains(writable, n.name) }) {
			w.fail("two-masters", "%s still takes writes when the deputy on %s replaces it", old, host)
		}
	})
}
