package sim

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const ledgerPollInterval = 200*time.Millisecond + 23*time.Nanosecond

// ledger tracks every write to group main and the copies that hold it. When a master takes over without a write, the ledger
// decides whether that is allowed (ledger_verdict.go). The verdict counts if the write is still missing at the end.
type ledger struct {
	w  *World
	mu sync.Mutex
	// writes holds the acknowledged writes and those in flight, by key.
	writes map[string]*entry
	copies map[string]*copyState
	// terms counts the takeovers.
	terms int
	// opened are the slots that were ever seen open.
	opened fleet.Slots
	polled time.Duration
	// agentFaults holds, by host, when the last kill or freeze of an agent ends.
	agentFaults map[string]time.Duration
	// requests holds when each host last requested a failover.
	requests map[string]time.Duration
	// dropped holds the addresses of replaced masters whose keys the engine has deleted (hazard R10), until they have
	// synced again. The model writes it under its own lock, so mu cannot guard it.
	dropped sync.Map
}

// entry is one write.
type entry struct {
	slot int
	// arrived is when the write was first seen on a server.
	arrived      time.Duration
	acknowledged bool
	// late is set if it arrived on a master after another had taken over, even one that has failed since.
	late bool
	// holders are the copies that received the write and did not lose it to a fault. A copy that discards it for any
	// other reason remains a holder, so that redfleet cannot excuse a loss by causing it.
	holders map[string]bool
	// shard and term identify the last master that had the write.
	shard, term int
	// onMajority is how long a majority has held the write with running agents.
	onMajority time.Duration
	// everywhere is set once all servers have the write. A roll back, or an exit before it is on disk, clears it.
	everywhere bool
	// afterElection is set for a key in an RDB file that arrived too late to decide the first master.
	afterElection bool
	// verdict is set while the latest master lacks the write, or no copy is left.
	verdict verdict
}

// copyState is a server's last view, and its history.
type copyState struct {
	copyView
	// term numbers its last takeover, which happened at tookOver.
	term     int
	tookOver time.Duration
	// resumed is set if it became the latest master again because its successor was demoted.
	resumed bool
	// failed is when it last exited as a master.
	failed time.Duration
	// lastPaused and lastSilent are when it was last seen paused, and unable to answer.
	lastPaused, lastSilent time.Duration
	// lastDown is when the server itself was last seen stopped, paused or unreachable, whatever its agent did.
	lastDown time.Duration
	// lastAway is when its node was last off, paused or unreachable, and lastReachable when it had last been back for answerTime.
	lastAway, lastReachable time.Duration
	// lastWatched is when its agent last ran, and lastUnlinked when it was last not in sync with a master.
	lastWatched, lastUnlinked time.Duration
	exit                      exit
}

// exit describes the last time that a server stopped.
type exit struct {
	// at is when that was, and watched when its agent had last run.
	at, watched time.Duration
	// afterSync is set if it had only just synced, so that its AOF has too few writes to be compared with another.
	afterSync bool
}

func newLedger(w *World) *ledger {
	return &ledger{
		w: w, writes: map[string]*entry{}, copies: map[string]*copyState{},
		agentFaults: map[string]time.Duration{}, requests: map[string]time.Duration{},
	}
}

// begin records writes before they are sent, because a fault can precede the reply.
func (l *ledger) begin(keys ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range keys {
		l.writes[key] = &entry{slot: fleet.SlotOf(key), holders: map[string]bool{}}
	}
}

// end records whether a write was acknowledged.
func (l *ledger) end(key string, acknowledged bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writes[key].acknowledged = acknowledged; !acknowledged {
		delete(l.writes, key)
	}
}

// place records keys that an operator copied to a stopped server. They must survive as long as that copy does.
func (l *ledger) place(name string, keys []string, afterElection bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range keys {
		l.writes[key] = &entry{
			arrived: l.w.now(), acknowledged: true, everywhere: true, afterElection: afterElection, holders: map[string]bool{name: true},
		}
	}
}

// forget stops tracking keys.
func (l *ledger) forget(keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range keys {
		delete(l.writes, key)
	}
}

