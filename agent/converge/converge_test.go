package converge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

func addr(host string, port int) fleet.Addr { return fleet.Addr{Host: host, Port: port} }

const group = "0b7e"

// goal builds the goal of node n1 in a group of three.
func goal(kind fleet.Kind, edit func(*fleet.InstanceGoal)) fleet.Goal {
	g := fleet.InstanceGoal{
		Group: "main", GroupID: group, Kind: kind, Topology: fleet.Sentinel, Engine: "redis", Assigned: fleet.Running,
		Addr: addr("n1", 6379), Monitor: &fleet.Monitor{MasterName: "main", Quorum: 2, DownAfter: fleet.Duration(5 * time.Second)},
	}
	for _, n := range []string{"n1", "n2", "n3"} {
		g.Servers = append(g.Servers, fleet.Member{Node: n, Addr: addr(n, 6379)})
		g.Sentinels = append(g.Sentinels, fleet.Member{Node: n, Addr: addr(n, 26379), ID: "id-" + n})
	}
	if kind == fleet.KindSentinel {
		g.Addr = addr("n1", 26379)
	}
	g.ID = fleet.NewInstanceID(kind, "main", g.Addr.Port)
	if edit != nil {
		edit(&g)
	}
	return fleet.Goal{Node: "n1", Instances: []fleet.InstanceGoal{g}}
}

func seeded(master string, fresh bool) func(*fleet.InstanceGoal) {
	return func(g *fleet.InstanceGoal) {
		g.Seed = &fleet.Seed{Master: addr(master, 6379), Fresh: fresh, Probe: "p1"}
	}
}

func votes(master string) []fence.SentinelView {
	var out []fence.SentinelView
	for _, n := range []string{"n1", "n2", "n3"} {
		out = append(out, fence.SentinelView{Node: n, Answered: true, Names: addr(master, 6379), Uptime: time.Hour})
	}
	return out
}

