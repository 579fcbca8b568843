package assess_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

func failed(a fleet.Assessment) []string {
	var out []string
	for _, c := range a.Checks {
		if !c.OK {
			out = append(out, c.Name)
		}
	}
	return out
}

func check(t *testing.T, a fleet.Assessment, name string) fleet.Check {
	t.Helper()
	for _, c := range a.Checks {
		if c.Name == name {
			return c
		}
	}
	t.Fatalf("there is no check %q in %v", name, a.Checks)
	return fleet.Check{}
}

// breaks returns inputs that each fail exactly one check, with a substring of the expected message.
func breaks() []struct {
	check, name, message string
	do                   func(state fleet.State)
} {
	return []struct {
		check, name, message string
		do                   func(state fleet.State)
	}{
		{assess.CheckReports, "agent gone, its peers vouch", "n3: its agent is offline", func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
		}},
		{assess.CheckReports, "Consul restored from an older snapshot", "at epoch 9, but Consul's records end at epoch 3", func(state fleet.State) {
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Epoch = 9 })
		}},
		{assess.CheckReports, "node of another fleet", "belongs to fleet other", func(state fleet.State) {
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.FleetID = "other" })
		}},
		{assess.CheckReports, "group identity of another group", "has group ID other", func(state fleet.State) {
			at.Redis(state, "n2").GroupID = "other"
		}},
		{assess.CheckReports, "goal refused", "n2: its goal cannot be read", func(state fleet.State) {
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Problem = "its goal cannot be read" })
		}},
		{assess.CheckReports, "hung agent", "its report is 10m0s old", func(state fleet.State) {
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(-10 * time.Minute) })
		}},
		{assess.CheckReports, "clock ahead", "its clock is 5m0s ahead", func(state fleet.State) {
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(5 * time.Minute) })
		}},
		{assess.CheckInstances, "held server", "redis-main-6379 on n2 is held (drained)", func(state fleet.State) {
			at.Redis(state, "n2").State, at.Redis(state, "n2").Reason = fleet.Held, "drained"
			at.Critical(state, at.Server("n2"))
		}},
		{assess.CheckInstances, "sentinel down", "sentinel-main-26379 on n3 is prepared (redis-sentinel not found)", func(state fleet.State) {
			at.SentinelOn(state, "n3").State, at.SentinelOn(state, "n3").Reason = fleet.Prepared, "redis-sentinel not found"
			at.Critical(state, at.SentinelAddr("n3"))
		}},
		{assess.CheckRoles, "replica of another server", "n2 replicates from n3 instead of n1", func(state fleet.State) {
			at.Redis(state, "n2").Redis.Master = at.Server("n3")
		}},
		{assess.CheckRoles, "second master", "n1 and n2 each claim to be master", func(state fleet.State) {
			r := at.Redis(state, "n2").Redis
			r.Role, r.Master, r.Link = fleet.RoleMaster, fleet.Addr{}, ""
		}},
		{assess.CheckLinks, "link down", "n2's replication link to n1 is down", func(state fleet.State) {
			at.Redis(state, "n2").Redis.Link = "down"
		}},
		{assess.CheckLinks, "not online at the master", "n1 does not list replica n3", func(state fleet.State) {
			at.Redis(state, "n1").Redis.Replicas = []fleet.Addr{at.Server("n2")}
		}},
		{assess.CheckOffsets, "far behind", "n3 is 32 MiB behind", func(state fleet.State) {
			at.Redis(state, "n1").Redis.Behind = map[string]int64{at.Server("n3").String(): 32 << 20}
		}},
		{assess.CheckOffsets, "emptied manually", "n3 is in sync with n1 but is missing most keys", func(state fleet.State) {
			at.Redis(state, "n3").Redis.LacksKeys = true
		}},
		{assess.CheckLineage, "another history", "on n3", func(state fleet.State) {
			at.Redis(state, "n3").Redis.ReplID = strings.Repeat("b", 40)
		}},
		{assess.CheckConfigRewrite, "file not writable", "CONFIG REWRITE failed on n2: ERR Rewriting config file: Permission denied", func(state fleet.State) {
			at.Redis(state, "n2").Redis.RewriteError = "ERR Rewriting config file: Permission denied"
		}},
		{assess.CheckCredentials, "masterauth", "masterauth of redis-main-6379 on n2", func(state fleet.State) {
			at.Redis(state, "n2").Redis.MasterAuthOK = false
		}},
		{assess.CheckCredentials, "requirepass", "requirepass of redis-main-6379 on n1", func(state fleet.State) {
			at.Redis(state, "n1").Redis.PasswordOK = false
		}},
		{assess.CheckCredentials, "sentinel", "requirepass of sentinel-main-26379 on n3", func(state fleet.State) {
			at.SentinelOn(state, "n3").Sentinel.PasswordOK = false
		}},
		{assess.CheckCredentials, "older secret", "has credentials version 7", func(state fleet.State) {
			at.SentinelOn(state, "n3").SecretVersion = 7
		}},
		{assess.CheckPeerAuth, "refused", "n3 cannot log in to n1: WRONGPASS", func(state fleet.State) {
			at.Redis(state, "n3").Redis.Peers[0].Error = "WRONGPASS"
		}},
		{assess.CheckPeerAuth, "not tried", "n3 has not yet checked its connection to n2", func(state fleet.State) {
			at.Redis(state, "n3").Redis.Peers = at.Redis(state, "n3").Redis.Peers[:1]
		}},
		{assess.CheckReadOnly, "writable replica", "n2 is a replica and accepts writes", func(state fleet.State) {
			at.Redis(state, "n2").Redis.ReadOnly = false
		}},
		{assess.CheckWritePath, "never verified", "never verified", func(state fleet.State) {
			at.EditGroup(state, func(g *fleet.Group) { g.WriteProved = false })
		}},
		{assess.CheckWritable, "too few good replicas", "n1 refuses writes (NOREPLICAS): 0 replicas responded in time, but min-replicas-to-write requires 1", func(state fleet.State) {
			at.Redis(state, "n1").Redis.MinReplicas = 1
		}},
		{assess.CheckWritable, "by the durability", `durability = "bounded" requires 2`, func(state fleet.State) {
			state.Spec.Spec.Groups[0].Durability = fleet.Bounded
			at.Redis(state, "n1").Redis.MinReplicas, at.Redis(state, "n1").Redis.GoodReplicas = 2, 1
		}},
		{assess.CheckWritable, "full memory", "n1 refuses writes (OOM): its memory is full", func(state fleet.State) {
			at.Redis(state, "n1").Redis.Full = &fleet.FullMemory{Limit: 1 << 30, Policy: "noeviction"}
		}},
		{assess.CheckPersistence, "append-only file", "n2 cannot write its append-only file", func(state fleet.State) {
			at.Redis(state, "n2").Redis.AOFError = true
		}},
		{assess.CheckPersistence, "snapshot", "n2 cannot write its snapshot: check its log for a disk error", func(state fleet.State) {
			at.Redis(state, "n2").Redis.SaveError = true
		}},
		{assess.CheckServices, "wrong tag", "is tagged replica, not master", func(state fleet.State) {
			state.Services[0].Tags = []string{"replica"}
		}},
		{assess.CheckServices, "two tags", "is tagged master and replica, not master", func(state fleet.State) {
			state.Services[0].Tags = []string{"replica", "master"}
		}},
		{assess.CheckServices, "critical", "on n1 is critical", func(state fleet.State) {
			state.Services[0].Passing = false
		}},
		{assess.CheckServices, "not registered", "redis-main-6379 on n2 is not registered", func(state fleet.State) {
			state.Services[2].Service = "other"
		}},
		{assess.CheckServices, "registered twice", "on n2 is registered in Consul 2 times", func(state fleet.State) {
			state.Services[3] = state.Services[2]
		}},
		{assess.CheckServices, "registered elsewhere", "10.0.0.9:6379 does not belong to the group", func(state fleet.State) {
			state.Services[0].Addr = at.Server("n9")
		}},
		{assess.CheckDrift, "changed manually", "n2 has configuration drift in masterauth, port", func(state fleet.State) {
			at.Redis(state, "n2").Redis.Drift = []string{"masterauth", "port"}
		}},
		{assess.CheckDrift, "a sentinel changed manually", "to match the spec, run SENTINEL SET main down-after-milliseconds 5000 failover-timeout 60000 on n2", func(state fleet.State) {
			at.SentinelOn(state, "n2").Sentinel.Drift = []string{"down-after-milliseconds 5000", "failover-timeout 60000"}
		}},
		{sentinel.CheckMaster, "names another", "the sentinel on n3 names n2 as master", func(state fleet.State) {
			s := at.SentinelOn(state, "n3").Sentinel
			s.Master, s.Replicas[0].Addr = at.Server("n2"), at.Server("n1")
		}},
		{sentinel.CheckMaster, "names a foreign master", "names 10.0.0.9:6379", func(state fleet.State) {
			s := at.SentinelOn(state, "n3").Sentinel
			s.Master = at.Server("n9")
			s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: at.Server("n1"), Flags: "slave", Reached: true})
		}},
		{sentinel.CheckMaster, "watches two", "monitors main and other", func(state fleet.State) {
			at.SentinelOn(state, "n3").Sentinel.Monitored = []string{"main", "other"}
		}},
		{sentinel.CheckPeers, "missing", "the sentinel on n1 does not know the sentinel on n3", func(state fleet.State) {
			s := at.SentinelOn(state, "n1").Sentinel
			s.Peers = s.Peers[:1]
		}},
		{sentinel.CheckPeers, "extra", "lists a sentinel outside the group, 10.0.0.9:26379", func(state fleet.State) {
			s := at.SentinelOn(state, "n1").Sentinel
			s.Peers = append(s.Peers, fleet.SeenInstance{Addr: at.SentinelAddr("n9"), ID: at.MyID("n9"), Flags: "sentinel", Reached: true})
		}},
		{sentinel.CheckPeers, "wrong id", "lists the sentinel on n2 as " + at.MyID("n9"), func(state fleet.State) {
			at.SentinelOn(state, "n1").Sentinel.Peers[0].ID = at.MyID("n9")
		}},
		{sentinel.CheckPeers, "cloned id", "the sentinel on n2 has ID " + at.MyID("n1"), func(state fleet.State) {
			at.SentinelOn(state, "n2").Sentinel.MyID = at.MyID("n1")
		}},
		{sentinel.CheckReplicas, "missing", "the sentinel on n1 does not list replica n3", func(state fleet.State) {
			s := at.SentinelOn(state, "n1").Sentinel
			s.Replicas = s.Replicas[:1]
		}},
		{sentinel.CheckReplicas, "foreign", "lists a server outside the group, 10.0.0.9:6379", func(state fleet.State) {
			s := at.SentinelOn(state, "n1").Sentinel
			s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: at.Server("n9"), Flags: "slave"})
		}},
		{sentinel.CheckReach, "never answered", "n1 has had no reply from the sentinel on n2 yet", func(state fleet.State) {
			at.SentinelOn(state, "n1").Sentinel.Peers[0].Reached = false
		}},
		{sentinel.CheckReach, "lost", "n1 cannot reach the sentinel on n2 (sentinel,s_down)", func(state fleet.State) {
			at.SentinelOn(state, "n1").Sentinel.Peers[0].Flags = "sentinel,s_down"
		}},
		{sentinel.CheckQuorum, "no quorum", "the sentinel on n2 reports NOQUORUM", func(state fleet.State) {
			at.SentinelOn(state, "n2").Sentinel.CKQuorum = "NOQUORUM 1 usable Sentinels"
		}},
		{sentinel.CheckQuorum, "another quorum", "the sentinel on n2 has quorum 1", func(state fleet.State) {
			at.SentinelOn(state, "n2").Sentinel.Quorum = 1
		}},
		{sentinel.CheckQuorum, "tilt", "n2 is in TILT", func(state fleet.State) {
			at.SentinelOn(state, "n2").Sentinel.Tilt = true
		}},
		{assess.CheckInstances, "stop requested", "redis-main-6379 on n2 is stopping but has not exited", func(state fleet.State) {
			at.Redis(state, "n2").Unit.Stopping = true
		}},
		{sentinel.CheckReplicas, "foreign master", "10.0.0.9:6379, which is a master", func(state fleet.State) {
			s := at.SentinelOn(state, "n1").Sentinel
			s.Replicas = append(s.Replicas, fleet.SeenInstance{Addr: at.Server("n9"), Flags: "slave", ReportsMaster: true})
		}},
		{assess.CheckSpread, "no replica in another zone can go on", "all usable copies are in zone a (n1 and n2) and would be lost with it; check n3", func(state fleet.State) {
			for node, zone := range map[string]string{"n1": "a", "n2": "a", "n3": "b"} {
				at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Zone = zone })
			}
			at.Redis(state, "n3").Redis.ReplicaPriority = 0
		}},
		{sentinel.CheckFailover, "under way", "the sentinel on n2 is performing a failover", func(state fleet.State) {
			at.SentinelOn(state, "n2").Sentinel.MasterFlags = "master,failover_in_progress"
		}},
		{sentinel.CheckPromotable, "no sentinel could promote", "only 1 of 3 sentinels see a promotable replica; none is seen from n1 and n2", func(state fleet.State) {
			for _, n := range []string{"n1", "n2"} {
				for i := range at.SentinelOn(state, n).Sentinel.Replicas {
					at.SentinelOn(state, n).Sentinel.Replicas[i].Promotable = false
				}
			}
		}},
	}
}

