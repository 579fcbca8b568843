package discovery

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// firstPollTimeout is how long the first route waits for all servers and sentinels.
const firstPollTimeout = 100 * time.Millisecond

// updateRoute updates the relay's route from the latest poll results.
func (w *Watcher) updateRoute(ctx context.Context) {
	f, views := w.facts()
	w.route.Partial = slices.ContainsFunc(w.pollers, func(p *poller) bool { return p.latest.SentAt.IsZero() })
	if w.route.Partial && f.Now.Sub(w.startedAt) < firstPollTimeout {
		w.speedUp(f.Now)
		return
	}
	var memory routing.Memory
	var locked bool
	var outage routing.Outage
	before := w.route
	if w.isCluster() {
		var m routing.Map
		views = w.slotMap.latest(views)
		memory, m = routing.Cluster(w.memory, f, views)
		w.applySlotMap(m, views)
		w.logSilent(m.Silent)
		var leases routing.Leases
		memory, leases = routing.ClusterLeases(memory, f, w.slotMap.nodes)
		w.applyLeases(leases)
		if locked = m.Locked; len(leases.Held) == 0 {
			outage = m.Outage
		}
	} else {
		var d routing.Decision
		if memory, d = routing.Next(w.memory, f); d.Pending {
			w.speedUp(f.Now)
		}
		w.route.Shards = []relay.Shard{{Master: d.Master, Replicas: d.Replicas}}
		w.route.Why = d.Why
		w.applyNote(d.Master)
		w.logSilent(d.Silent)
		locked = d.Locked
		w.route.Until = cmp.Or(d.Until, before.Until, f.Now)
	}
	w.applyZone(f)
	w.mu.Lock()
	w.memory = memory
	w.mu.Unlock()
	passwords, _ := w.keys.all()
	w.route.Lineage, w.route.Locked = memory.Lineage, locked && w.triedAll(passwords)
	w.route.RunIDs, w.route.Replaced = map[fleet.Addr]string{}, map[fleet.Addr]time.Time{}
	for _, po := range w.pollers {
		if po.key.kind == queryRole {
			w.route.RunIDs[po.key.addr], w.route.Replaced[po.key.addr] = po.latest.runID, po.latest.replacedAt
		}
	}
	auth := w.authServer()
	w.route.AuthServer = auth.Addr
	if auth.Error == "" {
		w.password = cmp.Or(auth.password, w.password)
		w.route.Password = w.password
		w.route.ProxyPassword = ""
		if fleet.ForProxy.Derived(w.password) {
			w.route.Password, w.route.ProxyPassword = "", w.password
		} else if w.group.AvoidDefault {
			_, w.route.ProxyPassword = fleet.ForProxy.Login(w.password)
		}
		w.followRotation(auth)
		w.fetchCommands(ctx, auth)
	}
	if w.isCluster() {
		w.route.Gate = relay.Open
		w.updateClusterHold(ctx, f, views)
	} else {
		w.updateGate(ctx, w.route.Shards[0].Master)
	}
	w.relay.SetRoute(w.route)
	if w.route.Locked && auth.Locked {
		w.keys.fallBack(auth.refused)
	}
	w.updateStatus(len(passwords) == 0 && auth.Locked, outage)
}

func (w *Watcher) facts() (f routing.Facts, views []routing.View) {
	f.Now, f.DrainedMaster, f.Synchronous = time.Now(), w.drainedMaster, w.group.Synchronous
	f.Witnesses, f.NodeTimeout, f.ServeStale = map[fleet.Addr]routing.Witness{}, w.nodeTimeout(), w.ServeStaleReads
	for _, po := range w.pollers {
		switch r := po.latest; po.key.kind {
		case queryMaster:
			one := routing.Sentinel{PollResult: r.PollResult, Master: fleet.Unalias(w.group.Servers, r.master), DownAfter: r.entry.DownAfter}
			if r.entry.Addr == r.master { // the leader of a failover keeps the old master's entry
				one.Silence, one.NamedFor = r.entry.LastAnswer, r.entry.RoleAge // a switch resets the age
			}
			f.Sentinels = append(f.Sentinels, one)
		case queryRole:
			r.Follows = fleet.Unalias(w.group.Servers, r.Follows)
			f.Servers, f.Witnesses[po.key.addr] = append(f.Servers, r.Server), r.witness
		case querySlotMap:
			views = append(views, r.view)
		}
	}
	return f, views
}

// triedAll reports whether the proxy has passwords and every rejected login used them.
func (w *Watcher) triedAll(passwords []string) bool {
	untried := func(p *poller) bool { return p.latest.Locked && !slices.Equal(p.latest.refused, passwords) }
	return len(passwords) > 0 && !slices.ContainsFunc(w.pollers, untried)
}

// slotMapSource tracks which servers of a cluster are polled for the slot map.
type slotMapSource struct {
	// members lists the servers in the last slot map, and nodes is the view from which it was computed.
	members []fleet.Addr
	nodes   []nodesconf.Node
	// views holds the last results of the polls for the slot map.
	views []routing.View
	// offset selects the first server to poll. It last changed at rotatedAt.
	offset    int
	rotatedAt time.Time
}

