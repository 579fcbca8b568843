package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

func at(d time.Duration) time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Add(d) }

func host(i, port int) fleet.Addr { return fleet.Addr{Host: fmt.Sprintf("10.0.0.%d", i), Port: port} }

func goal(kind fleet.Kind) *fleet.InstanceGoal {
	g := &fleet.InstanceGoal{ID: fleet.NewInstanceID(kind, "main", 1), Group: "main", Kind: kind, Assigned: fleet.Running, Monitor: &fleet.Monitor{MasterName: "main"}}
	for i := 1; i <= 3; i++ {
		g.Servers = append(g.Servers, fleet.Member{Node: fmt.Sprint("n", i), Addr: host(i, 6379)})
		g.Sentinels = append(g.Sentinels, fleet.Member{Node: fmt.Sprint("n", i), Addr: host(i, 26379), ID: fmt.Sprint("id", i)})
	}
	return g
}

func words(events []fleet.Event) (all []string) {
	for _, e := range events {
		for _, event := range e.Marks {
			all = append(all, strings.Join(strings.Fields(fmt.Sprint(event.Word, " ", event.Of, " ", event.To)), " "))
		}
	}
	return all
}

// TestABurstIsOneEvent also checks that addresses become node names, and that truncated messages
// and other masters are ignored.
func TestABurstIsOneEvent(t *testing.T) {
	buffer, g := NewBuffer("n2"), goal(fleet.KindSentinel)
	buffer.SeePings(g.ID, pingTimes{Began: at(0), Ended: at(0), Master: host(1, 6379), Answer: 4 * time.Second, Pending: 3 * time.Second})
	for _, line := range []string{
		"+sdown master main 10.0.0.1 6379", "+sdown master other 10.0.0.1 6380", "+sdown slave 10.0.0.3:6380 10.0.0.3 6380 @ other 10.0.0.1 6380",
		"+sdown sentinel id1 10.0.0.1 26379 @ main 10.0.0.1 6379", "+odown master main 10.0.0.1 6379 #quorum 2/2", "+new-epoch 7", "+try-failover master main 10.0.0.1 6379",
		"+vote-for-leader id2 7", "+new-epoch 8", "+elected-leader master main 10.0.0.1 6379", "+switch-master main 10.0.0.1 6379 10.0.0.9 6379",
		"+sdown master", "+switch-master main", "+vote-for-leader ", "+new-epoch ",
	} {
		word, text, _ := strings.Cut(line, " ")
		buffer.Record(g, at(0), word, text)
	}
	if early := buffer.Due(at(quiet / 2)); early != nil {
		t.Errorf("before it is over: %v", early)
	}
	events := buffer.Due(at(quiet))
	want := "last-answer n1,unanswered n1,+sdown n1,+sdown n1,+odown n1,+try-failover n1,+vote-for-leader n2,+elected-leader n1,+switch-master n1 10.0.0.9:6379"
	if got := strings.Join(words(events), ","); len(events) != 1 || got != want {
		t.Fatalf("%d events with\n%s, want\n%s", len(events), got, want)
	}
	e := events[0]
	if e.Kind != fleet.EventSentinel || !e.At.Equal(at(0)) || !e.Marks[0].At.Equal(at(-4*time.Second)) || !strings.Contains(e.Why, "is elected failover leader in epoch 7") {
		t.Errorf("%+v", e)
	}
}

// TestAFlappingSentinel checks that events are limited in rate and size, but a master switch is
// still reported immediately.
func TestAFlappingSentinel(t *testing.T) {
	buffer, g := NewBuffer("n2"), goal(fleet.KindSentinel)
	var events []fleet.Event
	const hours = 3 * time.Hour
	for d := time.Duration(0); d < hours; d += time.Second {
		buffer.Record(g, at(d), "+sdown", "slave 10.0.0.3:6379 10.0.0.3 6379 @ main 10.0.0.1 6379")
		buffer.Record(g, at(d), "-sdown", "slave 10.0.0.3:6379 10.0.0.3 6379 @ main 10.0.0.1 6379")
		events = append(events, buffer.Due(at(d))...)
	}
	last := events[len(events)-1]
	b, _ := records.Encode(last)
	if most := int(hours/refillEvery) + saved; len(events) > most || len(events) < most-2 || len(b) > 1<<10 || !strings.Contains(last.Why, "earlier trace events omitted") {
		t.Errorf("%d events, want %d; the last has %d bytes: %s", len(events), most, len(b), last.Why)
	}
	buffer.Record(g, at(hours), "+switch-master", "main 10.0.0.1 6379 10.0.0.2 6379")
	if got := words(buffer.Due(at(hours + quiet))); !slices.Contains(got, "+switch-master n1 n2") {
		t.Errorf("after a move: %q", got)
	}
}

func TestPolls(t *testing.T) {
	master, gone := serverPoll{Role: fleet.RoleMaster}, serverPoll{Gone: true}
	replica := func(of int, up bool, offset int64) serverPoll {
		return serverPoll{Role: fleet.RoleReplica, Master: host(of, 6379), LinkUp: up, Offset: offset}
	}
	for name, c := range map[string]struct {
		forms bool
		polls []serverPoll
		want  string
	}{
		"a master at rest":      {polls: []serverPoll{master, master, master}},
		"a replica at rest":     {polls: []serverPoll{replica(1, true, 1), replica(1, true, 2)}},
		"a bring-up":            {forms: true, polls: []serverPoll{gone, replica(1, false, 0), replica(1, true, 0)}},
		"a replica is started":  {polls: []serverPoll{replica(1, true, 1), gone, {}, replica(1, true, 1)}},
		"a crash, and a return": {polls: []serverPoll{master, gone, gone, {}, replica(1, false, 0), replica(1, true, 0)}, want: "last-seen n2,ended n2,demoted n2 n1,follows n2 n1"},
		"a master stands still": {polls: []serverPoll{master, {}, {}, master}, want: "last-seen n2,silent n2,serves n2"},
		"a promotion": {polls: []serverPoll{replica(1, true, 1), replica(1, true, 2), replica(1, false, 2), {Role: fleet.RoleMaster, Refuses: true}, master},
			want: "last-stream n1 n2,link-lost n2 n1,promoted n2,refuses n2,serves n2"},
	} {
		buffer, g := NewBuffer("n2"), goal(fleet.KindRedis)
		if c.forms {
			g.Seed = &fleet.Seed{}
		}
		for i, p := range c.polls {
			p.Began, p.Ended = at(time.Duration(i)*time.Second), at(time.Duration(i)*time.Second)
			buffer.See(g, p)
		}
		events := buffer.Due(at(time.Hour))
		if got := strings.Join(words(events), ","); got != c.want || got != "" && events[0].Kind != fleet.EventTrace {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