func TestPlan(t *testing.T) {
	now := time.Unix(1000, 0)
	up := fleet.UnitStatus{State: fleet.UnitActive}
	all := map[fleet.Addr]bool{}
	for _, n := range []string{"n1", "n2", "n3"} {
		all[addr(n, 6379)], all[addr(n, 26379)] = true, true
	}
	cases := map[string]struct {
		goal   fleet.Goal
		in     Instance
		steps  []Kind
		follow fleet.Addr
		reason string
	}{
		"nothing there: install":     {goal(fleet.KindRedis, seeded("n1", true)), Instance{}, []Kind{Install}, fleet.Addr{}, "is not installed"},
		"elected master: start":      {goal(fleet.KindRedis, seeded("n1", true)), Instance{Identity: group}, []Kind{StartRedis}, fleet.Addr{}, "elected"},
		"replica waits for a master": {goal(fleet.KindRedis, seeded("n2", true)), Instance{Identity: group, DownSince: now}, nil, fleet.Addr{}, "to listen"},
		"replica waits a second only": {goal(fleet.KindRedis, seeded("n2", true)), Instance{Identity: group, DownSince: now.Add(-time.Second)},
			[]Kind{StartRedis}, addr("n2", 6379), "elected"},
		"replica starts when the master listens": {goal(fleet.KindRedis, seeded("n2", true)), Instance{Identity: group, DownSince: now, Listening: all},
			[]Kind{StartRedis}, addr("n2", 6379), "elected"},
		"another group's directory is left alone": {goal(fleet.KindRedis, seeded("n1", true)), Instance{Identity: "ffff"}, nil, fleet.Addr{}, "belongs to group ffff"},
		"a used port is left alone":               {goal(fleet.KindRedis, seeded("n1", true)), Instance{Identity: group, PortOwner: "pid 7 (redis-server)"}, nil, fleet.Addr{}, "in use by pid 7"},
		"a wrong address is not a used port":      {goal(fleet.KindRedis, seeded("n1", true)), Instance{Identity: group, WrongAddress: "it is a clone"}, nil, fleet.Addr{}, "it is a clone"},
		"what systemd is starting is left to its fence": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActivating}, Memory: Memory{Started: true}, Sentinels: votes("n2"),
				Disk: Disk{Dataset: fleet.Dataset{Present: true}}}, nil, fleet.Addr{}, "systemd is starting it: "},
		"a replay in the boot fence is reported": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActivating}, Memory: Memory{Started: true, Replays: 1},
				Sentinels: votes("n2"), Disk: Disk{Dataset: fleet.Dataset{Present: true}}}, nil, fleet.Addr{}, ReasonReplaying},
		"a start blocked by the boot fence reports the fence's reason": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActivating}, Memory: Memory{Started: true, HadData: true},
				Disk: Disk{Dataset: fleet.Dataset{Present: true}}, Sentinels: make([]fence.SentinelView, 3)}, nil, fleet.Addr{}, "2 must agree"},
		"untrusted facts come before another group's directory": {goal(fleet.KindRedis, nil), Instance{Problem: "damaged", Identity: "ffff"}, nil, fleet.Addr{}, "damaged"},
		"a used port is left alone by a sentinel too": {goal(fleet.KindSentinel, nil), Instance{Identity: group, PortOwner: "pid 7 (redis-sentinel)", Memory: Memory{Started: true}},
			nil, fleet.Addr{}, "in use by pid 7"},
		"a crashed sentinel of a forming group starts from its own file": {goal(fleet.KindSentinel, seeded("n1", true)),
			Instance{Identity: group, Memory: Memory{Started: true}, DownSince: now}, []Kind{StartSentinel}, fleet.Addr{}, "had stopped"},
		"without sentinels a master returns": {goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Topology, g.Monitor, g.Sentinels = fleet.Replication, nil, nil }),
			Instance{Identity: group, Memory: Memory{Started: true, HadData: true}, Disk: Disk{Dataset: fleet.Dataset{Present: true}}}, []Kind{StartRedis}, fleet.Addr{}, "no failover"},
		"AOF is enabled if the spec enables it": {goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{"appendonly": {"yes"}} }),
			Instance{Identity: group, Unit: up, Disk: Disk{PassedOver: true}, Redis: &Redis{Role: fleet.RoleMaster}}, []Kind{EnableAOF}, fleet.Addr{}, ""},
		"AOF is a sync's own to turn on": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Disk: Disk{PassedOver: true}, Redis: &Redis{Role: fleet.RoleReplica}}, nil, fleet.Addr{}, ""},
		"AOF stays off if the spec disables it": {goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{"appendonly": {"no"}} }),
			Instance{Identity: group, Unit: up, Disk: Disk{PassedOver: true}, Redis: &Redis{Role: fleet.RoleMaster}}, nil, fleet.Addr{}, ""},
		"AOF goes off where it was on for a start": {goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{"appendonly": {"no"}} }),
			Instance{Identity: group, Unit: up, Memory: Memory{LoadedAOF: true}, Redis: &Redis{Role: fleet.RoleMaster, AOF: true}}, []Kind{DisableAOF}, fleet.Addr{}, ""},
		"manually enabled AOF stays on": {goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{"appendonly": {"no"}} }),
			Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleMaster, AOF: true}}, nil, fleet.Addr{}, ""},
		"untrusted facts change nothing": {goal(fleet.KindRedis, nil), Instance{Problem: "damaged"}, nil, fleet.Addr{}, "damaged"},
		"a process that does not answer is left alone": {goal(fleet.KindRedis, nil), Instance{Identity: group, Unit: up, Memory: Memory{Started: true}},
			nil, fleet.Addr{}, "not responding"},
		"a loading server is left alone": {goal(fleet.KindRedis, nil), Instance{Identity: group, Unit: up, Redis: &Redis{Loading: true}}, nil, fleet.Addr{}, "not responding"},
		"a crashed master returns as the sentinels say": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Memory: Memory{Started: true}, Sentinels: votes("n2"), Disk: Disk{Dataset: fleet.Dataset{Present: true}}},
			[]Kind{StartRedis}, addr("n2", 6379), "majority"},
		"a seed that comes back gives no role": {goal(fleet.KindRedis, seeded("n1", true)),
			Instance{Identity: group, Memory: Memory{Started: true, Served: true, HadData: true}, Disk: Disk{Dataset: fleet.Dataset{Present: true}},
				Sentinels: make([]fence.SentinelView, 3)}, nil, fleet.Addr{}, "2 must agree"},
		"a master that ran while the group formed waits for a majority": {goal(fleet.KindRedis, seeded("n1", true)),
			Instance{Identity: group, Memory: Memory{Started: true, ReplID: "a"}, Sentinels: make([]fence.SentinelView, 3)}, nil, fleet.Addr{}, "waiting for a majority"},
		"one that was cut before it ran does not": {goal(fleet.KindRedis, seeded("n1", true)),
			Instance{Identity: group, Memory: Memory{Started: true}, Sentinels: make([]fence.SentinelView, 3)}, []Kind{StartRedis}, fleet.Addr{}, "is forming with"},
		"a crashed sentinel starts at once": {goal(fleet.KindSentinel, nil), Instance{Identity: group, Memory: Memory{Started: true}}, []Kind{StartSentinel}, fleet.Addr{}, "had stopped"},
		"a sentinel that lost its directory learns the master again": {goal(fleet.KindSentinel, nil),
			Instance{Identity: group, Memory: Memory{Started: true}, Disk: Disk{NoRole: true}, Sentinels: votes("n3")}, []Kind{StartSentinel}, addr("n3", 6379), "majority"},
		"a late sentinel learns the master": {goal(fleet.KindSentinel, nil), Instance{Identity: group, Sentinels: votes("n3")}, []Kind{StartSentinel}, addr("n3", 6379), "majority"},
		"a late sentinel without answers waits": {goal(fleet.KindSentinel, nil), Instance{Identity: group, Sentinels: make([]fence.SentinelView, 3)},
			nil, fleet.Addr{}, "does not know which master to monitor"},
		"a first sentinel waits for the servers": {goal(fleet.KindSentinel, seeded("n1", true)), Instance{Identity: group, DownSince: now}, nil, fleet.Addr{}, "to listen"},
		"a first sentinel starts when they listen": {goal(fleet.KindSentinel, seeded("n1", true)), Instance{Identity: group, DownSince: now, Listening: all},
			[]Kind{StartSentinel}, addr("n1", 6379), "never started"},
		"a serving master is left alone": {goal(fleet.KindRedis, nil), Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleMaster, AOF: true}}, nil, fleet.Addr{}, ""},
		"rewrite is tried when due":      {goal(fleet.KindRedis, nil), Instance{Identity: group, Unit: up, Redis: &Redis{AOF: true, RewriteDue: true}}, []Kind{TryRewrite}, fleet.Addr{}, ""},
		"the forming master writes the probe": {goal(fleet.KindRedis, seeded("n1", true)), Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleMaster, AOF: true}},
			[]Kind{WriteProbe}, fleet.Addr{}, ""},
		"the forming replica tries a write": {goal(fleet.KindRedis, seeded("n2", true)),
			Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true, AOF: true}}, []Kind{TryWrite}, fleet.Addr{}, ""},
		"the serving master clears the probe": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleMaster, AOF: true, ProbeSeen: "p1"}}, []Kind{ClearProbe}, fleet.Addr{}, ""},
		"a caught-up replica is made promotable": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Memory: Memory{RaisePriority: true}, Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true, CaughtUp: true, AOF: true}}, []Kind{RaisePriority}, fleet.Addr{}, ""},
		"one that is stopping is not": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActive, Stopping: true}, Memory: Memory{RaisePriority: true},
				Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true, CaughtUp: true, AOF: true}}, nil, fleet.Addr{}, ""},
		"a replica that syncs is not": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Memory: Memory{RaisePriority: true}, Redis: &Redis{Role: fleet.RoleReplica, AOF: true}}, nil, fleet.Addr{}, ""},
		"an append-only file that was removed is recreated": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleReplica, AOFIsGone: true, AOF: true}}, []Kind{RenewAOF}, fleet.Addr{}, ""},
		"an AOF write error outlasts its cause": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleReplica, AOFErrorIsStale: true, AOF: true}}, []Kind{RenewAOF}, fleet.Addr{}, ""},
		"nor is one whose link is up and that is behind": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Memory: Memory{RaisePriority: true}, Redis: &Redis{Role: fleet.RoleReplica, LinkUp: true, AOF: true}}, nil, fleet.Addr{}, ""},
		"one that was made master has nothing to catch up with": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Memory: Memory{RaisePriority: true}, Redis: &Redis{Role: fleet.RoleMaster, AOF: true}}, []Kind{RaisePriority}, fleet.Addr{}, ""},
		"a master that lacks replicas writes no probe": {goal(fleet.KindRedis, seeded("n1", true)),
			Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleMaster, AOF: true, RefusesWrites: true}}, nil, fleet.Addr{}, ""},
		"AOF comes on after a start from a snapshot": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Disk: Disk{PassedOver: true}, Redis: &Redis{Role: fleet.RoleMaster}}, []Kind{EnableAOF}, fleet.Addr{}, ""},
		"and after one whose old AOF looks newer, as with Redis 6.2": {goal(fleet.KindRedis, nil),
			Instance{Identity: group, Unit: up, Memory: Memory{LoadedRDB: true}, Redis: &Redis{Role: fleet.RoleMaster}}, []Kind{EnableAOF}, fleet.Addr{}, ""},
		"one that was turned off manually stays off": {goal(fleet.KindRedis, nil), Instance{Identity: group, Unit: up, Redis: &Redis{Role: fleet.RoleMaster}}, nil, fleet.Addr{}, ""},
		"changed settings hold nothing else up": {goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Settings = 1 }),
			Instance{Identity: group, Unit: up, Memory: Memory{RaisePriority: true}, Redis: &Redis{Role: fleet.RoleMaster, AOF: true, RewriteDue: true}},
			[]Kind{TryRewrite, RaisePriority, SetConfig}, fleet.Addr{}, ""},
		"a forming sentinel is introduced to peers that listen": {goal(fleet.KindSentinel, seeded("n1", true)),
			Instance{Identity: group, Unit: up, Sentinel: &Sentinel{Peers: map[string]bool{"id-n2": true}}, Listening: all}, []Kind{Introduce}, fleet.Addr{}, ""},
		"a serving sentinel is left alone": {goal(fleet.KindSentinel, nil), Instance{Identity: group, Unit: up, Sentinel: &Sentinel{}, Listening: all}, nil, fleet.Addr{}, ""},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			id := tc.goal.Instances[0].ID
			out := Plan(tc.goal, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{id: tc.in}})
			var kinds []Kind
			for _, s := range out.Steps {
				kinds = append(kinds, s.Kind)
				if s.Reason == "" || s.Instance != id {
					t.Errorf("step %+v lacks a reason or its instance", s)
				}
				if s.Follow != tc.follow {
					t.Errorf("%s follows %q, want %q", s.Kind, s.Follow, tc.follow)
				}
			}
			if d := cmp.Diff(tc.steps, kinds); d != "" {
				t.Errorf("steps (-want +got):\n%s", d)
			}
			if got := out.Reasons[id]; !strings.Contains(got, tc.reason) || tc.reason == "" && got != "" {
				t.Errorf("reason %q, want %q in it", got, tc.reason)
			}
		})
	}
}

