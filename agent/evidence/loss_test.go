package evidence

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const ms = time.Millisecond

// watched returns the goal of a group with servers on n1 to n3, and sentinels on the given nodes.
func watched(sentinels ...string) *fleet.InstanceGoal {
	g := &fleet.InstanceGoal{Assigned: fleet.Running,
		Monitor: &fleet.Monitor{DownAfter: fleet.Duration(5 * time.Second), LostAfter: fleet.Duration(800 * ms)}}
	g.Monitor.Quorum = fleet.Majority(len(sentinels))
	for _, n := range []string{"n1", "n2", "n3"} {
		g.Servers = append(g.Servers, fleet.Member{Node: n, Addr: addr(n)})
	}
	for _, n := range sentinels {
		g.Sentinels = append(g.Sentinels, fleet.Member{Node: n, Addr: fleet.Addr{Host: n, Port: 26379}})
	}
	return g
}

func TestWitnessesOf(t *testing.T) {
	for _, c := range []struct {
		sentinels []string
		want      string
	}{
		{[]string{"n1", "n2", "n3"}, "[n3 n2] 1 true"},
		{[]string{"n2", "n3", "n1"}, "[n3 n2] 1 true"},
		{[]string{"n2", "n3", "n4"}, "[n4 n3 n2] 2 true"},
		{[]string{"n1", "n2", "n3", "n4", "n5"}, "[n5 n4 n3 n2] 2 true"},
		{[]string{"n1", "n2"}, "[n2] 0 false"},
	} {
		w, ok := WitnessesOf(watched(c.sentinels...), addr("n1"))
		var nodes []string
		for _, m := range w.Members {
			nodes = append(nodes, m.Node)
		}
		if got := fmt.Sprint(nodes, w.Renew, ok); got != c.want {
			t.Errorf("sentinels %v: %s, want %s", c.sentinels, got, c.want)
		}
	}
}

func TestOneReplicaIsEnoughForWitnesses(t *testing.T) {
	g := watched("n1", "n2", "n3")
	g.Servers = g.Servers[:2]
	if _, ok := WitnessesOf(g, addr("n1")); !ok {
		t.Error("a group of two servers and three sentinels does not detect a lost node")
	}
}

// TestWitnessesMustAgree checks that a deputy cannot see the heartbeats of a master with another goal.
func TestWitnessesMustAgree(t *testing.T) {
	usual, _ := WitnessesOf(watched("n1", "n2", "n3"), addr("n1"))
	for name, c := range map[string]struct {
		edit func(*fleet.InstanceGoal)
		on   bool
	}{
		"off":                {func(g *fleet.InstanceGoal) { g.Monitor.LostAfter = 0 }, false},
		"short down-after":   {func(g *fleet.InstanceGoal) { g.Monitor.DownAfter = fleet.Duration(3 * time.Second) }, false},
		"no sentinels":       {func(g *fleet.InstanceGoal) { g.Monitor = nil }, false},
		"forming":            {func(g *fleet.InstanceGoal) { g.Seed = &fleet.Seed{} }, false},
		"shared sentinels":   {func(g *fleet.InstanceGoal) { g.Shared = &fleet.Shared{} }, false},
		"joining sentinels":  {func(g *fleet.InstanceGoal) { g.Joining = &fleet.Joining{} }, false},
		"leaving":            {func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }, false},
		"TLS is ready":       {func(g *fleet.InstanceGoal) { g.TLS.Stage = fleet.TLSReady }, false},
		"TLS is switched":    {func(g *fleet.InstanceGoal) { g.TLS.Stage = fleet.TLSSwitched }, false},
		"a low quorum":       {func(g *fleet.InstanceGoal) { g.Monitor.Quorum = 1 }, false},
		"too few witnesses":  {func(g *fleet.InstanceGoal) { g.Monitor.Quorum = 3 }, false},
		"no replica":         {func(g *fleet.InstanceGoal) { g.Servers = g.Servers[:1] }, false},
		"unknown master":     {func(g *fleet.InstanceGoal) { g.Servers = g.Servers[1:] }, false},
		"another lost_after": {func(g *fleet.InstanceGoal) { g.Monitor.LostAfter = fleet.Duration(time.Second) }, true},
		"another deputy":     {func(g *fleet.InstanceGoal) { slices.Reverse(g.Sentinels) }, true},
	} {
		g := watched("n1", "n2", "n3")
		c.edit(g)
		if w, on := WitnessesOf(g, addr("n1")); on != c.on || w.Prefix == usual.Prefix {
			t.Errorf("%s: %t, prefix %q", name, on, w.Prefix)
		}
	}
}

