package redis_test

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

func TestHeartbeatReplies(t *testing.T) {
	t.Parallel()
	self, other := fleet.Addr{Host: "n1", Port: 6379}, fleet.Addr{Host: "n2", Port: 6379}
	for _, c := range []struct {
		entry                   redis.Instance
		confirms, replacesOther bool
	}{
		{redis.Instance{Addr: self, Flags: "master"}, true, false},
		{redis.Instance{Addr: self, Flags: "master,failover_in_progress"}, false, false},
		{redis.Instance{Addr: other, Flags: "master"}, false, false},
		{redis.Instance{Addr: other, Flags: "master,failover_in_progress"}, false, true},
	} {
		if c.entry.Confirms(self) != c.confirms || c.entry.ReplacesOther(self) != c.replacesOther {
			t.Errorf("%s with flags %s: want %t, %t", c.entry.Addr, c.entry.Flags, c.confirms, c.replacesOther)
		}
	}
}