func TestEachCheckFailsAlone(t *testing.T) {
	t.Parallel()
	for _, b := range breaks() {
		t.Run(b.check+"/"+b.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			b.do(state)
			a := assess.Group(state, at.Group)
			if diff := cmp.Diff([]string{b.check}, failed(a)); diff != "" {
				t.Errorf("the checks that fail (-want +got):\n%s\n%v", diff, a.Checks)
			}
			if got := check(t, a, b.check).Seen; !strings.Contains(got, b.message) {
				t.Errorf("seen is %q, want it to say %q", got, b.message)
			}
			if assess.Verified(a) {
				t.Error("the group counts as verified")
			}
		})
	}
}

// TestWhoLacksTheLastSettings checks that the drift check fails from the time new settings are
// requested until every running server has them. The group keeps serving.
func TestWhoLacksTheLastSettings(t *testing.T) {
	t.Parallel()
	ask := func(state fleet.State, phase fleet.OperationPhase, kind fleet.OperationKind, group string) {
		state.Operations["r"] = fleet.Operation{ID: "r", Kind: kind, Phase: phase, Groups: []string{"another", group}}
	}
	has := func(state fleet.State, change int, nodes ...string) {
		for _, n := range nodes {
			at.Redis(state, n).Redis.Settings = change
		}
	}
	// changed writes a second settings change to the group record and the goals of nodes.
	changed := func(state fleet.State, nodes ...string) {
		next := fleet.Directives{"maxmemory": {"2gb"}}
		at.EditGroup(state, func(g *fleet.Group) { g.Settings = &fleet.Settings{Change: 2, Request: "r", Config: next} })
		for _, n := range nodes {
			state.Goals[n].Instances[0].Config, state.Goals[n].Instances[0].Settings = next, 2
		}
	}
	const yet = " the latest settings yet"
	for name, c := range map[string]struct {
		do   func(state fleet.State)
		seen string
	}{
		"just asked for": {func(state fleet.State) { ask(state, fleet.OperationPending, fleet.OperationSettings, at.Group) }, "n1, n2 and n3 have not received" + yet},
		"asked for once more": {func(state fleet.State) {
			changed(state, "n1", "n2", "n3")
			has(state, 2, "n1", "n2", "n3")
			ask(state, fleet.OperationPending, fleet.OperationSettings, at.Group)
		}, "n1, n2 and n3 have not received" + yet},
		"a restart without a change": {func(state fleet.State) {
			changed(state, "n2")
			has(state, 2, "n2")
			state.Operations["r"] = fleet.Operation{ID: "r", Kind: fleet.OperationRollout, Phase: fleet.OperationWaves,
				Groups: []string{at.Group}, Rollout: fleet.Rollout{Again: true}}
		}, "n1 and n3 have not been restarted yet"},
		"for another group":          {func(state fleet.State) { ask(state, fleet.OperationPending, fleet.OperationSettings, "other") }, "none"},
		"something else is asked":    {func(state fleet.State) { ask(state, fleet.OperationPending, fleet.OperationReplace, at.Group) }, "none"},
		"refused by the coordinator": {func(state fleet.State) { ask(state, fleet.OperationDone, fleet.OperationSettings, at.Group) }, "none"},
		"no goal has them": {func(state fleet.State) {
			changed(state)
			has(state, 1, "n1", "n2", "n3")
		}, "n1, n2 and n3 have not received" + yet},
		"one has them": {func(state fleet.State) {
			changed(state, "n1", "n2", "n3")
			has(state, 2, "n2")
		}, "n1 and n3 have not received" + yet},
		"one lacks them, and its agent compares with them": {func(state fleet.State) {
			changed(state, "n1", "n2", "n3")
			has(state, 2, "n1", "n2")
			at.Redis(state, "n3").Redis.Drift = []string{"maxmemory"}
		}, "n3 has not received" + yet},
		"one refused them": {func(state fleet.State) {
			changed(state, "n1", "n2", "n3")
			has(state, 2, "n1", "n2", "n3")
			at.Redis(state, "n3").Redis.Drift = []string{"maxmemory"}
		}, "n3 has configuration drift in maxmemory"},
		"each has them": {func(state fleet.State) {
			changed(state, "n1", "n2", "n3")
			has(state, 2, "n1", "n2", "n3")
			ask(state, fleet.OperationRunning, fleet.OperationSettings, at.Group)
		}, "none"},
		"the one that lacks them is down": {func(state fleet.State) {
			changed(state, "n1", "n2", "n3")
			has(state, 2, "n1", "n2")
			at.Redis(state, "n3").State = fleet.Held
		}, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			state.Operations = map[string]fleet.Operation{}
			c.do(state)
			a := assess.Group(state, at.Group)
			if got := check(t, a, assess.CheckDrift); got.Seen != c.seen || got.OK != (c.seen == "none") {
				t.Errorf("the check is %+v, want it to see %q", got, c.seen)
			}
			if c.seen != "none" && (a.State != fleet.GroupServing || !strings.HasSuffix(a.Reason, "; "+c.seen+".")) {
				t.Errorf("%s: %s", a.State, a.Reason)
			}
		})
	}
	// A premature operation must not keep a group from serving.
	state := at.Healthy(fleet.Sentinel, 3)
	state.Operations = map[string]fleet.Operation{}
	ask(state, fleet.OperationPending, fleet.OperationSettings, at.Group)
	at.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying })
	if a := assess.Group(state, at.Group); !assess.Verified(a) {
		t.Errorf("a group that forms is not verified: %v", failed(a))
	}
}

