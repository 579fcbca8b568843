package proxy

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/relay"
)

// impactDelay is the time allowed after a master change for waiting commands to be answered.
const impactDelay = 500 * time.Millisecond

// masterChange tracks changes of the masters that a group routes to.
type masterChange struct {
	masters []fleet.Addr
	// lostAt is when routing stopped, and resumedAt when it resumed on a new master. Both are reset once reported.
	lostAt, resumedAt time.Time
}

func (c *masterChange) observe(s discovery.Status, now time.Time) {
	same := slices.Equal(s.Masters, c.masters)
	switch {
	case s.State == fleet.RouteActive && c.masters == nil:
		*c = masterChange{masters: s.Masters}
	case s.State == fleet.RouteActive && same:
		if c.resumedAt.IsZero() {
			c.lostAt = time.Time{}
		}
	default:
		if c.lostAt.IsZero() {
			c.lostAt = now
		}
		if s.State == fleet.RouteActive {
			c.masters, c.resumedAt = s.Masters, now
		}
	}
}

// reportMasterChange records a master change's impact on clients, for `redfleet replay`.
func (g *group) reportMasterChange() {
	c := &g.change
	if c.resumedAt.IsZero() || time.Since(c.resumedAt) < impactDelay {
		return
	}
	i := g.relay.TakeImpact()
	if i.Until.Before(c.lostAt.Add(-impactDelay)) { // predates this change
		i = relay.ClientImpact{}
	}
	e := fleet.TraceEvent{At: c.resumedAt, Word: fleet.MarkWaited, Of: g.p.Config.Name, Count: i.Waited, Errors: i.Errors,
		For: fleet.Duration(i.Longest.Round(time.Millisecond))}
	c.lostAt, c.resumedAt = time.Time{}, time.Time{}
	if i != (relay.ClientImpact{}) || g.relay.HasClients() {
		g.p.publisher.addTrace(fleet.Event{At: e.At, Group: g.route.Group, Kind: fleet.EventTrace,
			What: "proxy " + e.Of + " routes to a new master", Why: replay.DescribeImpact(e), Marks: []fleet.TraceEvent{e}})
	}
}
