package sim

import (
	"fmt"
	"strconv"
	"syscall"
	"time"
)

// EndInSync kills a replica, then interrupts the AOF rewrite after its full sync with another kill,
// or with a total power loss from which the master returns last.
const EndInSync Kind = "end-in-sync"

// inSyncFor is how long to wait for that rewrite to start.
const inSyncFor = 15 * time.Second

// slowSaves reports whether saves can take seconds, as in half of all runs.
func (s Schedule) slowSaves() bool { return seededRand(s.Seed).source("slow saves").IntN(2) == 0 }

// saveTime returns the extra duration of a background save.
func (w *World) saveTime(host string) time.Duration {
	if w.synchronous != nil && w.now() < synchronousBegin {
		return 0
	}
	if w.schedule.SaveTime > 0 || !w.schedule.slowSaves() {
		return w.schedule.SaveTime
	}
	return w.random.between(0, 6*time.Second, "save", host, fmt.Sprint(w.now()))
}

// addResync adds an EndInSync to some schedules with slow saves.
func (s *Schedule) addResync() {
	r := seededRand(s.Seed).source("resyncs")
	if !s.Persist || !s.slowSaves() || r.IntN(2) == 0 {
		return
	}
	s.Events = append(s.Events, Event{
		At: 6*time.Second + random(r, 6*time.Second), Kind: EndInSync, Target: "n" + strconv.Itoa(1+r.IntN(nodeCount)), For: 6*time.Second + random(r, 6*time.Second),
	})
}

// endInSync kills a server, and injects the second fault up to 5 s after its AOF rewrite starts.
func (w *World) endInSync(e Event) (happened bool) {
	n := w.nodeOf(e, nil)
	p := w.systemd[n.host].find("redis-main")
	if p == nil {
		return false
	}
	p.Signal(syscall.SIGKILL)
	w.waits.Go(func() {
		for until := w.now() + inSyncFor; w.now() < until && w.checker.ctx.Err() == nil; pause(w.checker.ctx, 50*time.Millisecond+23*time.Nanosecond) {
			if p := w.systemd[n.host].find("redis-main"); p == nil || !p.FirstAOF() {
				continue
			}
			pause(w.checker.ctx, w.random.between(0, 5*time.Second, "end in sync", e.String()))
			if w.random.source("ends in sync", e.String()).IntN(4) == 0 {
				w.execute(Event{Kind: KillRedis, Target: e.Target}, nil)
				return
			}
			// Power off all nodes. The master returns last.
			w.execute(Event{Kind: PowerOff, Target: "master", For: e.For}, nil)
			for _, n := range w.nodes {
				if !w.isOff(n.host) {
					w.execute(Event{Kind: PowerOff, Target: n.name, For: time.Second}, nil)
				}
			}
			return
		}
	})
	return true
}
