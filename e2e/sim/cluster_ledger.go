package sim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ledger tracks which servers hold each key written to a cluster. A key is settled once every
// server of its shard has had it. It may then be lost only if faults destroyed as many copies as a
// shard has, or if a power loss destroyed one while no promotable server had it in memory. A nil
// ledger does nothing.
type ledger struct {
	w  *World
	mu sync.Mutex
	// keys excludes the keys whose loss is excused.
	keys map[string]*entry
	// was holds each member's last running state. emptied marks members that lost all data since
	// their shard was last healthy.
	was     map[string]seated
	emptied map[string]bool
	// termed marks members that received SIGTERM from a fault.
	termed map[string]bool
	twice  lookout
	// opened are the slots that were ever seen open.
	opened fleet.Slots
	// dropped holds the addresses of replaced masters whose keys the engine has deleted (hazard R10), until they have
	// synced again. The model writes it under its own lock, so mu cannot guard it.
	dropped sync.Map
}

type entry struct {
	slot          int
	settled, torn bool
	// taken marks members that lost the key to a fault since it last settled.
	taken map[string]bool
}

const (
	clusterCopies = 1 + fleet.DefaultReplicas
	lookAtCluster = 200*time.Millisecond + 23*time.Nanosecond
)

func newLedger(w *World) *ledger {
	return &ledger{w: w, keys: map[string]*entry{}, was: map[string]seated{}, emptied: map[string]bool{}, termed: map[string]bool{}}
}

func (l *ledger) acknowledged(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys[key] = &entry{slot: fleet.SlotOf(key), taken: map[string]bool{}}
}

// observeModel receives the trace of the Redis model.
func (l *ledger) observeModel(addr, event string) {
	if l != nil && strings.Contains(event, "keys of the slots that") {
		l.dropped.Store(addr, true)
	}
}

func (l *ledger) watch(ctx context.Context) {
	for ctx.Err() == nil {
		pause(ctx, lookAtCluster)
		l.look()
	}
}

// look marks settled keys and checks the serving masters. It also runs before each fault.
func (l *ledger) look() {
	if l == nil {
		return
	}
	seats := l.w.seated()
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, s := range l.was { // a removed member can still change role
		if slices.ContainsFunc(seats, func(o seated) bool { return o.name == name }) {
			continue
		}
		if p := l.w.systemd[s.node.host].find(string(s.instance)); p != nil {
			if s.is, s.runs = p.Seat(); s.runs {
				l.was[name] = s
			}
		}
	}
	for _, s := range seats {
		if s.runs {
			l.was[s.name] = s
		}
		if s.is.Linked {
			l.dropped.Delete(s.addr.String())
		}
		if len(s.is.Slots) > 0 {
			l.settle(s, slices.DeleteFunc(slices.Clone(seats), func(o seated) bool { return o.shard != s.shard }))
			for _, other := range seats { // a promoted replica does not know which slots are open
				s.is.Open = s.is.Open.With(other.is.Open)
			}
			l.opened = l.opened.With(s.is.Open)
			l.complete(s, seats)
		}
	}
	if l.w.schedule.oneMaster() && l.twice.tooLong(l.w.now(), rivals(seats)) {
		l.w.fail("two-masters", "%v take writes for the same slots at once", rivals(seats))
	}
}

func (l *ledger) settle(master seated, shard []seated) {
	if len(shard) < clusterCopies || slices.ContainsFunc(shard, func(s seated) bool { return s.id != master.id && (s.is.Follows != master.id || !s.is.Linked) }) {
		return
	}
	for _, s := range shard {
		delete(l.emptied, s.name)
	}
	for key := range master.is.Keys {
		e := l.keys[key]
		if e == nil || !master.is.Slots.Has(e.slot) || slices.ContainsFunc(shard, func(s seated) bool { return s.is.Keys[key] == "" }) {
			continue
		}
		e.settled, e.torn = true, false
		clear(e.taken)
	}
}

// complete checks that a serving master has every settled key of its stable slots
// (no-empty-master).
func (l *ledger) complete(s seated, seats []seated) {
	if !s.is.Serves {
		return
	}
	own, lacks := s.is.Slots.Without(s.is.Open), []string(nil)
	for key, e := range l.keys {
		switch {
		case !e.settled || !own.Has(e.slot) || s.is.Keys[key] != "":
		case l.opened.Has(e.slot) && slices.ContainsFunc(seats, func(o seated) bool { return o.shard != s.shard && l.was[o.name].is.Keys[key] != "" }):
			// A migration's source failed over, and its target failed over too or is stopped, so no running server shows
			// the slot as open (hazard R6). The key must be readable at the end.
		case e.torn && slices.ContainsFunc([]Kind{Cut, CutOneWay, Isolate, FreezeHost, RollOut}, l.w.schedule.has):
			delete(l.keys, key) // unsynced at a power loss, and the replica may have been partitioned or restarted
		default:
			lacks = append(lacks, key)
		}
	}
	if len(lacks) == 0 {
		return
	}
	l.w.fail("no-empty-master", "%s serves without %d keys that every server of their shard had, such as %s", s.name, len(lacks), slices.Min(lacks))
	for _, key := range lacks { // report each key once
		delete(l.keys, key)
	}
}

