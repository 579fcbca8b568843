package proxy

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/proxy/relay"
	"github.com/redfleet/redfleet/internal/proxy/watch"
	"github.com/redfleet/redfleet/internal/replay"
)

// settledIn is how long after a master's move the commands that waited for it have been answered.
const settledIn = 500 * time.Millisecond

// course is where a group's commands went.
type course struct {
	masters []fleet.Addr
	// left is when they no longer went there, and moved when they went elsewhere; zero once that was told.
	left, moved time.Time
}

func (c *course) note(s watch.Status, now time.Time) {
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

// tellOfMove makes an event of what its clients felt of a master's move, for `redfleet replay`.
func (g *group) tellOfMove() {
	c := &g.course
	if c.moved.IsZero() || time.Since(c.moved) < settledIn {
		return
	}
	f := g.relay.Felt()
	if f.Until.Before(c.left.Add(-settledIn)) { // that was something else
		f = relay.Felt{}
	}
	m := fleet.Mark{At: c.moved, Word: fleet.MarkWaited, Of: g.p.Config.Name, Count: f.Waited, Errors: f.Errors, For: fleet.Duration(f.Longest.Round(time.Millisecond))}
	c.left, c.moved = time.Time{}, time.Time{}
	if f != (relay.Felt{}) || g.relay.Used() {
		g.p.publisher.trace(fleet.Event{At: m.At, Group: g.name, Kind: fleet.EventTrace, What: "proxy " + m.Of + " leads to a new master", Why: replay.Waits(m), Marks: []fleet.Mark{m}})
	}
}