// TestIDsWithoutGoals checks that, without goals, each sentinel's self-reported ID is compared with
// its peers' lists. Sentinels that report no ID are skipped.
func TestIDsWithoutGoals(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		do   func(state fleet.State)
		seen string
	}{
		{"all agree", func(fleet.State) {}, "3 complete lists"},
		{"a peer knows another id", func(state fleet.State) { at.SentinelOn(state, "n1").Sentinel.Peers[0].ID = at.MyID("n9") },
			"the sentinel on n1 lists the sentinel on n2 as " + at.MyID("n9") + ", not " + at.MyID("n2")},
		{"one is down", func(state fleet.State) {
			at.SentinelOn(state, "n3").State, at.SentinelOn(state, "n3").Sentinel = fleet.Held, nil
		}, "2 complete lists"},
		{"one is missing from its agent's report", func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = r.Report.Instances[:1] })
		}, "2 complete lists"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			state.Goals = nil
			c.do(state)
			if got := check(t, assess.Group(state, at.Group), sentinel.CheckPeers).Seen; got != c.seen {
				t.Errorf("seen is %q,\nwant    %q", got, c.seen)
			}
		})
	}
}

// TestMajorityFails covers the majority check, which cannot fail alone because stopped sentinels
// also fail "instances".
func TestMajorityFails(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	for _, n := range []string{"n2", "n3"} {
		at.SentinelOn(state, n).State = fleet.Held
		at.Critical(state, at.SentinelAddr(n))
	}
	a := assess.Group(state, at.Group)
	want := []string{assess.CheckInstances, sentinel.CheckMajority, sentinel.CheckPromotable}
	if diff := cmp.Diff(want, failed(a)); diff != "" {
		t.Errorf("the checks that fail (-want +got):\n%s", diff)
	}
	if got := check(t, a, sentinel.CheckMajority).Seen; got != "1 of 3 reachable" {
		t.Errorf("seen is %q", got)
	}
}

