package sentinel

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestFormerMasterWaitsWhileListed checks that a replaced master stays down while a sentinel sends clients to it.
func TestFormerMasterWaitsWhileListed(t *testing.T) {
	leads := func(c *fence.Case) { c.Sentinels[0].Flags = "master,failover_in_progress" }
	for name, tc := range map[string]struct {
		edit func(*fence.Case)
		held bool
	}{
		"all have switched":         {func(*fence.Case) {}, false},
		"one still names it":        {func(c *fence.Case) { c.Sentinels[0].Names = c.Self.Addr }, true},
		"the leader still lists it": {leads, true},
		"that sentinel is silent":   {func(c *fence.Case) { leads(c); c.Sentinels[0].Answered = false }, false},
		"its wait is almost over": {func(c *fence.Case) {
			leads(c)
			c.DownFor = c.DownAfter + listedMargin - time.Millisecond
		}, true},
		"it has waited long enough": {func(c *fence.Case) { leads(c); c.DownFor = c.DownAfter + listedMargin }, false},
		"it was a replica":          {func(c *fence.Case) { leads(c); c.Self.Follows = addr("n3") }, false},
		"another master failed":     {func(c *fence.Case) { leads(c); c.Sentinels[0].Replicas = []fleet.Addr{c.Self.Addr} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := fence.Case{Self: fence.Self{Addr: addr("n1"), Ran: true}, Sentinels: names(addr("n2"), 3, nil), DownAfter: 5 * time.Second}
			tc.edit(&c)
			if d := decideFollow(c, addr("n2")); (d.Rule == "failover-under-way") != tc.held || d.Start == tc.held {
				t.Errorf("%+v", d)
			}
		})
	}
}
