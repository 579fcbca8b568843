package observe

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/topology/replication"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/rdbtest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestServerThatLoads checks that the fence does not mistake a loading server, whose INFO shows no
// keys, for an empty one (promise no-empty-master).
func TestServerThatLoads(t *testing.T) {
	addr := fleet.Addr{Host: "n2", Port: 6379}
	view := redis.ServerView(fleet.Member{Addr: addr}, redis.Info{Role: fleet.RoleReplica, Loading: true, ReplID: "a"}, nil)
	d := fence.Return(replication.Topology{}, fence.Case{
		Self:    fence.Self{Addr: fleet.Addr{Host: "n1", Port: 6379}},
		Servers: []fence.ServerView{view},
	})
	if !view.Answered || d.Start || d.Rule != "no-empty-master" {
		t.Errorf("with a server that loads, an empty master gets %+v", d)
	}
}

// TestOnlyTheProbe checks that a lone probe key is distinguished from client data, also on a
// disconnected replica (no-empty-master).
func TestOnlyTheProbe(t *testing.T) {
	server, at := redistest.Serve(t, t.TempDir(), "pw")
	g := fleet.InstanceGoal{Group: "main", Addr: fleet.Addr{Host: "n1", Port: 6379}, Servers: []fleet.Member{{Node: "n2", Addr: at}}}
	probe := fleet.ProbeKey("main")
	for _, step := range []struct {
		do   []any
		keys int64
		want bool
	}{
		{[]any{"PING"}, 0, false},
		{[]any{"SET", "k", "1"}, 1, false},
		{[]any{"SET", probe, "1"}, 2, false},
		{[]any{"DEL", "k"}, 1, true},
		{[]any{"REPLICAOF", "127.0.0.1", "1"}, 1, true},
	} {
		server.Do(step.do...)
		var views []fence.ServerView
		waittest.For(t, waittest.Limit, "the server answers within askTimeout", func() bool {
			views = queryServers(t.Context(), redis.Network{Dialer: Machine{}}, g, "pw")
			return len(views) == 1 && views[0].Answered
		})
		if views[0].Keys != step.keys || views[0].OnlyProbe != step.want {
			t.Errorf("after %v: %+v, want %d keys, only the probe: %v", step.do, views, step.keys, step.want)
		}
	}
}

// TestAsksNobody checks that only a first start in a group without writes skips querying the peers
// (promise no-empty-master).
func TestAsksNobody(t *testing.T) {
	me, other := fleet.Addr{Host: "n1", Port: 6379}, fleet.Addr{Host: "n2", Port: 6379}
	data := converge.Disk{Dataset: fleet.Dataset{Present: true}}
	runs, voter := map[fleet.Addr]bool{other: true}, fleet.Addr{Host: "n2", Port: 26379}
	for name, tc := range map[string]struct {
		seed *fleet.Seed
		in   converge.Instance
		want bool
	}{
		"the group serves":                           {nil, converge.Instance{}, false},
		"the elected master":                         {&fleet.Seed{Master: me, Fresh: true}, converge.Instance{}, true},
		"the elected master, and a server runs":      {&fleet.Seed{Master: me, Fresh: true}, converge.Instance{Listening: runs}, false},
		"a replica":                                  {&fleet.Seed{Master: other, Fresh: true}, converge.Instance{Listening: runs}, true},
		"a replica, and a sentinel runs":             {&fleet.Seed{Master: other, Fresh: true}, converge.Instance{Listening: map[fleet.Addr]bool{other: true, voter: true}}, false},
		"it ran before":                              {&fleet.Seed{Master: other, Fresh: true}, converge.Instance{Memory: converge.Memory{Started: true}}, false},
		"the elected master of a group written to":   {&fleet.Seed{Master: me, Fresh: true, Written: true}, converge.Instance{}, false},
		"a replica of a group written to":            {&fleet.Seed{Master: other, Fresh: true, Written: true}, converge.Instance{}, false},
		"with data, in a group that began with data": {&fleet.Seed{Master: other}, converge.Instance{Disk: data}, false},
		"without, in a group that began with data":   {&fleet.Seed{Master: other}, converge.Instance{}, true},
		"with data not seen at a fresh election":     {&fleet.Seed{Master: other, Fresh: true}, converge.Instance{Disk: data}, false},
	} {
		t.Run(name, func(t *testing.T) {
			g := fleet.InstanceGoal{Kind: fleet.KindRedis, Addr: me, Seed: tc.seed, Sentinels: []fleet.Member{{Addr: voter}}}
			if got := canSkipPeers(g, tc.in); got != tc.want {
				t.Errorf("canSkipPeers = %v, want %v", got, tc.want)
			}
		})
	}
}