func TestDecideLoss(t *testing.T) {
	both := []string{"n2", "n3"}
	for name, c := range map[string]struct {
		silent []string
		edit   func(*Case)
		want   string
	}{
		"a majority is silent":            {both, func(*Case) {}, "ask"},
		"on_crash does not apply":         {both, func(c *Case) { c.Monitor.OnCrash = fleet.OnCrashRestart }, "ask"},
		"too soon":                        {both, func(c *Case) { c.SinceEnd = -ms }, "not-silent"},
		"too late":                        {both, func(c *Case) { c.SinceEnd = 2 * time.Second }, "too-late"},
		"exactly at lost_after":           {both, func(c *Case) { c.SinceEnd = 0 }, "ask"},
		"silent for half of lost_after":   {both, func(c *Case) { c.Sentinels[1].Silence = 400 * ms }, "ask"},
		"only the deputy":                 {both[1:], func(*Case) {}, "not-silent"},
		"a witness is unreachable":        {both, func(c *Case) { c.Sentinels[1].Answered = false }, "not-silent"},
		"the master replied to a witness": {both, func(c *Case) { c.Sentinels[1].Silence = 399 * ms }, "not-silent"},
		"the quorum is higher":            {both, func(c *Case) { c.Monitor.Quorum = 3 }, "not-silent"},
		"a failover is running":           {both, func(c *Case) { c.Sentinels[1].Flags += ",failover_in_progress" }, "failover-under-way"},
		"a replica was promoted":          {both, func(c *Case) { c.Servers[0].Role = fleet.RoleMaster }, "other-master"},
		"a replica has no link":           {both, func(c *Case) { c.Servers[0].LinkDownFor = 5 * time.Second }, "no-sentinel"},
		"only its own sentinel is asked":  {both, func(c *Case) { c.Sentinels[2].Tilt = true }, "no-sentinel"},
	} {
		d := DecideLoss(crash(func(in *Case) {
			in.Last, in.Claimed, in.Monitor.LostAfter, in.Sentinels[0].Answered = Last{}, "n3", fleet.Duration(800*ms), false
			c.edit(in)
		}), c.silent)
		if d.Rule != c.want || (d.Verdict == Ask) != (c.want == "ask") || d.Verdict == Ask && d.Sentinel != "n3" {
			t.Errorf("%s: %+v, want %s", name, d, c.want)
		}
		if strings.Contains(d.Reason, "n1 is lost") != (c.want == "ask") {
			t.Errorf("%s: the reason is %q", name, d.Reason)
		}
	}
}

// TestLease sends heartbeats for 30 s, and checks when the state changes. Times are in milliseconds, and witness 0 is
// the deputy's sentinel.
func TestLease(t *testing.T) {
	type reply int
	const none, confirm, contest reply = 0, 1, 2
	cut := func(from, to int, then [2]reply) func(int, int) reply {
		return func(at, witness int) reply {
			switch {
			case at < from:
				return confirm
			case at < to:
				return none
			}
			return then[witness]
		}
	}
	for name, c := range map[string]struct {
		replies func(at, witness int) reply
		want    string
		// sent counts the heartbeats, if it is not 0.
		sent int
	}{
		"at rest":               {cut(0, 0, [2]reply{confirm, confirm}), "held 1", 161},
		"never confirmed":       {cut(0, 0, [2]reply{contest, none}), "", 76},
		"one witness is enough": {cut(1001, 1001, [2]reply{none, confirm}), "held 1", 0},
		"a switchover begins":   {cut(1001, 1001, [2]reply{contest, confirm}), "held 1", 0},
		"a short gap":           {cut(1001, 1500, [2]reply{confirm, confirm}), "held 1", 0},
		"the deputy confirms":   {cut(1001, 2000, [2]reply{confirm, confirm}), "held 1, lapsed 1600, held 2351", 0},
		"the deputy stays away": {cut(1001, 2000, [2]reply{none, confirm}), "held 1, lapsed 1600, held 3501", 0},
		"the deputy fails over": {cut(1001, 2000, [2]reply{contest, confirm}), "held 1, lapsed 1600, abandoned 21601", 0},
		"the peers stay away":   {cut(1001, 2000, [2]reply{none, none}), "held 1, lapsed 1600, abandoned 11601", 0},
	} {
		g := watched("n1", "n2", "n3")
		w, _ := WitnessesOf(g, addr("n1"))
		l, start, state, got, sent := NewLease(*g.Monitor, w), time.Unix(1000, 0), Unconfirmed, "", 0
		for at := 0; at < 30_000 && state != Abandoned; at++ {
			now := start.Add(time.Duration(at) * ms)
			if is := l.State(now); is != state {
				state, got = is, got+fmt.Sprintf(", %s %d", []string{"", "held", "lapsed", "abandoned"}[is], at)
				if !strings.HasPrefix(", "+c.want, got) {
					break // the first wrong change is reported below
				}
			}
			due, next := l.Due(now)
			if !next.After(now) || state == Held && next.After(l.expiry()) {
				t.Fatalf("%s: at %d, the next step is due in %s", name, at, next.Sub(now))
			}
			for _, i := range due {
				if sent++; c.replies(at, i) != none {
					l.Record(now, i, now, c.replies(at, i) == confirm)
				}
			}
		}
		if got = got[min(2, len(got)):]; got != c.want || c.sent != 0 && sent != c.sent {
			t.Errorf("%s: %q with %d heartbeats, want %q", name, got, sent, c.want)
		}
	}
}

