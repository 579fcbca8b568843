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

// TestWhichReplicasGetATurnToResync checks that every server of a group gets a turn, unless its restart would not cause
// a full sync.
func TestWhichReplicasGetATurnToResync(t *testing.T) {
	for name, tc := range map[string]struct {
		detached   bool
		appendonly string
		want       bool
	}{
		"a replica":                {false, "yes", true},
		"a replica without an AOF": {false, "no", true},
		"a standby":                {true, "yes", true},
		"a standby without an AOF": {true, "no", false},
	} {
		s := atPromotedSite(situationOf(fleet.KindRedis))
		s.g.Config, s.in.Site.Memory.Detached = fleet.Directives{"appendonly": {tc.appendonly}}, tc.detached
		s.in.Redis, s.in.Memory.Skips.Lacking = &Redis{Skipped: true, LinkUp: true}, true
		hadTurn := map[string]bool{}
		for second := range int64(60) {
			var due []string
			for _, m := range s.g.Servers {
				if s.g.Addr = m.Addr; ResyncDue(&s.g, s.in, time.Unix(1e9+second, 0)) {
					due, hadTurn[m.Node] = append(due, m.Node), true
				}
			}
			if len(due) > 1 {
				t.Fatalf("%s: %v have the same turn", name, due)
			}
		}
		for _, m := range s.g.Servers {
			if hadTurn[m.Node] != tc.want {
				t.Errorf("%s: %s had a turn: %t", name, m.Node, hadTurn[m.Node])
			}
		}
	}
}

func TestAReplicaIsIneligibleBeforeItResyncs(t *testing.T) {
	s := situationOf(fleet.KindRedis).running()
	s.in.Redis = &Redis{Role: fleet.RoleReplica, LinkUp: true, Skipped: true, MayResync: true, Priority: 100}
	s.wantSteps(t, "it is eligible", LowerPriority)
	s.in.Redis.Priority = 0
	s.wantSteps(t, "it is ineligible", Restart)
}