// latest returns the current views. A new slot map can replace all polled servers, and until one of the new ones
// answers or fails, it returns the earlier views, so that the route still follows the masters' own answers.
func (s *slotMapSource) latest(views []routing.View) []routing.View {
	if slices.ContainsFunc(views, func(v routing.View) bool { return !v.SentAt.IsZero() }) {
		s.views = views
	}
	return s.views
}

// rotate moves on to the next server, unless it did so recently.
func (s *slotMapSource) rotate() {
	if time.Since(s.rotatedAt) >= activeInterval {
		s.offset, s.rotatedAt = s.offset+1, time.Now()
	}
}

// applySlotMap applies a cluster's slot map, and polls other servers if the current ones have no usable view.
func (w *Watcher) applySlotMap(m routing.Map, views []routing.View) {
	useless := func(v routing.View) bool {
		return !v.SentAt.IsZero() && !v.Locked && (v.Error != "" || len(v.Nodes) < 2)
	}
	if len(views) > 0 && useless(views[0]) {
		w.slotMap.rotate()
	}
	w.route.Why = m.Why
	if len(m.Shards) == 0 {
		return // keep the previous map
	}
	w.route.Shards, w.route.Servers, w.slotMap.nodes = nil, map[fleet.Addr]fleet.Addr{}, m.Nodes
	for _, sh := range m.Shards {
		w.route.Shards = append(w.route.Shards, relay.Shard(sh))
	}
	w.slotMap.members = slices.SortedFunc(slices.Values(m.Members),
		func(a, b fleet.Addr) int { return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Host, b.Host)) })
	for _, addr := range w.slotMap.members {
		w.route.Servers[addr] = addr
	}
	for _, s := range w.group.Servers {
		if s.Alias != "" {
			w.route.Servers[fleet.Addr{Host: s.Alias, Port: s.Addr.Port}] = s.Addr
		}
	}
}

// authServer returns the best server for password checks: a master, or else any that responds.
func (w *Watcher) authServer() (best pollResult) {
	rank := func(r pollResult) int {
		switch {
		case r.SentAt.IsZero(), r.Error != "" && !r.Locked:
			return 0
		case r.Locked:
			return 1
		case slices.ContainsFunc(w.route.Shards, func(sh relay.Shard) bool { return sh.Master == r.Addr }):
			return 3
		}
		return 2
	}
	for _, po := range w.pollers {
		if po.key.kind == queryRole && rank(po.latest) > rank(best) {
			best = po.latest
		}
	}
	return best
}

// followRotation prefers the master's masterauth whenever it changes.
func (w *Watcher) followRotation(r pollResult) {
	if r.masterAuth != w.masterAuth && r.masterAuth != "" && r.Role == fleet.RoleMaster {
		w.masterAuth = r.masterAuth
		w.keys.add(r.masterAuth, true)
	}
}

// commandFetch records the last query for the command table.
type commandFetch struct {
	server fleet.Addr
	runID  string
	at     time.Time
	// answered is set once the result has arrived.
	answered bool
}

// due reports whether to query a server: if it is another one or has restarted, or to retry.
func (f commandFetch) due(r pollResult) bool {
	return r.Addr != f.server || r.runID != f.runID || !f.answered && time.Since(f.at) >= time.Second
}

// fetchCommands fetches the command table in the background from each new master, whose version and modules may differ.
func (w *Watcher) fetchCommands(ctx context.Context, r pollResult) {
	if r.SentAt.IsZero() || !w.commands.due(r) {
		return
	}
	w.commands = commandFetch{server: r.Addr, runID: r.runID, at: time.Now()}
	w.tasks.Go(func() {
		server := w.network().Server(r.Addr, r.password)
		defer server.Close()
		known, err := server.Commands(ctx)
		if err == nil || redis.Refused(err) && !redis.Busy(err) && !errors.Is(err, redis.ErrAuth) {
			w.post(ctx, func() {
				w.route.Commands = known
				w.commands.answered = w.commands.server == r.Addr && w.commands.runID == r.runID
				w.updateRoute(ctx)
			})
		}
	})
}

// updateStatus updates the status. idle means servers respond but the proxy has no password.
func (w *Watcher) updateStatus(idle bool, outage routing.Outage) {
	s := Status{State: fleet.RouteActive, Locked: w.route.Locked, Synchronous: w.route.Synchronous}
	for _, sh := range w.route.Shards {
		if sh.Master != (fleet.Addr{}) {
			s.Masters = append(s.Masters, sh.Master)
		}
	}
	switch {
	case idle:
		s = Status{State: fleet.RouteIdle}
	case w.route.Why != "":
		s.State, s.Why, s.Outage = fleet.RouteWrong, w.route.Why, outage
		if outage == routing.ShardUnreachable {
			s.FlaggedWithin = 2*w.nodeTimeout() + time.Second
		}
	}
	w.mu.Lock()
	before := w.status
	w.status = s
	w.mu.Unlock()
	if reflect.DeepEqual(before, s) {
		return
	}
	if s.State == fleet.RouteActive && !slices.Equal(s.Masters, w.loggedMasters) {
		w.loggedMasters = s.Masters
		w.Log.WithField("masters", s.Masters).Info("routing updated")
	}
	w.Changed()
}
