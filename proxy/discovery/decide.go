package discovery

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// firstAnswersIn is how long the first route waits for all servers. A partial route would close
// links inherited in a handover.
const firstAnswersIn = 100 * time.Millisecond

// decide updates the relay's route from the latest poll results.
func (w *Watcher) decide(ctx context.Context) {
	f, views := w.facts()
	if f.Now.Sub(w.began) < firstAnswersIn && slices.ContainsFunc(f.Servers, func(s routing.Server) bool { return s.Asked.IsZero() }) {
		w.hurry(f.Now)
		return
	}
	var memory routing.Memory
	var locked bool
	before := w.route
	if w.cluster() {
		var m routing.Map
		memory, m = routing.Cluster(w.memory, f, views)
		w.mapOut(m, views)
		locked = m.Locked
	} else {
		var v routing.Verdict
		if memory, v = routing.Next(w.memory, f); v.Soon {
			w.hurry(f.Now)
		}
		w.route.Shards, w.route.Why, locked = []relay.Shard{{Master: v.Master, Replicas: v.Replicas}}, v.Why, v.Locked
		w.route.Until = cmp.Or(v.Until, before.Until, f.Now)
	}
	w.mu.Lock()
	w.memory = memory
	w.mu.Unlock()
	passwords, _ := w.keys.all()
	w.route.Lineage, w.route.Locked = memory.Lineage, locked && w.triedAll(passwords)
	w.route.RunIDs, w.route.Replaced = map[fleet.Addr]string{}, map[fleet.Addr]time.Time{}
	for _, e := range w.eyes {
		if e.key.question == whatAreYou {
			w.route.RunIDs[e.key.addr], w.route.Replaced[e.key.addr] = e.seen.runID, e.seen.replaced
		}
	}
	witness := w.witness()
	if w.route.Login = witness.Addr; witness.Error == "" {
		w.password = cmp.Or(witness.password, w.password)
		if w.route.Password, w.route.Own = w.password, ""; fleet.ForProxy.Gave(w.password) {
			w.route.Password, w.route.Own = "", w.password
		}
		w.followRotation(witness)
		w.learnCommands(ctx, witness)
	}
	if w.cluster() {
		w.route.Gate = relay.Open
		w.attendCluster(ctx, f, views)
	} else {
		w.attend(ctx, w.route.Shards[0].Master)
	}
	w.relay.Follow(w.route)
	if w.route.Locked && witness.Locked {
		w.keys.fallBack(witness.refused)
	}
	w.report(len(passwords) == 0 && witness.Locked)
}

func (w *Watcher) facts() (f routing.Facts, views []routing.View) {
	f.Now, f.Last = time.Now(), w.last
	for _, e := range w.eyes {
		switch s := e.seen; e.key.question {
		case whoIsMaster:
			f.Sentinels = append(f.Sentinels, routing.Sentinel{Answer: s.Answer, Master: fleet.Unalias(w.group.Servers, s.named)})
		case whatAreYou:
			s.Follows = fleet.Unalias(w.group.Servers, s.Follows)
			f.Servers = append(f.Servers, s.Server)
		case whatIsYourCluster:
			views = append(views, s.view)
		}
	}
	return f, views
}

// triedAll reports whether the proxy has passwords and every rejected login used them.
func (w *Watcher) triedAll(passwords []string) bool {
	return len(passwords) > 0 && !slices.ContainsFunc(w.eyes, func(e *eye) bool { return e.seen.Locked && e.seen.password == "" })
}

// mapOut applies a cluster's slot map, and polls other servers if the current ones have no usable
// view.
func (w *Watcher) mapOut(m routing.Map, views []routing.View) {
	useless := func(v routing.View) bool {
		return !v.Asked.IsZero() && !v.Locked && (v.Error != "" || len(v.Nodes) < 2)
	}
	if len(views) > 0 && useless(views[0]) && time.Since(w.turned) >= usedEvery {
		w.viewed, w.turned = w.viewed+1, time.Now()
	}
	if w.route.Why = m.Why; len(m.Shards) == 0 {
		return // keep the previous map
	}
	w.route.Shards, w.route.Servers = nil, map[fleet.Addr]fleet.Addr{}
	for _, sh := range m.Shards {
		w.route.Shards = append(w.route.Shards, relay.Shard(sh))
	}
	w.members = slices.SortedFunc(slices.Values(m.Members), func(a, b fleet.Addr) int { return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Host, b.Host)) })
	for _, addr := range w.members {
		w.route.Servers[addr] = addr
	}
	for _, s := range w.group.Servers {
		if s.Alias != "" {
			w.route.Servers[fleet.Addr{Host: s.Alias, Port: s.Addr.Port}] = s.Addr
		}
	}
}

// witness returns the best server for password checks: a master, or else any that responds.
func (w *Watcher) witness() (best sight) {
	rank := func(s sight) int {
		switch {
		case s.Asked.IsZero(), s.Error != "" && !s.Locked:
			return 0
		case s.Locked:
			return 1
		case slices.ContainsFunc(w.route.Shards, func(sh relay.Shard) bool { return sh.Master == s.Addr }):
			return 3
		}
		return 2
	}
	for _, e := range w.eyes {
		if e.key.question == whatAreYou && rank(e.seen) > rank(best) {
			best = e.seen
		}
	}
	return best
}

// followRotation prefers the master's masterauth whenever it changes.
func (w *Watcher) followRotation(s sight) {
	if s.masterAuth != w.shown && s.masterAuth != "" && s.Role == fleet.RoleMaster {
		w.shown = s.masterAuth
		w.keys.add(s.masterAuth, true)
	}
}

// learnCommands fetches the command table in the background from each new master, whose version may
// differ.
func (w *Watcher) learnCommands(ctx context.Context, s sight) {
	const again = time.Second
	if s.Asked.IsZero() || s.Addr == w.commandsOf && (w.route.Commands != nil || time.Since(w.commandsAt) < again) {
		return
	}
	w.commandsOf, w.commandsAt = s.Addr, time.Now()
	w.tasks.Go(func() {
		server := w.network().Server(s.Addr, s.password)
		defer server.Close()
		if known, err := server.Commands(ctx); err == nil || redis.Refused(err) && !redis.Busy(err) && !errors.Is(err, redis.ErrAuth) {
			w.tell(ctx, func() { w.route.Commands = known; w.decide(ctx) })
		}
	})
}

// report updates the status. idle means servers respond but the proxy has no password.
func (w *Watcher) report(idle bool) {
	s := Status{State: fleet.Leads, Locked: w.route.Locked}
	for _, sh := range w.route.Shards {
		if sh.Master != (fleet.Addr{}) {
			s.Masters = append(s.Masters, sh.Master)
		}
	}
	switch {
	case idle:
		s = Status{State: fleet.Idle}
	case w.route.Why != "":
		s.State, s.Why = fleet.Astray, w.route.Why
	}
	w.mu.Lock()
	before := w.status
	w.status = s
	w.mu.Unlock()
	if reflect.DeepEqual(before, s) {
		return
	}
	if s.State == fleet.Leads && !slices.Equal(s.Masters, w.told) {
		w.told = s.Masters
		w.Log.WithField("masters", s.Masters).Info("routing updated")
	}
	w.Changed()
}
