package coordinator

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestMovesAreReportedOnce checks that the coordinator records a master change only if the new master's
// agent does not, even after a period without a master.
func TestMovesAreReportedOnce(t *testing.T) {
	t.Parallel()
	now, keys := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), fleet.KeysOf("shop")
	on := func(node string) fleet.Assessment {
		return fleet.Assessment{Name: "main", Master: &fleet.MasterStatus{Node: node}}
	}
	for name, c := range map[string]struct {
		agent string
		at    time.Duration
		want  int
	}{
		"the agent reported it":            {"master is n2, was n1", 0, 0},
		"no agent did":                     {"redis-main-6379 on n2 is master, was replica", 0, 1},
		"an earlier move is no word of it": {"master is n2, was n1", -time.Hour, 1},
	} {
		b, err := records.Encode(fleet.Event{At: now.Add(c.at), Group: "main", What: c.agent})
		errtest.Must(t, err)
		m := masterTracker{master: map[string]string{}, unrecorded: map[string]fleet.Event{}}
		for _, a := range []fleet.Assessment{on("n1"), {Name: "main"}, on("n2"), on("n2")} {
			m.observeGroup(a, false, now)
		}
		m.observeGroup(fleet.Assessment{Name: "new", Master: &fleet.MasterStatus{Node: "n1"}}, false, now)
		m.observeGroup(fleet.Assessment{Name: "new"}, true, now) // recreated with another initial master
		m.observeGroup(fleet.Assessment{Name: "new", Master: &fleet.MasterStatus{Node: "n2"}}, false, now)
		if early := m.dueEvents(keys, nil, now.Add(agentEventTimeout-1)); len(early) > 0 {
			t.Errorf("%s: reported before the agent could: %v", name, early)
		}
		entries := []consul.Entry{{Key: keys.Event("1"), Value: b}}
		got := m.dueEvents(keys, entries, now.Add(agentEventTimeout))
		if len(got) != c.want || c.want == 1 && got[0].What != "master is n2, was n1" {
			t.Errorf("%s: reported %v, want %d", name, got, c.want)
		}
		if again := m.dueEvents(keys, nil, now.Add(time.Hour)); len(again) > 0 {
			t.Errorf("%s: reported again: %v", name, again)
		}
	}
}

// TestARepeatedMoveIsReported checks that an agent's event does not stand for the same move a few seconds later.
func TestARepeatedMoveIsReported(t *testing.T) {
	t.Parallel()
	now, keys := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), fleet.KeysOf("shop")
	var entries []consul.Entry
	for i, move := range []fleet.Move{{From: "n1", To: "n2"}, {From: "n2", To: "n1"}} {
		e := move.Event("main", "redfleet failover, by Ann")
		e.At = now.Add(time.Duration(i-3) * time.Second)
		b, err := records.Encode(e)
		errtest.Must(t, err)
		entries = append(entries, consul.Entry{Key: keys.Event(move.To), Value: b})
	}
	m := masterTracker{master: map[string]string{"main": "n1"}, unrecorded: map[string]fleet.Event{}}
	m.observeGroup(fleet.Assessment{Name: "main", Master: &fleet.MasterStatus{Node: "n2"}}, false, now)
	if got := m.dueEvents(keys, entries, now.Add(agentEventTimeout)); len(got) != 1 {
		t.Errorf("reported %+v", got)
	}
}

// TestAShardsMoveIsReported checks that a shard failover records an event.
func TestAShardsMoveIsReported(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	m := masterTracker{master: map[string]string{}, unrecorded: map[string]fleet.Event{}}
	shard := func(number int, node string) fleet.ShardStatus {
		return fleet.ShardStatus{Shard: number, Slots: fleet.Slots{{First: number, Last: number}}, Master: &fleet.MasterStatus{Node: node, Addr: fleet.Addr{Port: 6380}}}
	}
	for _, node := range []string{"n2", "n3"} {
		m.observeGroup(fleet.Assessment{Name: "main", Shards: []fleet.ShardStatus{shard(1, "n1"), shard(2, node)}}, false, now)
	}
	got := m.dueEvents(fleet.KeysOf("shop"), nil, now.Add(agentEventTimeout))
	if len(got) != 1 || got[0].Kind != fleet.EventFailover || *got[0].Move != (fleet.Move{From: "n2:6380", To: "n3:6380", Shard: 2}) {
		t.Errorf("reported %+v", got)
	}
}
