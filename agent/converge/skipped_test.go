package converge

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSkipsLastUntilAFullSync(t *testing.T) {
	lacking, resyncing := Skips{Lacking: true}, Skips{Lacking: true, Resyncing: true}
	linked, started := Redis{LinkUp: true}, Redis{LinkDownFor: -time.Second}
	for name, c := range map[string]struct {
		before Skips
		server Redis
		failed bool
		want   Skips
	}{
		"a write fails":                 {Skips{}, linked, true, lacking},
		"and then its master":           {Skips{}, Redis{LinkDownFor: time.Second}, true, lacking},
		"a command in its AOF fails":    {Skips{}, started, true, Skips{}},
		"the count is reset":            {lacking, linked, false, lacking},
		"it waits for its full sync":    {resyncing, started, false, resyncing},
		"it has synced":                 {resyncing, linked, false, Skips{}},
		"a write fails after that sync": {resyncing, linked, true, lacking},
		"it is promoted":                {lacking, Redis{Role: fleet.RoleMaster}, true, Skips{}},
	} {
		if got := c.before.Observed(&c.server, c.failed); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestResyncsTakeTurnsAndBackOff(t *testing.T) {
	g := goal(fleet.KindRedis, nil).Instances[0]
	in, now := Instance{Redis: &Redis{Skipped: true, LinkUp: true}}, time.Unix(1e9, 0)
	resyncsAfter := func(want time.Duration) {
		t.Helper()
		in.Memory.Skips = in.Memory.Skips.Observed(in.Redis, true)
		from := now
		for !ResyncDue(&g, in, now) && now.Sub(from) < 2*longestSyncPause {
			now = now.Add(time.Second)
		}
		if got := now.Sub(from).Truncate(time.Minute); got != want {
			t.Fatalf("it restarts after %s, want %s", got, want)
		}
		for _, m := range g.Servers {
			other := g
			if other.Addr = m.Addr; m.Addr != g.Addr && ResyncDue(&other, in, now) {
				t.Fatalf("%s has the same turn", m.Node)
			}
		}
		in.Memory.Skips = in.Memory.Skips.Restarted(&g, true, now)
	}
	for _, minutes := range []time.Duration{0, 1, 2, 4, 8, 16, 32, 64, 64} {
		resyncsAfter(minutes * time.Minute)
	}
	g.Settings++
	resyncsAfter(0)
	resyncsAfter(time.Minute)
}
