package sim

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/e2e/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ledger follows each key that clients wrote to a cluster, by what its servers hold. A key is settled once every
// server of its shard had it. From then on it may be lost only where faults took as many copies as a shard has, or
// where a loss of power took one while no server that could take over had it in memory. A nil ledger does nothing.
type ledger struct {
	w  *World
	mu sync.Mutex
	// keys are those that are not forgiven.
	keys map[string]*entry
	// was is each seat when it was last seen running; emptied are those that lost all since their shard was last whole.
	was     map[string]seated
	emptied map[string]bool
	// termed are the seats that a fault has asked to end.
	termed map[string]bool
	twice  lookout
}

type entry struct {
	slot          int
	settled, torn bool
	// taken are the seats from which a fault took it since all had it.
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

func (l *ledger) watch(ctx context.Context) {
	for ctx.Err() == nil {
		pause(ctx, lookAtCluster)
		l.look()
	}
}

// look notes what is settled, and judges who serves. It is also called just before each fault.
func (l *ledger) look() {
	if l == nil {
		return
	}
	seats := l.w.seated()
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, s := range l.was { // one that has left the layout can still change its role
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
		if len(s.is.Slots) > 0 {
			l.settle(s, slices.DeleteFunc(slices.Clone(seats), func(o seated) bool { return o.shard != s.shard }))
			for _, other := range seats { // a promoted replica does not know which slots are open
				s.is.Open = s.is.Open.With(other.is.Open)
			}
			l.complete(s)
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

// complete: a master that serves has every settled key of the slots that do not move (no-empty-master).
func (l *ledger) complete(s seated) {
	if !s.is.Serves {
		return
	}
	own, lacks := s.is.Slots.Without(s.is.Open), []string(nil)
	for key, e := range l.keys {
		switch {
		case !e.settled || !own.Has(e.slot) || s.is.Keys[key] != "":
		case e.torn && slices.ContainsFunc([]Kind{Cut, CutOneWay, Isolate, FreezeHost, RollOut}, l.w.schedule.has):
			delete(l.keys, key) // the last second before a power loss, where the replica may have been cut off or restarted
		default:
			lacks = append(lacks, key)
		}
	}
	if len(lacks) == 0 {
		return
	}
	l.w.fail("no-empty-master", "%s serves without %d keys that every server of their shard had, such as %s", s.name, len(lacks), slices.Min(lacks))
	for _, key := range lacks { // once is enough
		delete(l.keys, key)
	}
}

// rivals are two that serve one slot, which does not move.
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

// terminates: a fault sends SIGTERM.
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

// ended: a server's process has, and its folder is all that is left of its keys. Nobody but a fault ends one that has
// slots, or a link to its master and a seat, unless a rollout has come to its node (fail-static).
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

// wiped: the data of a node's instance is gone, or that of all its instances.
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

// take counts the copies that a seat has lost, and forgives the keys that may be gone by now.
func (l *ledger) take(s seated, kept map[string]bool, torn bool, seats []seated) {
	l.emptied[s.name] = l.emptied[s.name] || kept == nil
	for key := range s.is.Keys {
		if e := l.keys[key]; e != nil && !kept[key] {
			e.taken[s.name], e.torn = true, e.torn || torn
		}
	}
	maps.DeleteFunc(l.keys, func(key string, e *entry) bool {
		return len(e.taken) >= clusterCopies || e.torn && !slices.ContainsFunc(seats, func(o seated) bool { return o.is.Keys[key] != "" && !o.is.Unlinked && !l.w.isOff(o.node.host) })
	})
}

// bereft are the shards of which every server has lost all.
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

// settled are the keys that have to be there.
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
