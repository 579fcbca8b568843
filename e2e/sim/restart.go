package sim

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// RestartRedis is `systemctl restart` on a server. Unlike StopRedis, it runs the stop hook.
const RestartRedis Kind = "restart-redis"

// addRestarts adds a planned restart to some schedules with an AOF.
func (s *Schedule) addRestarts() {
	if r := seededRand(s.Seed).source("restarts"); s.Persist && r.IntN(6) == 0 {
		s.addInterruptedRestart(r, 8*time.Second+random(r, 8*time.Second), "n"+strconv.Itoa(1+r.IntN(nodeCount)))
	}
}

// addInterruptedRestart restarts a server or its node. A fault follows during the final save, the load or the rewrite of
// the AOF, or soon after them.
func (s *Schedule) addInterruptedRestart(r *rand.Rand, at time.Duration, target string) {
	s.add(at, oneOf(r, RestartRedis, RestartRedis, ShutDown), target, 100*time.Millisecond)
	at += random(r, 2*time.Second+2*s.LoadTime+s.ForkTime+s.SaveTime)
	kind := oneOf(r, PowerOff, PowerOff, PowerOffAll, PowerOffAll, KillRedis, RestartRedis)
	s.add(at, kind, oneOf(r, target, target, "master"), 200*time.Millisecond+random(r, time.Second))
}

// restartUnit stops a server, which systemd or the agent then starts again.
func (w *World) restartUnit(n *node, id fleet.InstanceID) (undo func(), happened bool) {
	s := w.systemd[n.host]
	p := s.find(string(id))
	if p == nil || w.frozen(n.host) != nil {
		return nil, false
	}
	w.waits.Go(func() {
		s.stopServer(id, p)
		pause(s.ctx, 5*time.Millisecond+37*time.Nanosecond)
		s.startNow()
	})
	return nil, true
}

// whyAOFOff names a server that has started from a snapshot and still runs without the AOF that the spec requires.
func (w *World) whyAOFOff() string {
	if !w.schedule.Persist || w.schedule.adopts() {
		return ""
	}
	for _, n := range w.nodes {
		for _, id := range w.serversOn(n) {
			if p := w.systemd[n.host].find(string(id)); p != nil && p.Setting("appendonly") != "yes" {
				return copyName(n, id) + " runs without an AOF"
			}
		}
	}
	return ""
}