func TestEveryCheckIsBrokenOnce(t *testing.T) {
	t.Parallel()
	broken := map[string]bool{sentinel.CheckMajority: true} // TestMajorityFails
	for _, b := range breaks() {
		broken[b.check] = true
	}
	for _, name := range assess.CheckNames(fleet.Sentinel) {
		if !broken[name] {
			t.Errorf("no test breaks %q", name)
		}
	}
}

func TestHealthyGroupsHoldEveryCheck(t *testing.T) {
	t.Parallel()
	for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Replication} {
		for _, nodes := range []int{1, 2, 3, 5, 7} {
			state := at.Healthy(topology, nodes)
			if topology == fleet.Sentinel && nodes == 1 {
				at.SentinelOn(state, "n1").Sentinel.Replicas = nil
			}
			a := assess.Group(state, at.Group)
			if !assess.Verified(a) || a.State != fleet.GroupServing {
				t.Errorf("%s with %d nodes: %s, %s, failing: %v", topology, nodes, a.State, a.Reason, failed(a))
			}
			var names []string
			for _, c := range a.Checks {
				names = append(names, c.Name)
			}
			if diff := cmp.Diff(assess.CheckNames(topology), names); diff != "" {
				t.Errorf("%s: the checks (-want +got):\n%s", topology, diff)
			}
		}
	}
}

