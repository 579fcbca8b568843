package sentinel

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestAFailoverByLot checks that if only some sentinels can promote, the reason names one for
// SENTINEL FAILOVER after a failed round.
func TestAFailoverByLot(t *testing.T) {
	const round = 40 * time.Second
	for name, tc := range map[string]struct {
		edit func(*fence.Case)
		told bool
	}{
		"the first one can promote none": {func(*fence.Case) {}, true},
		"the round is not over":          {func(c *fence.Case) { c.DownFor = round }, false},
		"all can":                        {func(c *fence.Case) { c.Sentinels[0].Promotable = c.Sentinels[1].Promotable }, false},
		"it is in TILT, and leads none":  {func(c *fence.Case) { c.Sentinels[0].Tilt = true }, false},
		"it is silent":                   {func(c *fence.Case) { c.Sentinels[0].Answered = false }, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := fence.Case{Self: fence.Self{Addr: addr("n1"), HasData: true, HadData: true, ReplID: "L1"},
				Sentinels: names(addr("n1"), 3, canPromote(addr("n2"))), FailoverTimeout: round / 2, DownFor: round + time.Second}
			for i, node := range []string{"a", "b", "c"} {
				c.Sentinels[i].Node = node
			}
			c.Sentinels[0].Promotable = []fleet.Addr{}
			tc.edit(&c)
			d := Topology{}.Return(c)
			told := strings.HasSuffix(d.Reason, "the sentinel on a has no replica to promote, and each attempt has a random leader: to fail over now, send SENTINEL FAILOVER to the sentinel on b")
			if d.Start || d.Rule != "await-failover" || told != tc.told || !told && strings.Contains(d.Reason, "SENTINEL FAILOVER") {
				t.Errorf("%+v", d)
			}
		})
	}
}