// TestPriorityOfANewReplica checks that a replica of a forming group starts ineligible (S19), unless the group is new and empty.
func TestPriorityOfANewReplica(t *testing.T) {
	in := Instance{Identity: group, Listening: map[fleet.Addr]bool{addr("n2", 6379): true}}
	for name, tc := range map[string]struct {
		fresh, present bool
		memory         Memory
		want           int
	}{
		"fresh group":                     {true, false, Memory{}, 100},
		"fresh group, peer has data":      {true, false, Memory{ReplID: "beside data"}, 0},
		"fresh group, its master answers": {true, false, Memory{ReplID: "beside none"}, 100},
		"group with data, new":            {false, false, Memory{}, 0},
		"group with data, full":           {false, true, Memory{}, 0},
		"data on disk, peer has data":     {false, true, Memory{Started: true, HadData: true, ReplID: "beside data"}, 0},
		"back with its data":              {false, true, Memory{Started: true, HadData: true}, 0},
		"back without its data":           {false, false, Memory{Started: true, HadData: true}, 0},
		"back before it caught up":        {false, true, Memory{Started: true, RaisePriority: true}, 0},
		"back, as empty as the group was": {false, false, Memory{Started: true}, 0},
		"back empty, peer has data":       {false, false, Memory{Started: true, ReplID: "beside data"}, 0},
		"back empty, peer is a replica":   {false, false, Memory{Started: true, ReplID: "beside another's data"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			in.Disk.Dataset.Present, in.Memory = tc.present, tc.memory
			if tc.memory.Started {
				in.Disk.Follows = addr("n2", 6379)
			}
			in.Servers = nil
			if tc.memory.ReplID != "" {
				in.Servers = []fence.ServerView{{Addr: addr("n2", 6379), Answered: true, Keys: int64(strings.Count(tc.memory.ReplID, "data"))}}
				if strings.Contains(tc.memory.ReplID, "another") {
					in.Servers[0].Addr = addr("n3", 6379)
				}
			}
			g := goal(fleet.KindRedis, seeded("n2", tc.fresh))
			out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
			if got := out.Steps[0].Priority; got != tc.want {
				t.Errorf("priority %d, want %d", got, tc.want)
			}
		})
	}
}

