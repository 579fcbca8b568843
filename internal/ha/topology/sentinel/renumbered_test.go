package sentinel

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestAMasterAtANewAddress covers an address change, which restarts all sentinels. Only a replica's
// link state then shows that it survived with writes that the master may have lost.
func TestAMasterAtANewAddress(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*fence.Case)
		rule string
	}{
		"a replica has lost its link":    {func(*fence.Case) {}, "await-failover"},
		"or has not noticed that yet":    {func(c *fence.Case) { c.Servers[0].LinkDownFor = 0 }, "await-failover"},
		"it was restarted too":           {func(c *fence.Case) { c.Servers[0].LinkDownFor = -1 }, "young-sentinels"},
		"this machine was never off":     {func(c *fence.Case) { c.Self.Rebooted = false }, "young-sentinels"},
		"at its address they would know": {func(c *fence.Case) { c.Self.Renumbered = false }, "young-sentinels"},
	} {
		c := fence.Case{
			Self:      fence.Self{Addr: addr("n1"), HasData: true, Rebooted: true, Renumbered: true},
			DownAfter: 5 * time.Second,
			Sentinels: names(addr("n1"), 3, func(v *fence.SentinelView) { v.Uptime, v.Promotable = time.Second, []fleet.Addr{addr("n2")} }),
			Servers:   []fence.ServerView{{Addr: addr("n2"), Answered: true, Role: fleet.RoleReplica, Keys: 7, LinkDownFor: time.Second}},
		}
		tc.edit(&c)
		if d := fence.Return(Topology{}, c); d.Rule != tc.rule {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