func TestServicesThatWereNotReadAreNoCheck(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	state.Services = nil
	for _, c := range assess.Group(state, at.Group).Checks {
		if c.Name == assess.CheckServices {
			t.Error("the catalog was not read, and there is a check of it")
		}
	}
	state.Services = []fleet.ServiceEntry{}
	if c := check(t, assess.Group(state, at.Group), assess.CheckServices); c.OK {
		t.Error("an empty catalog passes")
	}
}

func TestAgeIsThatOfTheOldestReport(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(-61500 * time.Millisecond) })
	at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(time.Second) })
	a := assess.Group(state, at.Group)
	if got := check(t, a, assess.CheckRoles).AgeS; got != 61.5 {
		t.Errorf("roles: age is %v s, want 61.5", got)
	}
	if got := check(t, a, assess.CheckOffsets).AgeS; got != 10 {
		t.Errorf("offsets rest on the master's report: age is %v s, want 10", got)
	}
	state = at.Healthy(fleet.Sentinel, 1)
	at.Edit(state, "n1", func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(time.Second) })
	if got := check(t, assess.Group(state, at.Group), assess.CheckRoles).AgeS; got != 0 {
		t.Errorf("a report from the future has age %v s, want 0", got)
	}
}

func TestPlacementIsReportedAlongsideTheMajority(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 4)
	state.Spec.Spec.Groups[0].Sentinel.Nodes = []string{"n1", "n2", "n3", "n4"}
	for node := range state.Reports {
		at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.MachineID = "one" })
	}
	c := check(t, assess.Group(state, at.Group), sentinel.CheckMajority)
	for _, want := range []string{"4 sentinels tolerate no more failures than 3", "all sentinels are on one host"} {
		if !c.OK || !strings.Contains(c.Seen, want) {
			t.Errorf("%+v does not say %q", c, want)
		}
	}
}