// hasCopy reports whether a copy of the key has survived the faults.
func (l *ledger) hasCopy(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writes[key] != nil && len(l.writes[key].holders) > 0
}

// acknowledged returns the keys of the acknowledged writes.
func (l *ledger) acknowledged() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.writes)), func(key string) bool { return !l.writes[key].acknowledged })
}

// recordAgentFault records that a fault stops a host's agent for a while.
func (l *ledger) recordAgentFault(host string, lasts time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.agentFaults[host] = max(l.agentFaults[host], l.w.now()+lasts)
}

// recordFailoverRequest records that a host's agent or boot fence requests a failover.
func (l *ledger) recordFailoverRequest(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests[host] = l.w.now()
}

// observeModel receives the trace of the Redis model, which is locked meanwhile.
func (l *ledger) observeModel(addr, event string) {
	switch {
	case strings.Contains(event, "keys of the slots that"):
		l.dropped.Store(addr, true)
	case strings.HasPrefix(event, "master mode enabled"), strings.HasPrefix(event, "starts with"):
		l.w.waits.Go(l.poll)
	}
}

// watchCopies polls the servers until ctx is done.
func (w *World) watchCopies(ctx context.Context) {
	for ctx.Err() == nil {
		pause(ctx, ledgerPollInterval)
		w.pollCopies()
	}
}

// pollCopies also runs before each fault.
func (w *World) pollCopies() {
	w.cluster.poll()
	w.ledger.poll()
}

func (l *ledger) poll() { l.update(l.w.copyViews()) }

// update records the servers' current state.
func (l *ledger) update(views []copyView) {
	l.mu.Lock()
	defer l.mu.Unlock()
	shards := map[int][]*copyState{}
	var all []*copyState
	for _, c := range l.copies { // the layout of a cluster omits its former members
		c.member = false
	}
	for _, v := range views {
		c := l.updateCopy(v)
		if all = append(all, c); c.member {
			shards[c.shard] = append(shards[c.shard], c)
		}
	}
	for _, c := range all {
		if c.master && overtookDemoted(c, shards[c.shard]) {
			l.terms++
			c.term, c.resumed = l.terms, true
		}
	}
	for key, e := range l.writes {
		l.updateHolders(key, e, all)
		for _, c := range all {
			if c.master && c.slots.Has(e.slot) {
				l.compare(key, e, c, shards[c.shard])
			}
		}
		if e.verdict.kind == "" && isMajority(shards[e.shard], func(c *copyState) bool { return e.holders[c.name] && c.agentRuns }) {
			e.onMajority += l.w.now() - max(l.polled, e.arrived)
		}
	}
	l.polled = l.w.now()
}

func (l *ledger) updateCopy(v copyView) *copyState {
	c, now := l.copies[v.name], l.w.now()
	if c == nil {
		c = &copyState{lastSilent: now}
		l.copies[v.name] = c
	}
	if c.pid != 0 && c.pid != v.pid {
		l.destroy(c.name, c.onDisk(), l.w.schedule.hasDisk())
		c.exit = exit{at: now, watched: c.lastWatched, afterSync: c.linked && now-c.lastUnlinked < tailTime}
		if c.master {
			c.failed = now
		}
	}
	if v.master && (!c.master || c.pid != v.pid) {
		l.terms++
		c.term, c.tookOver, c.resumed, c.failed = l.terms, now, false, 0
	}
	if v.paused || c.paused {
		c.lastPaused = now
	}
	if !v.answers() || !c.answers() {
		c.lastSilent = now
	}
	if v.pid == 0 || v.pid != c.pid || v.paused || v.partitioned {
		c.lastDown = now
	}
	if !v.hostRuns || v.paused || v.partitioned {
		c.lastAway = now
	} else if !l.recent(c.lastAway, answerTime) {
		c.lastReachable = now
	}
	if v.agentRuns {
		c.lastWatched = now
	}
	if v.linked {
		l.dropped.Delete(v.addr.String())
	} else {
		c.lastUnlinked = now
	}
	c.copyView, l.opened = v, l.opened.With(v.open)
	return c
}

