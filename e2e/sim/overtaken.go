package sim

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// overtakenWait is how long the operator waits before intervening.
const overtakenWait = 20 * time.Second

// repairOvertaken applies the manual fix for hazard S22, once per run. A sentinel whose failover was
// overtaken names a former master under the current epoch, so its peers never correct it. verify
// reports this, and a failover through a correct sentinel fixes it. Unless a partition or freeze
// explains the state, the overlap must have been observed, as when the new master is killed during
// the first failover. All checks still apply.
func (w *World) repairOvertaken(ctx context.Context) {
	if w.overtaken.Load() || w.now() < w.schedule.end()+overtakenWait {
		return
	}
	right, wrong := w.disagreeingSentinels(ctx)
	if len(wrong) == 0 || w.schedule.oneMaster() && !w.failovers.overtook(wrong) {
		return
	}
	w.overtaken.Store(true) // set first: unlike a switchover, this does not pause the old master's writes
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	replies, err := w.clients.sendCommands(ctx, right.String(), "SENTINEL FAILOVER main")
	w.trace("operator", "a failover was overtaken by another (S22); asks %s for the next: %v %v", right, replies, err)
	w.cover.rule("overtaken failover (S22)")
}

// disagreeingSentinels returns a sentinel that names the master, and those that name a replica or unreachable
// server under the same epoch. It returns none during a failover. Unreachable sentinels are
// skipped, because a wiped node does not start while its peers disagree.
func (w *World) disagreeingSentinels(ctx context.Context) (right fleet.Addr, wrong []fleet.Addr) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	via, password := redis.Network{Dialer: dialer{w}}, w.clients.secret()
	roles, views := map[fleet.Addr]fleet.Role{}, map[fleet.Addr]redis.View{}
	for _, n := range w.members() {
		at := fleet.Addr{Host: n.host, Port: 6379}
		server := via.Server(at, password)
		info, err := server.Observe(ctx)
		_ = server.Close()
		if err == nil {
			roles[at] = info.Role
		}
		at.Port = 26379
		sentinel := via.Sentinel(at, password)
		view, err := sentinel.Observe(ctx, "main", false)
		_ = sentinel.Close()
		switch {
		case err != nil:
		case strings.Contains(view.Report.MasterFlags, "failover"):
			return fleet.Addr{}, nil
		default:
			views[at] = view
		}
	}
	for _, n := range w.members() {
		at := fleet.Addr{Host: n.host, Port: 26379}
		if v, answers := views[at]; answers && roles[v.Report.Master] == fleet.RoleMaster {
			right = at
			break
		}
	}
	if right == (fleet.Addr{}) {
		return right, nil
	}
	for at, v := range views {
		if roles[v.Report.Master] != fleet.RoleMaster && v.Report.ConfigEpoch == views[right].Report.ConfigEpoch {
			wrong = append(wrong, at)
		}
	}
	return right, wrong
}

// failovers tracks which of main's sentinels were still leading a failover when another was
// elected. The zero value is ready and safe for concurrent use.
type failovers struct {
	mu        sync.Mutex
	leads     map[string]bool
	overtaken map[string]bool
}

// handleEvent processes one Sentinel log event.
func (f *failovers) handleEvent(sentinel, event string) {
	name, of, _ := strings.Cut(event, " ")
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case name == "sentinel": // restarted
		delete(f.leads, sentinel)
	case !strings.HasPrefix(of, "master main "):
	case name == "+elected-leader":
		if f.leads == nil {
			f.leads, f.overtaken = map[string]bool{}, map[string]bool{}
		}
		for other := range f.leads {
			f.overtaken[other] = other != sentinel || f.overtaken[other]
		}
		f.leads[sentinel] = true
	case name == "+failover-end", strings.HasPrefix(name, "-failover-abort"):
		delete(f.leads, sentinel)
	}
}

// overtook reports whether all the sentinels were overtaken.
func (f *failovers) overtook(sentinels []fleet.Addr) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !slices.ContainsFunc(sentinels, func(a fleet.Addr) bool { return !f.overtaken[a.String()] })
}