// TestDriftIsNotComparedWithAnotherEngine covers a server that still runs the old engine after an
// upgrade was installed.
func TestDriftIsNotComparedWithAnotherEngine(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		engines []fleet.EngineReport
		runs    string
		seen    string
	}{
		"the same":                  {[]fleet.EngineReport{{Name: "redis", Version: "7.0.15"}}, "7.0.15", "none"},
		"an upgraded one":           {[]fleet.EngineReport{{Name: "valkey", Version: "9.0.0"}, {Name: "redis", Version: "8.0.0"}}, "7.0.15", "none; not compared on n2, which runs 7.0.15 until its next restart but has 8.0.0 installed"},
		"one with a problem":        {[]fleet.EngineReport{{Name: "redis", Version: "6.0.0", Problem: "too old"}}, "7.0.15", "none"},
		"another engine alone":      {[]fleet.EngineReport{{Name: "valkey", Version: "9.0.0"}}, "7.0.15", "none"},
		"it does not say what runs": {[]fleet.EngineReport{{Name: "redis", Version: "8.0.0"}}, "", "none"},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Engines = c.engines })
		at.Redis(state, "n2").Redis.Version = c.runs
		if got := check(t, assess.Group(state, at.Group), assess.CheckDrift); got.Seen != c.seen || !got.OK {
			t.Errorf("%s: %+v, want it to see %q", name, got, c.seen)
		}
	}
}

// TestSentinelTimesManually checks that a timeout set on all sentinels is treated as intentional,
// because apply does not change it in a serving group.
func TestSentinelTimesManually(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	for _, node := range []string{"n1", "n2", "n3"} {
		at.SentinelOn(state, node).Sentinel.Drift = []string{"down-after-milliseconds 5000"}
	}
	got := check(t, assess.Group(state, at.Group), assess.CheckDrift)
	if !got.OK || got.Seen != "none; all sentinels differ from the spec, which sets down-after-milliseconds 5000" {
		t.Errorf("the check is %+v", got)
	}
}
