package insync

import (
	"slices"
	"time"
)

const (
	// lateAfter is how long a replica may lack a write that enough others have.
	lateAfter = 100 * time.Millisecond
	// A replica is slow once it has been late for slowAfter. Time without delay counts against that, divided by
	// recoveryDivisor. One stall adds at most maxStall, because every replica forks now and then.
	slowAfter, maxStall, recoveryDivisor = 3 * time.Second, time.Second, 8
	// A slow replica stays out of the set until it has kept up for firstDelay, and twice as long each further time.
	firstDelay, maxDelay = 30 * time.Second, 8 * time.Minute
)

// pace is how well one replica has kept up with the others.
type pace struct {
	// late is its total, and stall the part of that since it last made progress, to offset.
	late, stall time.Duration
	offset      int64
	// It is slow until the end of its delay.
	until time.Time
	delay time.Duration
}

// paces finds the replicas that persistently delay replies. Only the master's agent uses it.
type paces struct {
	// due is the master's offset at the last comparison.
	due     offsetAt
	byRunID map[string]pace
}

// update compares the replicas. One that nobody waits for acknowledges only once a second, so its own reply counts too.
func (p *paces) update(f Facts) {
	elapsed := f.Now.Sub(p.due.at)
	if elapsed < lateAfter {
		return
	}
	reached := func(s Server) int64 { return max(s.Offset, f.Self.Acknowledged[s.Addr]) }
	online := where(f.Peers, func(s Server) bool { return f.Self.Acknowledged[s.Addr] > 0 })
	prompt := where(online, func(s Server) bool { return reached(s) >= p.due.offset })
	next := map[string]pace{}
	for _, s := range online {
		r := p.byRunID[s.RunID]
		if reached(s) != r.offset {
			r.offset, r.stall = reached(s), 0
		}
		measured := f.Self.Awaits(s.Node) || f.Now.Before(r.until) // any other replica may still be catching up
		if measured && !includes(prompt, s.Node) && len(prompt)+1 >= f.majority() {
			r.addLate(elapsed, f.Now)
		} else {
			r.late = max(0, r.late-elapsed/recoveryDivisor)
		}
		next[s.RunID] = r
	}
	p.due, p.byRunID = offsetAt{f.Self.Offset, f.Now}, next
}

func (r *pace) addLate(d time.Duration, now time.Time) {
	d = min(d, maxStall-r.stall)
	r.late, r.stall = r.late+d, r.stall+d
	if r.late < slowAfter {
		return
	}
	switch {
	case now.Sub(r.until) > maxDelay:
		r.delay = firstDelay
	case now.After(r.until):
		r.delay = min(2*r.delay, maxDelay)
	}
	r.late, r.until = 0, now.Add(r.delay)
}

// leftOut returns the slow replicas that the group can do without. As many others as a majority needs must be working,
// and not be about to stop.
func (s *State) leftOut(f Facts) (nodes []string) {
	if f.Maintenance || !f.leads(f.Self) {
		return nil
	}
	missing, working := s.progress.missing(f), 1
	for _, peer := range f.Peers {
		switch {
		case f.Now.Before(s.progress.paces.byRunID[peer.RunID].until):
			nodes = append(nodes, peer.Node)
		case f.Stored.has(peer.Node) && !peer.Note.Leaving && !slices.Contains(missing, peer.Node):
			working++
		}
	}
	if working < f.majority() {
		return nil
	}
	return nodes
}