// TestPriorityOfAReturningReplica checks that a restarted server follows at priority 0, whatever the others report (S19), and
// that its files are held against the sync.
func TestPriorityOfAReturningReplica(t *testing.T) {
	master := addr("n2", 6379)
	for name, tc := range map[string]struct {
		follows fleet.Addr
		master  fence.ServerView
	}{
		"its master responds":  {master, fence.ServerView{Addr: master, Answered: true, Keys: 1}},
		"its master is down":   {master, fence.ServerView{Addr: master}},
		"it was itself master": {fleet.Addr{}, fence.ServerView{Addr: master}},
	} {
		t.Run(name, func(t *testing.T) {
			g := goal(fleet.KindRedis, nil)
			in := Instance{Identity: group, Memory: Memory{Started: true, HadData: true}, Sentinels: votes("n2"), Copies: copies(9, 5, 5),
				Disk: Disk{Follows: tc.follows, Dataset: fleet.Dataset{Present: true}}, Servers: []fence.ServerView{tc.master}}
			out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
			if len(out.Steps) != 1 {
				t.Fatalf("it does not start: %+v %v", out.Steps, out.Reasons)
			}
			if s := out.Steps[0]; s.Follow != master || s.Priority != 0 || s.Synced != tc.master.Answered || s.Hold == nil || s.Hold.Written != 9 {
				t.Errorf("got %+v", s)
			}
		})
	}
}