// overtookDemoted reports whether master has become the latest master again, because a later one was demoted.
func overtookDemoted(master *copyState, shard []*copyState) bool {
	latest := master
	for _, c := range shard {
		if c.term > latest.term {
			latest = c
		}
	}
	return latest != master && latest.linked
}

func (l *ledger) updateHolders(key string, e *entry, all []*copyState) {
	for _, c := range all {
		if c.has(key) {
			successor := func(other *copyState) bool { return other.shard == c.shard && other.term > c.term }
			e.late = e.late || e.arrived == 0 && c.master && slices.ContainsFunc(all, successor)
			e.holders[c.name], e.arrived = true, cmp.Or(e.arrived, l.w.now())
		} else if c.pid != 0 && e.holders[c.name] {
			// A migration deletes keys, and so does the sync from a master that took over without them.
			if _, dropped := l.dropped.Load(c.addr.String()); dropped || l.opened.Has(e.slot) || e.verdict.kind != "" {
				delete(e.holders, c.name)
			}
		}
	}
}

// compare updates a write's state from a master that serves its key.
func (l *ledger) compare(key string, e *entry, master *copyState, shard []*copyState) {
	current := master.term >= e.term || master.shard != e.shard
	switch {
	case master.has(key) && current:
		e.shard, e.term, e.verdict = master.shard, master.term, verdict{}
		if len(shard) > 1 && !slices.ContainsFunc(shard, func(c *copyState) bool { return !c.has(key) }) {
			e.everywhere = true
		}
	case master.has(key), e.verdict.kind != "", e.arrived == 0:
	case l.opened.Has(e.slot) && l.heldOutside(e, master.shard):
		// A migration's source failed over, and its target failed over too or is stopped, so no running server shows
		// the slot as open (hazard R6). The key must be readable at the end.
	case current:
		e.verdict = l.evaluate(e, master, shard)
		e.shard, e.term = master.shard, master.term
		if l.w.schedule.Cluster > 0 && e.verdict.kind == lostEverywhere {
			l.w.fail("no-empty-master", "%s serves without keys that every server of their shard had", master.name)
		}
	}
}

func (l *ledger) heldOutside(e *entry, shard int) bool {
	for name := range e.holders {
		if c := l.copies[name]; c != nil && c.shard != shard {
			return true
		}
	}
	return false
}

// recordDiskFault records that a stopped server's files were wiped or rolled back, and now have only the kept keys.
func (l *ledger) recordDiskFault(n *node, id fleet.InstanceID, kept map[string]bool, rolledBack bool) {
	l.poll()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.destroy(copyName(n, id), kept, rolledBack)
}

// destroy removes a copy from the holders of all writes but the kept ones. silently means that the copy still looks intact.
func (l *ledger) destroy(name string, kept map[string]bool, silently bool) {
	for key, e := range l.writes {
		if !e.holders[name] || kept[key] {
			continue
		}
		delete(e.holders, name)
		e.everywhere = e.everywhere && !silently
		if len(e.holders) == 0 && (e.verdict.kind == "" || e.afterElection) {
			e.verdict = verdict{kind: destroyed}
		}
	}
}

// recordRemoval drops a removed node's copies, and checks that none was the last copy of a write that every server had
// (data-wins). Two losses are excused: the others had no persistence and a fault hid their exit, or another disk was
// lost too recently to be detected. The removed node keeps its data directory.
func (l *ledger) recordRemoval(gone *node) {
	excused := l.w.membership.diskJustLost(l.w) || !l.w.schedule.Persist && l.w.membership.mayBeStale(l.w)
	l.poll()
	l.mu.Lock()
	defer l.mu.Unlock()
	name, alone := copyName(gone, mainServer), 0
	for _, e := range l.writes {
		if e.everywhere && e.holders[name] && len(e.holders) == 1 {
			alone++
		}
	}
	if l.destroy(name, nil, false); alone > 0 && !excused {
		l.w.fail("data-wins", "%s was taken out with the last copy of %d writes that every server had", gone.name, alone)
	}
}
