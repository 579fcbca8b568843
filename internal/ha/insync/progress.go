package insync

import (
	"maps"
	"slices"
	"time"
)

// idleAcknowledgement is the longest time between two acknowledgements of a healthy replica that nobody waits for.
const idleAcknowledgement = 1200 * time.Millisecond

// progress tracks how the replicas follow the master. Every agent does so, from the master's replies.
type progress struct {
	// replID and fullSyncs are the master's, and were first seen at changedAt.
	replID    string
	fullSyncs int64
	changedAt time.Time
	// offset is the master's in its last reply, and previousOffset in the one before.
	offset, previousOffset int64
	// awaited has, for each node, an offset that its replica has yet to acknowledge.
	awaited map[string]offsetAt
	// joinAt has, for each run ID in the barrier, an offset that covers all writes that were confirmed without that process.
	joinAt map[string]int64
	// confirmingAt is when the master could last confirm writes.
	confirmingAt time.Time
	paces        paces
}

type offsetAt struct {
	offset int64
	at     time.Time
}

func (p *progress) update(f Facts) {
	master := f.server(f.Stored.Master)
	if master.ReplID != p.replID || p.awaited == nil {
		*p = progress{replID: master.ReplID, changedAt: f.Now, confirmingAt: f.Now, offset: master.Offset, awaited: map[string]offsetAt{}}
	}
	if master.FullSyncs != p.fullSyncs {
		p.fullSyncs, p.changedAt = master.FullSyncs, f.Now
	}
	if f.Stalled || f.busy(master) { // that time shows nothing about the other servers or the master's agent
		clear(p.awaited)
		p.confirmingAt = f.Now
	}
	if f.leads(f.Self) {
		p.paces.update(f)
	}
	p.offset, p.previousOffset = master.Offset, p.offset
	joinAt := map[string]int64{}
	for _, s := range f.servers() {
		if master.Acknowledged[s.Addr] >= p.awaited[s.Node].offset {
			p.awaited[s.Node] = offsetAt{master.Offset, f.Now}
		}
		if f.leads(master) && master.Note.Barrier.Replicas[s.Node] == s.Addr {
			joinAt[s.RunID] = master.Offset
			if earlier, found := p.joinAt[s.RunID]; found {
				joinAt[s.RunID] = earlier
			}
		}
	}
	p.joinAt = joinAt
	if _, ok := Confirmed(master); ok && len(p.missing(f)) == 0 {
		p.confirmingAt = f.Now
	}
}

// acknowledges reports whether a replica keeps up with the master.
func (p *progress) acknowledges(f Facts, s Server) bool {
	_, online := f.server(f.Stored.Master).Acknowledged[s.Addr]
	limit := f.LostAfter + idleAcknowledgement
	if f.lost(s) {
		limit = f.LostAfter
	}
	return online && f.Now.Sub(p.awaited[s.Node].at) <= limit
}

// verified reports whether a replica has shown a complete AOF since the master's last full sync began.
func (p *progress) verified(f Facts, s Server) bool {
	master := f.server(f.Stored.Master)
	return s.AskedAt.After(p.changedAt) && s.LinkUp && s.Follows == master.Addr && s.ReplID == master.ReplID && s.durable()
}

// missing returns the nodes in the master's barrier that keep it from confirming.
func (p *progress) missing(f Facts) []string {
	master := f.server(f.Stored.Master)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(master.Note.Barrier.Replicas)), func(node string) bool {
		s := f.server(node)
		return p.acknowledges(f, s) && (master.Note.Barrier.appliesTo(master) || p.verified(f, s))
	})
}

// caughtUp reports whether a replica is in the barrier and has every confirmed write.
func (p *progress) caughtUp(f Facts, s Server) bool {
	offset, inBarrier := p.joinAt[s.RunID]
	return inBarrier && p.verified(f, s) && s.Offset >= offset
}