// TestPriorityOfAnOvertakenMaster checks that a new group's elected master that starts after a
// failover cannot be promoted until it is in sync (S19). Replicas of the elected master are not
// affected.
func TestPriorityOfAnOvertakenMaster(t *testing.T) {
	for name, tc := range map[string]struct {
		elected   string
		sentinels []fence.SentinelView
		want      int
	}{
		"another was promoted":     {"n1", votes("n2"), 0},
		"it follows the elected":   {"n2", nil, 100},
		"the elected, as promoted": {"n2", votes("n2"), 100},
	} {
		t.Run(name, func(t *testing.T) {
			g := goal(fleet.KindRedis, seeded(tc.elected, true))
			in := Instance{Identity: group, Sentinels: tc.sentinels, Listening: map[fleet.Addr]bool{addr("n2", 6379): true}}
			out := Plan(g, Facts{Now: time.Unix(1000, 0), Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
			if len(out.Steps) != 1 || out.Steps[0].Follow != addr("n2", 6379) || out.Steps[0].Priority != tc.want {
				t.Errorf("%+v %v", out.Steps, out.Reasons)
			}
		})
	}
}

// TestStepsInFull checks a step's flags and the reported fence rule.
func TestStepsInFull(t *testing.T) {
	now := time.Unix(1000, 0)
	data := Disk{Dataset: fleet.Dataset{Present: true}}
	ran := Memory{Started: true, HadData: true}
	canPromote := votes("n1")
	for i := range canPromote {
		canPromote[i].Promotable = []fleet.Addr{addr("n2", 6379)}
	}
	restart := func(g *fleet.InstanceGoal) { g.Monitor.OnCrash = fleet.OnCrashRestart }
	for name, tc := range map[string]struct {
		edit          func(*fleet.InstanceGoal)
		in            Instance
		starts        bool
		fenced, quick bool
		rule          string
	}{
		"a first start":   {seeded("n1", true), Instance{Identity: group}, true, false, false, "seed"},
		"a return":        {nil, Instance{Identity: group, Memory: ran, Disk: data, Sentinels: votes("n1")}, true, true, false, "no-replica"},
		"a quick restart": {restart, Instance{Identity: group, Memory: ran, Disk: data, Sentinels: canPromote, DownSince: now}, true, true, true, fence.RuleQuickRestart},
		"in the same boot of the machine": {restart, Instance{Identity: group, Memory: Memory{Started: true, HadData: true, Boot: "b"}, Boot: "b", Disk: data, Sentinels: canPromote, DownSince: now},
			true, true, true, fence.RuleQuickRestart},
		"none after a boot":     {restart, Instance{Identity: group, Memory: ran, Boot: "b", Disk: data, Sentinels: canPromote, DownSince: now}, false, false, false, "await-failover"},
		"none without the wish": {nil, Instance{Identity: group, Memory: ran, Disk: data, Sentinels: canPromote, DownSince: now}, false, false, false, "await-failover"},
		"nothing to decide":     {nil, Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActive}, Redis: &Redis{AOF: true}}, false, false, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			g := goal(fleet.KindRedis, tc.edit)
			id := g.Instances[0].ID
			out := Plan(g, Facts{Now: now, Instances: map[fleet.InstanceID]Instance{id: tc.in}})
			if len(out.Steps) == 1 != tc.starts || tc.starts && (out.Steps[0].Fenced != tc.fenced || out.Steps[0].Quick != tc.quick) {
				t.Errorf("the steps are %+v", out.Steps)
			}
			if rule, reported := out.Rules[id]; rule != tc.rule || reported != (tc.rule != "") {
				t.Errorf("the rule is %q, want %q", rule, tc.rule)
			}
		})
	}
}

