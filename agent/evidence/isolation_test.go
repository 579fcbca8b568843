package evidence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

// masterOn returns the goal of the server on n1.
func masterOn(sentinels ...string) *fleet.InstanceGoal {
	g := watched(sentinels...)
	g.Addr = addr("n1")
	return g
}

func TestElectorateOf(t *testing.T) {
	const usual = "1 of [n2 n3], or [n2 n3]"
	type goal = *fleet.InstanceGoal
	sentinels := func(nodes ...string) func(goal) { return func(g goal) { *g = *masterOn(nodes...) } }
	config := func(d fleet.Directives) func(goal) { return func(g goal) { g.Config = d } }
	for name, c := range map[string]struct {
		edit  func(goal)
		owner roles.Owner
		want  string
	}{
		"three nodes":         {func(goal) {}, roles.Sentinel, usual},
		"five sentinels":      {sentinels("n1", "n2", "n3", "n4", "n5"), roles.Sentinel, "2 of [n2 n3 n4 n5], or [n2 n3]"},
		"sentinels elsewhere": {sentinels("n4", "n5", "n6"), roles.Sentinel, "2 of [n4 n5 n6], or [n2 n3]"},
		"two sentinels":       {sentinels("n1", "n2"), roles.Sentinel, ""},
		"two servers":         {func(g goal) { g.Servers = g.Servers[:2] }, roles.Sentinel, "1 of [n2 n3], or [n2]"},
		"one server":          {func(g goal) { g.Servers = g.Servers[:1] }, roles.Sentinel, ""},
		"a low quorum":        {func(g goal) { g.Monitor.Quorum = 1 }, roles.Sentinel, usual},
		"a quorum of all":     {func(g goal) { g.Monitor.Quorum = 3 }, roles.Sentinel, ""},
		"TLS is switching":    {func(g goal) { g.TLS.Stage = fleet.TLSSwitched }, roles.Sentinel, usual},
		"shared sentinels": {func(g goal) { g.Shared = &fleet.Shared{Sentinels: g.Sentinels, Joined: []string{"n2"}} },
			roles.Sentinel, "1 of [n2 n2 n3], or [n2 n3]"},
		"synchronous":    {sentinels("n1", "n2"), roles.InSyncSet, "1 of [n2 n3], or []"},
		"a standby":      {func(goal) {}, roles.Standby, ""},
		"forming":        {func(g goal) { g.Seed = &fleet.Seed{} }, roles.InSyncSet, ""},
		"stopping":       {func(g goal) { g.Assigned = fleet.Held }, roles.Sentinel, ""},
		"no member":      {func(g goal) { g.Servers = g.Servers[1:] }, roles.Sentinel, ""},
		"no sentinels":   {func(g goal) { g.Monitor = nil }, roles.Fixed, ""},
		"turned off":     {func(g goal) { g.Monitor.OnIsolation = fleet.OnIsolationContinue }, roles.Sentinel, ""},
		"eviction":       {config(fleet.Directives{"maxmemory-policy": {"allkeys-lru"}}), roles.Sentinel, ""},
		"no eviction":    {config(fleet.Directives{"maxmemory-policy": {"NoEviction"}}), roles.Sentinel, usual},
		"no persistence": {config(fleet.Directives{"appendonly": {"no"}, "save": {""}}), roles.Sentinel, ""},
		"only snapshots": {config(fleet.Directives{"appendonly": {"no"}}), roles.Sentinel, usual},
		"only an AOF":    {config(fleet.Directives{"save": {""}}), roles.Sentinel, usual},
	} {
		g, got := masterOn("n1", "n2", "n3"), ""
		c.edit(g)
		if e, ok := ElectorateOf(g, c.owner); ok {
			got = fmt.Sprintf("%d of %v, or %v", e.Needed, fleet.NodesOf(e.Voters), fleet.NodesOf(e.Replicas))
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestIsolation follows a master for a minute. Times are in milliseconds. Each phase has a letter for each of two
// sentinels and two replicas: c confirms, d denies, w wavers, and - does not answer.
func TestIsolation(t *testing.T) {
	type phase struct {
		from    int
		answers string
	}
	const frozen = "the agent does not run"
	answers := map[byte]Answer{'c': Confirms, 'd': Denies, 'w': Wavers}
	for name, c := range map[string]struct {
		phases                   []phase
		provisional, wasIsolated bool
		want                     string
		// queries counts the queries, if it is not 0.
		queries int
	}{
		"at rest":                   {phases: []phase{{0, "cccc"}}, queries: 123},
		"one node is down":          {phases: []phase{{0, "cccc"}, {1001, "-c-c"}}, queries: 127},
		"the sentinels are down":    {phases: []phase{{0, "cccc"}, {1001, "--cc"}}},
		"the replicas are down":     {phases: []phase{{0, "cccc"}, {1001, "cc--"}}},
		"a switchover begins":       {phases: []phase{{0, "cccc"}, {1001, "ww--"}}},
		"a short partition":         {phases: []phase{{0, "cccc"}, {1001, "----"}, {2700, "cccc"}}},
		"a long partition":          {phases: []phase{{0, "cccc"}, {1001, "----"}}, want: "paused 3000"},
		"one replica is not enough": {phases: []phase{{0, "cccc"}, {1001, "--c-"}}, want: "paused 3000"},
		"it heals": {phases: []phase{{0, "cccc"}, {1001, "----"}, {5000, "-c--"}},
			want: "paused 3000, resumed 5001"},
		"it heals after a failover": {phases: []phase{{0, "cccc"}, {1001, "----"}, {9000, "dddd"}}, want: "paused 3000"},
		"it heals during a failover": {phases: []phase{{0, "cccc"}, {1001, "----"}, {6000, "cwcc"}, {7000, "dddd"}},
			want: "paused 3000"},
		"that failover is given up": {phases: []phase{{0, "cccc"}, {1001, "----"}, {6000, "cwcc"}, {7000, "cccc"}},
			want: "paused 3000, resumed 7001"},
		"its leader goes silent": {phases: []phase{{0, "cccc"}, {1001, "----"}, {6000, "cwcc"}, {6100, "c-c-"}},
			want: "paused 3000, resumed 8000"},
		"the agent had no CPU": {phases: []phase{{0, "cccc"}, {1001, frozen}, {9000, "----"}, {9700, "cccc"}}},
		"the agent keeps stalling": {phases: []phase{{0, "cccc"}, {1001, "----"}, {2100, frozen}, {4000, "----"},
			{4600, frozen}, {7000, "----"}, {7600, "cccc"}}},
		"it was cut off meanwhile":        {phases: []phase{{0, "cccc"}, {1001, frozen}, {9000, "----"}}, want: "paused 10000"},
		"a new master is announced":       {phases: []phase{{0, "dddd"}, {1700, "dcdd"}}},
		"it is never confirmed":           {phases: []phase{{0, "----"}}, want: "paused 2000"},
		"the agent has restarted":         {phases: []phase{{0, "----"}}, wasIsolated: true, want: "paused 1000"},
		"its sentinels have yet to start": {phases: []phase{{0, "--cc"}, {1001, "----"}}, provisional: true},
		"its new sentinels are cut off": {phases: []phase{{0, "c---"}, {1001, "----"}}, provisional: true,
			want: "paused 3000"},
	} {
		e, _ := ElectorateOf(masterOn("n1", "n2", "n3"), roles.Sentinel)
		start := time.Unix(1000, 0)
		s := NewIsolation(e, start, c.provisional)
		if c.wasIsolated {
			s = NewIsolation(e, time.Time{}, c.provisional)
		}
		var changes []string
		current, paused, queries := "", false, 0
		for at := range 60_000 {
			if len(c.phases) > 0 && c.phases[0].from == at {
				current, c.phases = c.phases[0].answers, c.phases[1:]
			}
			if current == frozen {
				continue
			}
			now := start.Add(time.Duration(at) * ms)
			due, next := s.Due(now)
			if !next.After(now) {
				t.Fatalf("%s: at %d, the next step is due in %s", name, at, next.Sub(now))
			}
			if s.Isolated(now) != paused {
				paused = !paused
				changes = append(changes, fmt.Sprint(map[bool]string{true: "paused ", false: "resumed "}[paused], at))
			}
			for _, i := range due {
				if queries++; current[i] != '-' {
					s.Record(i, now, answers[current[i]])
				}
			}
		}
		if got := strings.Join(changes, ", "); got != c.want || c.queries != 0 && queries != c.queries {
			t.Errorf("%s: %q with %d queries, want %q", name, got, queries, c.want)
		}
	}
}

func TestLateConfirmationDoesNotReplaceADenial(t *testing.T) {
	e, _ := ElectorateOf(masterOn("n1", "n2", "n3"), roles.Sentinel)
	now := time.Unix(1000, 0)
	s := NewIsolation(e, now, false)
	s.Record(0, now, Denies)
	if s.Record(0, now.Add(-ms), Confirms); s.Confirmed(now) {
		t.Error("the master is confirmed")
	}
}
