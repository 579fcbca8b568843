package sim

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestClusterSeeds runs some seeds; `make sim TOPOLOGY=cluster` runs many.
func TestClusterSeeds(t *testing.T) {
	n := 4
	if raceEnabled {
		n = 1
	}
	cover := NewCoverage()
	for seed := range uint64(n) {
		s := NewClusterSchedule(seed + 1)
		if again, err := ParseSchedule(s.String()); err != nil || again.String() != s.String() {
			t.Errorf("the schedule is not read as it was written: %v\n%s", err, s)
		}
		r := run(t, s, false)
		if cover.Add(r.Coverage); len(r.Violations) > 0 {
			t.Errorf("%s\n%s", strings.Join(r.Violations, "\n"), s)
		}
	}
	if cover.Rules[wholeAtLast] == 0 || cover.Safe == 0 {
		t.Errorf("the runs did not come far:\n%s", cover)
	}
}

// pair returns the master and replica of a shard that owns all slots.
func pair(ofMaster, ofReplica map[string]string) []clusterMember {
	n := &node{}
	return []clusterMember{
		{node: n, id: "a", name: "a", running: true, state: redismodel.Seat{ID: "a", Slots: fleet.AllSlots(), Serves: true, Keys: ofMaster}},
		{node: n, id: "b", name: "b", running: true, state: redismodel.Seat{ID: "b", Follows: "a", Linked: true, Serves: true, Keys: ofReplica}},
	}
}

// TestLedger checks which key losses are excused.
func TestLedger(t *testing.T) {
	has := map[string]string{"k": "v"}
	both, empty := pair(has, has), pair(nil, nil)
	for name, c := range map[string]struct {
		before []clusterMember
		faults func(l *ledger)
		broken bool
	}{
		"a key that both had":              {both, func(*ledger) {}, true},
		"a key that the replica never had": {pair(has, nil), func(*ledger) {}, false},
		"one copy was taken":               {both, func(l *ledger) { l.recordLostCopies(both[0], nil, false, empty) }, true},
		"both were taken": {both, func(l *ledger) {
			l.recordLostCopies(both[0], nil, false, both)
			l.recordLostCopies(both[1], nil, false, empty)
		}, false},
		"the second one is on its disk": {both, func(l *ledger) {
			l.recordLostCopies(both[0], nil, false, both)
			l.recordLostCopies(both[1], map[string]bool{"k": true}, false, empty)
		}, true},
		"the first was made good in between": {both, func(l *ledger) {
			l.recordLostCopies(both[0], nil, false, both)
			l.settle(both[0], both)
			l.recordLostCopies(both[1], nil, false, both)
		}, true},
		"torn while a server has it": {both, func(l *ledger) { l.recordLostCopies(both[0], nil, true, both) }, true},
		"torn while none has it":     {both, func(l *ledger) { l.recordLostCopies(both[0], nil, true, empty) }, false},
	} {
		w := &World{dir: "/nowhere", hosts: map[string]*host{}}
		l := newLedger(w)
		l.acknowledged("k")
		l.settle(c.before[0], c.before)
		c.faults(l)
		if l.checkComplete(empty[0], nil); len(w.failures) > 0 != c.broken {
			t.Errorf("%s: %q", name, w.failures)
		}
	}
}

// TestWhole checks the reason reported for each kind of unhealthy cluster.
func TestWhole(t *testing.T) {
	for want, edit := range map[string]func(master, replica *redismodel.Seat){
		"":                        func(_, _ *redismodel.Seat) {},
		"b does not serve":        func(_, r *redismodel.Seat) { r.Serves = false },
		"b has no link to a":      func(_, r *redismodel.Seat) { r.Linked = false },
		"a has the open slots 7":  func(m, _ *redismodel.Seat) { m.Open = fleet.SlotsOf(7) },
		"nobody owns the slots 7": func(m, _ *redismodel.Seat) { m.Slots = m.Slots.Without(fleet.SlotsOf(7)) },

		"b claims slots that another one claims": func(_, r *redismodel.Seat) { r.Slots = fleet.SlotsOf(7) },
	} {
		members := pair(nil, nil)
		if edit(&members[0].state, &members[1].state); whyUnhealthy(members) != want {
			t.Errorf("%q, want %q", whyUnhealthy(members), want)
		}
	}
}