// TestLateReplyShowsTheLapse checks an agent that was frozen: a deputy may have acted before the lease was renewed.
func TestLateReplyShowsTheLapse(t *testing.T) {
	g := watched("n1", "n2", "n3")
	w, _ := WitnessesOf(g, addr("n1"))
	l, start := NewLease(*g.Monitor, w), time.Unix(1000, 0)
	l.Record(start, 0, start, true)
	l.State(start)
	l.Record(start.Add(700*ms), 0, start.Add(200*ms), true)
	if got := l.State(start.Add(700 * ms)); got != Lapsed {
		t.Errorf("the state is %d", got)
	}
}

// heldLease returns a lease whose first heartbeats both witnesses confirmed at start. It expires 600 ms later.
func heldLease(start time.Time) *Lease {
	g := watched("n1", "n2", "n3")
	w, _ := WitnessesOf(g, addr("n1"))
	l := NewLease(*g.Monitor, w)
	l.Record(start, 0, start, true)
	l.Record(start, 1, start, true)
	l.State(start)
	return l
}

// TestHeartbeatSchedule follows a lease whose witnesses stop replying. Times are in milliseconds.
func TestHeartbeatSchedule(t *testing.T) {
	start := time.Unix(1000, 0)
	l := heldLease(start)
	for _, step := range []struct {
		name     string
		at, next int
		to       []int
		confirm  bool
	}{
		{"each witness gets a first heartbeat", 200, 250, []int{0, 1}, true},
		{"nothing is due until the next interval", 250, 400, nil, false},
		{"at rest, the deputy's sentinel is enough", 400, 450, []int{0}, false},
		{"without its reply, all are tried", 450, 500, []int{0, 1}, false},
		{"the expiry comes before the next retry", 780, 800, []int{0, 1}, false},
	} {
		now := start.Add(time.Duration(step.at) * ms)
		to, next := l.Due(now)
		if !slices.Equal(to, step.to) || next.Sub(start) != time.Duration(step.next)*ms {
			t.Fatalf("%s: heartbeats to %v, and the next step at %s", step.name, to, next.Sub(start))
		}
		for _, i := range to {
			if step.confirm {
				l.Record(now, i, now, true)
			}
		}
	}
}

// TestARenewalJustBeforeThePauseEnds checks that a confirmed master keeps its lease, even if the agent notices the
// confirmation only after the limit of the pause.
func TestARenewalJustBeforeThePauseEnds(t *testing.T) {
	start := time.Unix(1000, 0)
	l := heldLease(start)
	if got := l.State(start.Add(time.Second)); got != Lapsed {
		t.Fatalf("the state without replies is %d", got)
	}
	end := l.abandonAt()
	for _, at := range []time.Time{end.Add(-RequestWindow - 2*ms), end.Add(-ms)} {
		l.Record(at, 0, at, true)
	}
	if got := l.State(end.Add(ms)); got != Held {
		t.Errorf("the state is %d", got)
	}
}