// TestNobodyStartsBeforeAllHaveRechecked checks that a first start, but no restart, waits until all
// nodes have inspected their disks after the election.
func TestNobodyStartsBeforeAllHaveRechecked(t *testing.T) {
	for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
		for name, tc := range map[string]struct {
			await  string
			memory Memory
			starts bool
		}{
			"they look":                       {"n3 has not looked yet", Memory{}, false},
			"they have looked":                {"", Memory{}, true},
			"they look, and this one is back": {"n3 has not looked yet", Memory{Started: true}, true},
		} {
			g := goal(kind, seeded("n1", true))
			g.Instances[0].Seed.Await = tc.await
			id := g.Instances[0].ID
			out := Plan(g, Facts{Now: time.Unix(1000, 0), Instances: map[fleet.InstanceID]Instance{id: {Identity: group, Memory: tc.memory}}})
			if starts := len(out.Steps) == 1; starts != tc.starts || !starts && out.Reasons[id] != tc.await {
				t.Errorf("%s, %s: %+v, %v", kind, name, out.Steps, out.Reasons)
			}
		}
	}
}

// TestWhichFilesAreLoaded checks that the newest data is loaded regardless of the spec's appendonly
// setting (data-wins).
func TestWhichFilesAreLoaded(t *testing.T) {
	for name, tc := range map[string]struct {
		appendonly    string
		disk          Disk
		snapshot, aof bool
	}{
		"in the AOF, which stays on":      {"yes", Disk{OnlyWithAOF: true}, false, false},
		"in the AOF, which is to be off":  {"no", Disk{OnlyWithAOF: true}, false, true},
		"in the snapshot, without an AOF": {"no", Disk{}, false, false},
		"in the snapshot, AOF present":    {"yes", Disk{PassedOver: true}, true, false},
	} {
		g := goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Config = fleet.Directives{"appendonly": {tc.appendonly}} })
		tc.disk.Dataset.Present = true
		in := Instance{Identity: group, Memory: Memory{Started: true, HadData: true}, Disk: tc.disk, Sentinels: votes("n2")}
		out := Plan(g, Facts{Now: time.Unix(1000, 0), Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
		if len(out.Steps) != 1 || out.Steps[0].SnapshotFirst != tc.snapshot || out.Steps[0].AOFFirst != tc.aof {
			t.Errorf("%s: %+v %v", name, out.Steps, out.Reasons)
		}
	}
}

