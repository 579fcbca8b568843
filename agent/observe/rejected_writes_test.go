package observe

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

func TestRejectedWrites(t *testing.T) {
	for name, c := range map[string]struct {
		rejects func(second int) bool
		// from and until are the first and last second with a warning.
		from, until int
		promoted    int
	}{
		"errors before the agent started": {rejects: func(int) bool { return false }},
		"a switchover":                    {rejects: func(s int) bool { return s <= 10 }},
		"a switchover and a late client":  {rejects: func(s int) bool { return s <= 8 || s == 40 }},
		"a stuck client":                  {rejects: func(s int) bool { return s <= 101 }, from: 21, until: 161},
		"a slow client":                   {rejects: func(s int) bool { return s%30 == 0 }, from: 120, until: 300},
		"a promotion":                     {rejects: func(int) bool { return true }, promoted: 50, from: 21, until: 49},
	} {
		var r rejectedWrites
		start, count, from, until := time.Now(), int64(1000), 0, 0
		for s := 0; s <= 300; s++ {
			if c.rejects(s) {
				count += 100
			}
			info := &redis.Info{Role: fleet.RoleReplica, ErrorCounts: map[string]int64{redis.ReadOnlyCode: count}}
			if c.promoted > 0 && s >= c.promoted {
				info.Role = fleet.RoleMaster
			}
			if !r.persist(start.Add(time.Duration(s)*time.Second), info) {
				continue
			}
			if until = s; from == 0 {
				from = s
			}
		}
		if from != c.from || until != c.until {
			t.Errorf("%s: a warning from %d to %d s, want from %d to %d s", name, from, until, c.from, c.until)
		}
	}
}