// rivals returns two members that serve the same stable slot, or nil.
func rivals(seats []seated) []string {
	for i, a := range seats {
		for _, b := range seats[:i] {
			if a.is.Serves && b.is.Serves && len(a.is.Slots.Common(b.is.Slots).Without(a.is.Open).Without(b.is.Open)) > 0 {
				return []string{a.name, b.name}
			}
		}
	}
	return nil
}

// terminates records that a fault sent SIGTERM.
func (l *ledger) terminates(n *node, id fleet.InstanceID) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s, ran := l.last(n, id); ran {
		l.termed[s.name] = true
	}
}

func (l *ledger) last(n *node, id fleet.InstanceID) (seated, bool) {
	for _, s := range l.was {
		if s.node == n && s.instance == id {
			return s, true
		}
	}
	return seated{}, false
}

// ended records a server's exit, which leaves only the keys on disk. Only a fault may stop a server
// that owns slots, and only a fault or a rollout may stop a connected replica that is still a
// member (fail-static).
func (l *ledger) ended(n *node, id fleet.InstanceID, how redismodel.Exit) {
	if l == nil {
		return
	}
	seats, diskFailed := l.w.seated(), l.w.schedule.has(ReadOnly) && l.w.clients.cannotSync(n.name)
	l.w.roster.mu.Lock()
	rec := l.w.roster.record
	l.w.roster.mu.Unlock()
	rolled := rec.Settings != nil && rec.Settings.Rolling != nil && slices.Contains(rec.Settings.Rolling.Given, n.name)
	l.mu.Lock()
	defer l.mu.Unlock()
	s, ran := l.last(n, id)
	if !ran || l.w.schedule.Overlap.removes() {
		return
	}
	stays := slices.ContainsFunc(seats, func(o seated) bool { return o.id == s.id })
	if how.Signal == 0 && how.Status == 0 && !l.termed[s.name] {
		if len(s.is.Slots) > 0 || s.is.Linked && stays && !rolled {
			l.w.fail("fail-static", "%s was stopped while it served", s.name)
		}
		if stays && rolled && !l.w.schedule.Persist { // without persistence, a restart empties the replica
			l.take(s, nil, false, seats)
		}
		return
	}
	delete(l.termed, s.name)
	var kept map[string]bool
	if l.w.schedule.Persist {
		kept = redismodel.Kept(n.folder(id))
	}
	l.take(s, kept, (l.w.isOff(n.host) || diskFailed) && l.w.schedule.Persist, seats)
}

// wiped records the loss of the data of one or all instances on a node.
func (l *ledger) wiped(n *node, id fleet.InstanceID, all bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.was {
		if s.node == n && (all || id == s.instance) {
			l.take(s, nil, false, l.w.seated())
		}
	}
}

// take records a member's lost copies and drops the keys whose loss is now excused.
func (l *ledger) take(s seated, kept map[string]bool, torn bool, seats []seated) {
	l.emptied[s.name] = l.emptied[s.name] || kept == nil
	for key := range s.is.Keys {
		if e := l.keys[key]; e != nil && !kept[key] {
			e.taken[s.name], e.torn = true, e.torn || torn
			for _, o := range seats {
				if _, dropped := l.dropped.Load(o.addr.String()); dropped && o.shard == s.shard && len(o.is.Slots)+len(o.is.Keys) == 0 {
					e.taken[o.name] = true
				}
			}
		}
	}
	maps.DeleteFunc(l.keys, func(key string, e *entry) bool {
		return len(e.taken) >= clusterCopies || e.torn && !slices.ContainsFunc(seats, func(o seated) bool { return o.is.Keys[key] != "" && !o.is.Unlinked && !l.w.isOff(o.node.host) })
	})
}

// bereft returns the shards in which every server lost all data.
func (l *ledger) bereft() (shards []int) {
	seats := l.w.seated()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range seats {
		if !slices.ContainsFunc(seats, func(o seated) bool { return o.shard == s.shard && !l.emptied[o.name] }) {
			shards = append(shards, s.shard)
		}
	}
	return slices.Compact(shards)
}

// settled returns the keys that must exist.
func (l *ledger) settled() (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, e := range l.keys {
		if e.settled {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