// TestABackupInItsDirectory checks that a snapshot with an unknown replication ID is treated as a
// backup, which an empty master must not wipe even if it shares the instance's history (data-wins).
func TestABackupInItsDirectory(t *testing.T) {
	for name, tc := range map[string]struct {
		lineage string
		placed  bool // the snapshot takes precedence over the AOF
		rule    string
	}{
		"a snapshot of its last history":      {"last", true, "follow"},
		"one of a history before":             {"before", true, "follow"},
		"a backup of another history":         {"other", true, "data-wins"},
		"a backup that does not tell its own": {"", true, "data-wins"},
		"no snapshot that was put there":      {"", false, "follow"},
	} {
		g := goal(fleet.KindRedis, nil)
		id := g.Instances[0].ID
		in := Instance{Identity: group, Memory: Memory{Started: true, HadData: true, ReplID: "last", Lineages: "before"}, Sentinels: votes("n2"),
			Disk:    Disk{PassedOver: tc.placed, Dataset: fleet.Dataset{Present: true, ReplID: tc.lineage}},
			Servers: []fence.ServerView{{Addr: addr("n2", 6379), Answered: true, Role: fleet.RoleMaster, ReplID: "last"}}}
		out := Plan(g, Facts{Now: time.Unix(1000, 0), Instances: map[fleet.InstanceID]Instance{id: in}})
		if out.Rules[id] != tc.rule || (len(out.Steps) == 1) != (tc.rule == "follow") {
			t.Errorf("%s: %+v, by the rule %q", name, out.Steps, out.Rules[id])
		}
	}
}

// TestSystemdIsAtIt checks that an activating unit is left to systemd, and that the fence's reason
// is reported if it blocks the start.
func TestSystemdIsAtIt(t *testing.T) {
	for name, tc := range map[string]struct {
		sentinels []fence.SentinelView
		systemd   bool
	}{"held": {make([]fence.SentinelView, 3), false}, "may start": {votes("n2"), true}} {
		g := goal(fleet.KindRedis, nil)
		in := Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActivating}, Memory: Memory{Started: true, HadData: true},
			Disk: Disk{Dataset: fleet.Dataset{Present: true}}, Sentinels: tc.sentinels}
		out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
		if got := out.Reasons[g.Instances[0].ID]; len(out.Steps) != 0 || strings.HasPrefix(got, "systemd is starting it: ") != tc.systemd {
			t.Errorf("%s: %s %+v", name, got, out.Steps)
		}
	}
}

// TestWhomASentinelIsIntroducedTo checks that only unknown, listening peers are introduced.
func TestWhomASentinelIsIntroducedTo(t *testing.T) {
	g := goal(fleet.KindSentinel, seeded("n1", true))
	in := Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActive}, Sentinel: &Sentinel{Peers: map[string]bool{"id-n2": true}},
		Listening: map[fleet.Addr]bool{addr("n1", 26379): true, addr("n2", 26379): true, addr("n3", 26379): true}}
	out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{g.Instances[0].ID: in}})
	if len(out.Steps) != 1 || out.Steps[0].Peer.Node != "n3" {
		t.Errorf("the steps are %+v", out.Steps)
	}
}

// TestAProcessWithoutItsDirectory checks that such an instance is held. If it were absent, it would be
// installed a second time.
func TestAProcessWithoutItsDirectory(t *testing.T) {
	if got := StateOf(fleet.KindRedis, Instance{Unit: fleet.UnitStatus{State: fleet.UnitActive}}); got != fleet.Held {
		t.Errorf("its state is %s", got)
	}
}

func TestLineages(t *testing.T) {
	var l Lineages
	l = l.With("a", "", "0000", "b").With("a")
	if l != "a b" {
		t.Errorf("kept %q", l)
	}
	for i := range 2 * maxLineages {
		l = l.With(fmt.Sprint("id", i))
	}
	if list := l.List(); len(list) != maxLineages || list[maxLineages-1] != fmt.Sprint("id", 2*maxLineages-1) {
		t.Errorf("%d are kept, the last is %s", len(list), list[len(list)-1])
	}
}

// TestEveryPairOfStates checks that the transition table has no duplicate rows and no dead ends.
func TestEveryPairOfStates(t *testing.T) {
	rows := 0
	for _, current := range fleet.InstanceStates() {
		for _, assigned := range fleet.InstanceStates() {
			row, err := fleet.TransitionFor(current, assigned)
			if err != nil {
				continue
			}
			rows++
			if _, err := fleet.TransitionFor(row.Next, assigned); err != nil {
				t.Errorf("%s → %s ends in %s, from where nothing leads on: %v", current, assigned, row.Next, err)
			}
		}
	}
	if rows != len(fleet.Transitions()) {
		t.Errorf("%d rows are reached, the table has %d: a pair stands twice", rows, len(fleet.Transitions()))
	}
}
