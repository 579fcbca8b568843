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
	// lastRunning holds each member's last running state. emptied marks members that lost all data since
	// their shard was last healthy.
	lastRunning map[string]clusterMember
	emptied     map[string]bool
	// terminated marks members that received SIGTERM from a fault.
	terminated map[string]bool
	twoMasters twoMastersTimer
	// opened are the slots that were ever seen open.
	opened fleet.Slots
	// dropped holds the addresses of replaced masters whose keys the engine has deleted (hazard R10), until they have
	// synced again. The model writes it under its own lock, so mu cannot guard it.
	dropped sync.Map
}

type entry struct {
	slot               int
	settled, truncated bool
	// lostBy marks members that lost the key to a fault since it last settled.
	lostBy map[string]bool
}

const (
	clusterCopies       = 1 + fleet.DefaultReplicas
	clusterPollInterval = 200*time.Millisecond + 23*time.Nanosecond
)

func newLedger(w *World) *ledger {
	return &ledger{w: w, keys: map[string]*entry{}, lastRunning: map[string]clusterMember{}, emptied: map[string]bool{}, terminated: map[string]bool{}}
}

func (l *ledger) acknowledged(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys[key] = &entry{slot: fleet.SlotOf(key), lostBy: map[string]bool{}}
}

// observeModel receives the trace of the Redis model.
func (l *ledger) observeModel(addr, event string) {
	if l != nil && strings.Contains(event, "keys of the slots that") {
		l.dropped.Store(addr, true)
	}
}

func (l *ledger) watch(ctx context.Context) {
	for ctx.Err() == nil {
		pause(ctx, clusterPollInterval)
		l.poll()
	}
}

// poll marks settled keys and checks the serving masters. It also runs before each fault.
func (l *ledger) poll() {
	if l == nil {
		return
	}
	members := l.w.clusterMembers()
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, s := range l.lastRunning { // a removed member can still change role
		if slices.ContainsFunc(members, func(o clusterMember) bool { return o.name == name }) {
			continue
		}
		if p := l.w.systemd[s.node.host].find(string(s.instance)); p != nil {
			if s.state, s.running = p.Seat(); s.running {
				l.lastRunning[name] = s
			}
		}
	}
	for _, s := range members {
		if s.running {
			l.lastRunning[s.name] = s
		}
		if s.state.Linked {
			l.dropped.Delete(s.addr.String())
		}
		if len(s.state.Slots) > 0 {
			l.settle(s, slices.DeleteFunc(slices.Clone(members), func(o clusterMember) bool { return o.shard != s.shard }))
			for _, other := range members { // a promoted replica does not know which slots are open
				s.state.Open = s.state.Open.With(other.state.Open)
			}
			l.opened = l.opened.With(s.state.Open)
			l.checkComplete(s, members)
		}
	}
	if l.w.schedule.oneMaster() && l.twoMasters.tooLong(l.w.now(), duplicateOwners(members)) {
		l.w.fail("two-masters", "%v take writes for the same slots at once", duplicateOwners(members))
	}
}

func (l *ledger) settle(master clusterMember, shard []clusterMember) {
	if len(shard) < clusterCopies || slices.ContainsFunc(shard, func(s clusterMember) bool {
		return s.id != master.id && (s.state.Follows != master.id || !s.state.Linked)
	}) {
		return
	}
	for _, s := range shard {
		delete(l.emptied, s.name)
	}
	for key := range master.state.Keys {
		e := l.keys[key]
		if e == nil || !master.state.Slots.Has(e.slot) || slices.ContainsFunc(shard, func(s clusterMember) bool { return s.state.Keys[key] == "" }) {
			continue
		}
		e.settled, e.truncated = true, false
		clear(e.lostBy)
	}
}