// TestAwaits checks that a sentinel awaits only a server that it promoted and then marked as down.
// Before the promotion, the server is merely chosen. The flags are from Redis 7.0.15.
func TestAwaits(t *testing.T) {
	me, old, other := fleet.Addr{Host: "n1", Port: 6379}, fleet.Addr{Host: "n2", Port: 6379}, fleet.Addr{Host: "n3", Port: 6379}
	for name, tc := range map[string]struct {
		self, names, entry fleet.Addr
		flags, replica     string
		want               bool
	}{
		"promoted, and down since":              {me, me, old, "s_down,master,failover_in_progress,force_failover", "s_down,slave,disconnected,promoted", true},
		"not counted as down yet":               {me, me, old, "master,failover_in_progress", "slave,disconnected,promoted", false},
		"not promoted yet, only chosen":         {me, old, old, "master,failover_in_progress", "s_down,slave,promoted", false},
		"another one was promoted":              {me, other, old, "master,failover_in_progress", "s_down,slave", false},
		"its entry is no promoted one's":        {me, me, old, "master,failover_in_progress", "s_down,slave,disconnected", false},
		"the failover is over":                  {me, me, old, "master", "s_down,slave,disconnected,promoted", false},
		"a failover away from it":               {me, me, me, "o_down,master,failover_in_progress", "s_down,slave,disconnected,promoted", false},
		"it is asked about another one's place": {other, me, old, "master,failover_in_progress", "s_down,slave,disconnected,promoted", false},
	} {
		t.Run(name, func(t *testing.T) {
			info := redis.View{Master: redis.Instance{Addr: tc.entry, Flags: tc.flags}, Replicas: []redis.Instance{{Addr: me, Flags: tc.replica}}}
			info.Report.Master = tc.names
			v := sentinelView(fleet.Member{Node: "n3"}, tc.self, info)
			if v.Awaits != tc.want {
				t.Errorf("%+v", v)
			}
			if v.Chose != (name == "not promoted yet, only chosen") {
				t.Errorf("chosen: %v", v.Chose)
			}
		})
	}
}

// TestReaches checks that only member sentinels not marked as down are listed.
func TestReaches(t *testing.T) {
	at := func(host string) fleet.Addr { return fleet.Addr{Host: host, Port: 26379} }
	members := []fleet.Member{{Node: "n1", Addr: at("h1")}, {Node: "n2", Addr: at("h2")}, {Node: "n3", Addr: at("h3")}}
	got := reaches(members, []fleet.SeenInstance{
		{Addr: at("h1"), Flags: "s_down,sentinel,disconnected"}, {Addr: at("h2"), Flags: "sentinel"}, {Addr: at("ghost"), Flags: "sentinel"},
	})
	if !slices.Equal(got, []string{"n2"}) {
		t.Errorf("%v", got)
	}
}

// TestIsOnline checks that a master has replied to a sentinel if its last reply is older than the
// pending PING. Equal ages date from the entry's creation, and the old master's entry does not
// count.
func TestIsOnline(t *testing.T) {
	me, other := fleet.Addr{Host: "n1", Port: 6379}, fleet.Addr{Host: "n2", Port: 6379}
	for name, tc := range map[string]struct {
		entry           fleet.Addr
		pending, answer time.Duration
		want            bool
	}{
		"it answered, and ended":              {me, 454 * time.Millisecond, 1505 * time.Millisecond, true},
		"it answers":                          {me, 0, 103 * time.Millisecond, true},
		"it never did":                        {me, 2010 * time.Millisecond, 2010 * time.Millisecond, false},
		"the one that it takes over from did": {other, 454 * time.Millisecond, 1505 * time.Millisecond, false},
	} {
		t.Run(name, func(t *testing.T) {
			info := redis.View{Master: redis.Instance{Addr: tc.entry, PingPending: tc.pending, LastAnswer: tc.answer}}
			info.Report.Master = me
			if v := sentinelView(fleet.Member{Node: "n3"}, me, info); v.Heard != tc.want {
				t.Errorf("%+v", v)
			}
		})
	}
}

// TestSilenceOfSelf checks that the reply ages of the master and the local instance come from the
// right Sentinel entries.
func TestSilenceOfSelf(t *testing.T) {
	me, other := fleet.Addr{Host: "n1", Port: 6379}, fleet.Addr{Host: "n2", Port: 6379}
	info := redis.View{Master: redis.Instance{LastAnswer: time.Second}, Replicas: []redis.Instance{
		{Addr: other, LastAnswer: time.Minute}, {Addr: me, LastAnswer: time.Hour},
	}}
	if v := sentinelView(fleet.Member{Node: "n3"}, me, info); v.Silence != time.Second || v.SelfSilence != time.Hour {
		t.Errorf("%+v", v)
	}
	if v := sentinelView(fleet.Member{Node: "n3"}, fleet.Addr{Host: "n3", Port: 6379}, info); v.SelfSilence != 0 {
		t.Errorf("of one that it does not know: %+v", v)
	}
}

// TestFilesThatNobodyLoads checks that an AOF without a manifest blocks the start, because the
// engine would start empty.
func TestFilesThatNobodyLoads(t *testing.T) {
	id := fleet.NewInstanceID(fleet.KindRedis, "main", 6379)
	o := &Observer{DataDir: t.TempDir()}
	dir := filepath.Join(o.DataDir, string(id))
	err := errors.Join(os.MkdirAll(filepath.Join(dir, "appendonlydir"), 0o700),
		os.WriteFile(filepath.Join(dir, "redis.conf"), []byte("port 6379\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "appendonlydir", "appendonly.aof.1.incr.aof"), []byte(rdbtest.Set("key")), 0o600))
	errtest.Must(t, err)
	d, err := o.Disk(fleet.InstanceGoal{ID: id, Kind: fleet.KindRedis}, converge.Memory{})
	if err == nil || !strings.Contains(err.Error(), "restore the manifest") || !d.Dataset.Present || d.NoRole {
		t.Errorf("%+v, %v", d, err)
	}
}

// TestChosenWithoutAnAnswer checks that a sentinel's choice is remembered until it replies again.
func TestChosenWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	s := instanceState{}
	for n, tt := range []struct{ answered, chose, want bool }{{false, false, false}, {true, true, true}, {false, false, true}, {false, false, true}, {true, false, false}, {false, false, false}} {
		views := []fence.SentinelView{{Node: "n1", Answered: tt.answered, Chose: tt.chose}, {Node: "n2"}}
		if s.keepChosen(views); views[0].Chose != tt.want || views[1].Chose {
			t.Errorf("look %d: %+v", n+1, views)
		}
	}
}
