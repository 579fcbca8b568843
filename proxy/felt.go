package proxy

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/relay"
)

// settledIn is the time allowed after a master change for waiting commands to be answered.
const settledIn = 500 * time.Millisecond

// course tracks changes of the masters that a group routes to.
type course struct {
	masters []fleet.Addr
	// left is when routing stopped, and moved when it resumed on a new master. Both are reset once
	// reported.
	left, moved time.Time
}

func (c *course) note(s discovery.Status, now time.Time) {
	same := slices.Equal(s.Masters, c.masters)
	switch {
	case s.State == fleet.Leads && c.masters == nil:
		*c = course{masters: s.Masters}
	case s.State == fleet.Leads && same:
		if c.moved.IsZero() {
			c.left = time.Time{}
		}
	default:
		if c.left.IsZero() {
			c.left = now
		}
		if s.State == fleet.Leads {
			c.masters, c.moved = s.Masters, now
		}
	}
}

// tellOfMove records a master change's impact on clients, for `redfleet replay`.
func (g *group) tellOfMove() {
	c := &g.course
	if c.moved.IsZero() || time.Since(c.moved) < settledIn {
		return
	}
	f := g.relay.Felt()
	if f.Until.Before(c.left.Add(-settledIn)) { // predates this change
		f = relay.Felt{}
	}
	m := fleet.Mark{At: c.moved, Word: fleet.MarkWaited, Of: g.p.Config.Name, Count: f.Waited, Errors: f.Errors, For: fleet.Duration(f.Longest.Round(time.Millisecond))}
	c.left, c.moved = time.Time{}, time.Time{}
	if f != (relay.Felt{}) || g.relay.Used() {
		g.p.publisher.trace(fleet.Event{At: m.At, Group: g.name, Kind: fleet.EventTrace, What: "proxy " + m.Of + " routes to a new master", Why: replay.Waits(m), Marks: []fleet.Mark{m}})
	}
}