// checkComplete checks that a serving master has every settled key of its stable slots
// (no-empty-master).
func (l *ledger) checkComplete(s clusterMember, members []clusterMember) {
	if !s.state.Serves {
		return
	}
	own, lacks := s.state.Slots.Without(s.state.Open), []string(nil)
	for key, e := range l.keys {
		switch {
		case !e.settled || !own.Has(e.slot) || s.state.Keys[key] != "":
		case l.opened.Has(e.slot) && slices.ContainsFunc(members, func(o clusterMember) bool { return o.shard != s.shard && l.lastRunning[o.name].state.Keys[key] != "" }):
			// A migration's source failed over, and its target failed over too or is stopped, so no running server shows
			// the slot as open (hazard R6). The key must be readable at the end.
		case e.truncated && slices.ContainsFunc([]Kind{Cut, CutOneWay, Isolate, FreezeHost, RollOut}, l.w.schedule.has):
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

// duplicateOwners returns two members that serve the same stable slot, or nil.
func duplicateOwners(members []clusterMember) []string {
	for i, a := range members {
		for _, b := range members[:i] {
			if a.state.Serves && b.state.Serves && len(a.state.Slots.Common(b.state.Slots).Without(a.state.Open).Without(b.state.Open)) > 0 {
				return []string{a.name, b.name}
			}
		}
	}
	return nil
}

// recordSIGTERM records that a fault sent SIGTERM.
func (l *ledger) recordSIGTERM(n *node, id fleet.InstanceID) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s, ran := l.lastState(n, id); ran {
		l.terminated[s.name] = true
	}
}

func (l *ledger) lastState(n *node, id fleet.InstanceID) (clusterMember, bool) {
	for _, s := range l.lastRunning {
		if s.node == n && s.instance == id {
			return s, true
		}
	}
	return clusterMember{}, false
}

// recordExit records a server's exit, which leaves only the keys on disk. Only a fault may stop a server
// that owns slots, and only a fault or a rollout may stop a connected replica that is still a
// member (fail-static).
func (l *ledger) recordExit(n *node, id fleet.InstanceID, how redismodel.Exit) {
	if l == nil {
		return
	}
	members, diskFailed := l.w.clusterMembers(), l.w.schedule.has(ReadOnly) && l.w.clients.cannotSync(n.name)
	l.w.roster.mu.Lock()
	rec := l.w.roster.record
	l.w.roster.mu.Unlock()
	rolled := rec.Settings != nil && rec.Settings.Rolling != nil && slices.Contains(rec.Settings.Rolling.Given, n.name)
	l.mu.Lock()
	defer l.mu.Unlock()
	s, ran := l.lastState(n, id)
	if !ran || l.w.schedule.Overlap.removes() {
		return
	}
	stays := slices.ContainsFunc(members, func(o clusterMember) bool { return o.id == s.id })
	if how.Signal == 0 && how.Status == 0 && !l.terminated[s.name] {
		if len(s.state.Slots) > 0 || s.state.Linked && stays && !rolled {
			l.w.fail("fail-static", "%s was stopped while it served", s.name)
		}
		if stays && rolled && !l.w.schedule.Persist { // without persistence, a restart empties the replica
			l.recordLostCopies(s, nil, false, members)
		}
		return
	}
	delete(l.terminated, s.name)
	var kept map[string]bool
	if l.w.schedule.Persist {
		kept = redismodel.Kept(n.instanceDir(id))
	}
	l.recordLostCopies(s, kept, (l.w.isOff(n.host) || diskFailed) && l.w.schedule.Persist, members)
}

// recordWipe records the loss of the data of one or all instances on a node.
func (l *ledger) recordWipe(n *node, id fleet.InstanceID, all bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.lastRunning {
		if s.node == n && (all || id == s.instance) {
			l.recordLostCopies(s, nil, false, l.w.clusterMembers())
		}
	}
}

// recordLostCopies records a member's lost copies and drops the keys whose loss is now excused.
func (l *ledger) recordLostCopies(s clusterMember, kept map[string]bool, truncated bool, members []clusterMember) {
	l.emptied[s.name] = l.emptied[s.name] || kept == nil
	for key := range s.state.Keys {
		if e := l.keys[key]; e != nil && !kept[key] {
			e.lostBy[s.name], e.truncated = true, e.truncated || truncated
			for _, o := range members {
				// A member that had lost all its data before the key migrated to this shard has no copy either.
				_, dropped := l.dropped.Load(o.addr.String())
				if (dropped || l.emptied[o.name]) && o.shard == s.shard && len(o.state.Slots)+len(o.state.Keys) == 0 {
					e.lostBy[o.name] = true
				}
			}
		}
	}
	maps.DeleteFunc(l.keys, func(key string, e *entry) bool {
		return len(e.lostBy) >= clusterCopies || e.truncated && !slices.ContainsFunc(members, func(o clusterMember) bool {
			return o.state.Keys[key] != "" && !o.state.Unlinked && !l.w.isOff(o.node.host)
		})
	})
}

// shardsWithoutData returns the shards in which every server lost all data.
func (l *ledger) shardsWithoutData() (shards []int) {
	members := l.w.clusterMembers()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range members {
		if !slices.ContainsFunc(members, func(o clusterMember) bool { return o.shard == s.shard && !l.emptied[o.name] }) {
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
