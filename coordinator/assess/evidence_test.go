package assess_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// reported sets how long ago a node reported.
func reported(state fleet.State, node string, ago time.Duration) {
	at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(-ago) })
}

func agentGone(state fleet.State, nodes ...string) {
	for _, n := range nodes {
		at.Edit(state, n, func(r *fleet.ReportRecord) { r.Alive = false })
	}
}

// loads marks the server on node as loading its data.
func loads(state fleet.State, node string) {
	i := at.Redis(state, node)
	i.State, i.Reason, i.Redis.Loading = fleet.Held, "it is loading its data", true
}

// unreached makes the probes of server from the given nodes time out.
func unreached(state fleet.State, server string, by ...string) {
	for _, node := range by {
		peers := at.Redis(state, node).Redis.Peers
		i := slices.IndexFunc(peers, func(p fleet.PeerProbe) bool { return p.Addr == at.Server(server) })
		peers[i].Error = "PING on " + at.Server(server).String() + ": not reachable: i/o timeout"
	}
}

func demoteNobody(state fleet.State, node string) {
	r := at.Redis(state, node).Redis
	r.Role, r.Master, r.Link, r.Replicas = fleet.RoleMaster, fleet.Addr{}, "", nil
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		topology fleet.Topology
		nodes    int
		do       func(state fleet.State)
		state    fleet.GroupState
		master   string
		message  string
	}{
		{"healthy", fleet.Sentinel, 3, func(fleet.State) {}, fleet.GroupServing, "n1",
			"n1 is master with 2 replicas and 3 of 3 sentinels."},
		{"healthy replication", fleet.Replication, 3, func(fleet.State) {}, fleet.GroupServing, "n1",
			"n1 is master with 2 replicas; this topology has no automatic failover."},
		{"drift is reported and does not degrade", fleet.Sentinel, 3, func(state fleet.State) {
			at.Redis(state, "n2").Redis.Drift = []string{"port"}
		}, fleet.GroupServing, "n1", "n2 has configuration drift in port"},
		{"wrong tags do not degrade", fleet.Sentinel, 3, func(state fleet.State) {
			state.Services[0].Passing = false
		}, fleet.GroupServing, "n1", "n1 is master"},
		{"master's machine killed, failover under way", fleet.Sentinel, 3, func(state fleet.State) {
			at.Kill(state, "n1")
		}, fleet.GroupDown, "", "redis-main-6379 on n1, the last master, is considered down (unreachable from n2, n3); waiting for the sentinels to promote"},
		{"master's machine killed, failover done", fleet.Sentinel, 3, func(state fleet.State) {
			at.Kill(state, "n1")
			at.Promote(state, "n2", "n1")
		}, fleet.GroupDegraded, "n2", "n2 is master, but redis-main-6379 on n1 is considered down"},
		{"the failover's leader names the new master and still has the flags of the old one", fleet.Sentinel, 3, func(state fleet.State) {
			at.Kill(state, "n1")
			at.Promote(state, "n2", "n1")
			leader := at.SentinelOn(state, "n3").Sentinel
			leader.MasterFlags = "s_down,o_down,master,disconnected,failover_in_progress"
			leader.Replicas = []fleet.SeenInstance{{Addr: at.Server("n2"), Flags: "slave,promoted", Reached: true}, {Addr: at.Server("n3"), Flags: "slave", Reached: true}}
			reported(state, "n3", time.Second)
		}, fleet.GroupDegraded, "n2", "n2 is master, but redis-main-6379 on n1 is considered down"},
		{"the new master is flagged down after the failover", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2")
			at.Kill(state, "n2")
			reported(state, "n2", time.Minute)
		}, fleet.GroupDown, "", "redis-main-6379 on n2, the last master, is considered down (unreachable from n1, n3)"},
		{"failover reported by the sentinels before they flag the old master", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2", "n1")
			for _, n := range []string{"n2", "n3"} {
				seen := at.Seen(at.SentinelOn(state, n).Sentinel.Replicas, at.Server("n1"))
				seen.Flags, seen.Reached = "slave", false
			}
		}, fleet.GroupDegraded, "n2", "the sentinels now name n2"},
		{"the old master was frozen and is awake, which its agent sees no change in", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2", "n1")
			for _, n := range []string{"n2", "n3"} {
				at.Seen(at.SentinelOn(state, n).Sentinel.Replicas, at.Server("n1")).Flags = "slave"
				at.Seen(at.SentinelOn(state, n).Sentinel.Peers, at.SentinelAddr("n1")).Flags = "sentinel"
			}
		}, fleet.GroupDegraded, "n2", "n1 and n2 each claim to be master; n2 wins because most sentinels name it. Writes to n1 (10.0.0.1:6379) " +
			"since the failover will be lost"},
		{"awake, and its agent had three seconds to tell of another role", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2", "n1")
			reported(state, "n2", 3*time.Second)
			for _, n := range []string{"n2", "n3"} {
				at.Seen(at.SentinelOn(state, n).Sentinel.Replicas, at.Server("n1")).Flags = "slave"
				at.Seen(at.SentinelOn(state, n).Sentinel.Peers, at.SentinelAddr("n1")).Flags = "sentinel"
			}
		}, fleet.GroupDegraded, "n2", "n1 and n2 each claim to be master"},
		{"awake, and it had less", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2", "n1")
			reported(state, "n2", 3*time.Second-1)
			for _, n := range []string{"n2", "n3"} {
				at.Seen(at.SentinelOn(state, n).Sentinel.Replicas, at.Server("n1")).Flags = "slave"
				at.Seen(at.SentinelOn(state, n).Sentinel.Peers, at.SentinelAddr("n1")).Flags = "sentinel"
			}
		}, fleet.GroupDegraded, "n2", "it last reported as master before the failover"},
		{"a report as new as the evidence against it is believed", fleet.Sentinel, 3, func(state fleet.State) {
			killAgain(state, "n3", "n1", "n2")
			reported(state, "n3", 5*time.Second)
			at.Redis(state, "n2").Redis.Link = "up"
		}, fleet.GroupDegraded, "n1", "n1 is master, but n1 cannot reach the sentinel on n3"},
		{"old master claims on in a fresh report: split, sentinels decide", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2", "n1")
			reported(state, "n1", time.Second)
		}, fleet.GroupDegraded, "n2", "n1 and n2 each claim to be master"},
		{"split that the sentinels do not decide", fleet.Sentinel, 3, func(state fleet.State) {
			demoteNobody(state, "n2")
			at.SentinelOn(state, "n2").Sentinel.Master = at.Server("n2")
			at.SentinelOn(state, "n3").Sentinel.Master = at.Server("n3")
		}, fleet.GroupDown, "", "n1 and n2 each claim to be master, and none has a majority"},
		{"split without sentinels", fleet.Replication, 3, func(state fleet.State) {
			demoteNobody(state, "n2")
		}, fleet.GroupDegraded, "", "n1 and n2 both accept writes: use REPLICAOF to make one a replica of the other. Data that exists only on the demoted server will be lost."},
		{"three without sentinels", fleet.Replication, 3, func(state fleet.State) {
			demoteNobody(state, "n2")
			demoteNobody(state, "n3")
		}, fleet.GroupDegraded, "", "n1, n2 and n3 all accept writes: choose one master and use REPLICAOF on the others"},
		{"replica's machine killed", fleet.Sentinel, 3, func(state fleet.State) { at.Kill(state, "n3") },
			fleet.GroupDegraded, "n1", "redis-main-6379 on n3 is considered down (unreachable from n1, n2)"},
		{"a sentinel whose peers refuse it does not condemn them", fleet.Sentinel, 3, func(state fleet.State) {
			for _, peer := range []string{"n1", "n3"} {
				at.Seen(at.SentinelOn(state, "n2").Sentinel.Peers, at.SentinelAddr(peer)).Flags = "sentinel,s_down"
			}
			reported(state, "n2", time.Second)
		}, fleet.GroupDegraded, "n1", "n1 is master, but n2 cannot reach the sentinel on n1"},
		{"two of three machines killed at once", fleet.Sentinel, 3, func(state fleet.State) {
			reported(state, "n3", 7*time.Second)
			at.Kill(state, "n1")
			reported(state, "n3", 7*time.Second)
			killAgain(state, "n3", "n2")
		}, fleet.GroupDown, "", "failover is not possible (1 of 3 sentinels reachable, 2 needed)"},
		{"four of seven machines killed at once", fleet.Sentinel, 7, func(state fleet.State) {
			for i, dead := range []string{"n1", "n3", "n5", "n7"} {
				reported(state, dead, time.Duration(60-10*i)*time.Second)
				killAgain(state, dead, "n2", "n4", "n6")
			}
		}, fleet.GroupDown, "", "3 of 7 sentinels reachable, 4 needed"},
		{"restarted machine reports later than its peers", fleet.Sentinel, 3, func(state fleet.State) {
			at.Kill(state, "n3")
			reported(state, "n3", time.Second)
		}, fleet.GroupDegraded, "n1", "n1 does not list replica n3"},
		{"one node is cut off from the others, not from Consul", fleet.Sentinel, 3, func(state fleet.State) {
			cutOff(state, "n2", "n1", "n3")
			reported(state, "n2", time.Second)
		}, fleet.GroupDegraded, "n1", "n2's replication link to n1 is down"},
		{"master's agent gone, peers vouch", fleet.Sentinel, 3, func(state fleet.State) { agentGone(state, "n1") },
			fleet.GroupDegraded, "n1", "n1 is master, but n1: its agent is offline"},
		{"master's agent gone, replicas vouch", fleet.Replication, 3, func(state fleet.State) { agentGone(state, "n1") },
			fleet.GroupDegraded, "n1", "n1: its agent is offline"},
		{"replication: master's machine lost, which its replica's link has not noticed", fleet.Replication, 2, func(state fleet.State) {
			at.Silence(state, "n1")
			unreached(state, "n1", "n2")
		}, fleet.GroupDegraded, "", "n1 was master in its last report"},
		{"replication: master's agent silent, and one replica does not reach it", fleet.Replication, 3, func(state fleet.State) {
			at.Silence(state, "n1")
			unreached(state, "n1", "n2")
		}, fleet.GroupDegraded, "n1", "n1 is master, but"},
		{"master's machine lost, with a down_after of 30 s", fleet.Sentinel, 3, func(state fleet.State) {
			at.Silence(state, "n1")
			unreached(state, "n1", "n2", "n3")
		}, fleet.GroupDegraded, "", "n1 was master in its last report"},
		{"a failed probe does not override an agent that reports", fleet.Replication, 2, func(state fleet.State) {
			unreached(state, "n1", "n2")
		}, fleet.GroupDegraded, "n1", "n1 is master, but n2 cannot log in to n1: PING on"},
		{"all agents gone", fleet.Sentinel, 3, func(state fleet.State) { agentGone(state, "n1", "n2", "n3") },
			fleet.GroupDown, "", "no agent of the group is reporting"},
		{"only node's agent gone", fleet.Replication, 1, func(state fleet.State) { agentGone(state, "n1") },
			fleet.GroupDown, "", "no agent of the group is reporting"},
		{"replication: master's machine killed", fleet.Replication, 3, func(state fleet.State) { at.Kill(state, "n1") },
			fleet.GroupDown, "", "is considered down (unreachable from n2, n3); this topology has no automatic failover"},
		{"replication: a link that just broke is not evidence yet", fleet.Replication, 2, func(state fleet.State) {
			at.Kill(state, "n1")
			reported(state, "n2", time.Second)
		}, fleet.GroupDegraded, "n1", "n2's replication link to n1 is down"},
		{"replication: a link that broke three seconds ago is evidence", fleet.Replication, 2, func(state fleet.State) {
			at.Kill(state, "n1")
			reported(state, "n2", 3*time.Second)
		}, fleet.GroupDown, "", "redis-main-6379 on n1, the last master, is considered down (unreachable from n2)"},
		{"replication: a master that lists its replicas vouches for them", fleet.Replication, 3, func(state fleet.State) {
			reported(state, "n1", 5*time.Second)
		}, fleet.GroupServing, "n1", "n1 is master with 2 replicas"},
		{"replication: a replica resyncs", fleet.Replication, 2, func(state fleet.State) {
			at.Redis(state, "n1").Redis.Replicas = nil
			at.Redis(state, "n2").Redis.Link = "down"
			reported(state, "n2", 5*time.Second)
		}, fleet.GroupDegraded, "n1", "n2's replication link to n1 is down"},
		{"replication: replica's machine killed", fleet.Replication, 3, func(state fleet.State) { at.Kill(state, "n3") },
			fleet.GroupDegraded, "n1", "redis-main-6379 on n3 is considered down (unreachable from n1)"},
		{"master stopped, agent reports", fleet.Sentinel, 3, func(state fleet.State) {
			i := at.Redis(state, "n1")
			i.State, i.Reason, i.Redis = fleet.Held, "waits for a failover", nil
		}, fleet.GroupDown, "", "redis-main-6379 on n1, the last master, is held (waits for a failover); waiting for the sentinels"},
		{"master down and nothing to promote", fleet.Sentinel, 3, func(state fleet.State) {
			at.Redis(state, "n1").State = fleet.Held
			for _, n := range []string{"n1", "n2", "n3"} {
				for i := range at.SentinelOn(state, n).Sentinel.Replicas {
					at.SentinelOn(state, n).Sentinel.Replicas[i].Promotable = false
				}
			}
		}, fleet.GroupDown, "", "no replica can be promoted"},
		{"master loads its data", fleet.Sentinel, 3, func(state fleet.State) {
			loads(state, "n1")
		}, fleet.GroupDown, "", "n1, the last master, is loading its data; writes resume when loading completes"},
		{"a master that loaded when its machine was lost", fleet.Sentinel, 3, func(state fleet.State) {
			loads(state, "n1")
			at.Silence(state, "n1")
		}, fleet.GroupDown, "", "redis-main-6379 on n1, the last master, is held (it is loading its data)"},
		{"instance runs but shows nothing", fleet.Sentinel, 3, func(state fleet.State) {
			at.Redis(state, "n2").Redis = nil
		}, fleet.GroupDegraded, "n1", "is not responding"},
		{"unreadable report", fleet.Sentinel, 3, func(state fleet.State) {
			state.Reports["n2"] = fleet.ReportRecord{Alive: true, Problem: "unexpected end of JSON input"}
		}, fleet.GroupDegraded, "n1", "n2: its report cannot be read: unexpected end"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(c.topology, c.nodes)
			c.do(state)
			a := assess.Group(state, at.Group)
			if a.State != c.state || !strings.Contains(a.Reason, c.message) {
				t.Errorf("%s: %s\nwant %s: … %s …", a.State, a.Reason, c.state, c.message)
			}
			switch {
			case a.Master == nil && c.master != "":
				t.Errorf("no master, want %s", c.master)
			case a.Master != nil && a.Master.Node != c.master:
				t.Errorf("master is %s, want %q", a.Master.Node, c.master)
			}
		})
	}
}

// killAgain records the loss of another node in the reports of witnesses.
func killAgain(state fleet.State, dead string, witnesses ...string) {
	for _, n := range witnesses {
		reported(state, n, 5*time.Second)
		s := at.SentinelOn(state, n).Sentinel
		if s.Master == at.Server(dead) {
			s.MasterFlags = "master,s_down"
		}
		if r := at.Seen(s.Replicas, at.Server(dead)); r != nil {
			r.Flags = "s_down,slave,disconnected"
		}
		at.Seen(s.Peers, at.SentinelAddr(dead)).Flags = "s_down,sentinel,disconnected"
		at.Redis(state, n).Redis.Link = "down"
	}
}

// cutOff partitions node from others in both directions. All agents still report.
func cutOff(state fleet.State, node string, others ...string) {
	mine := at.SentinelOn(state, node).Sentinel
	mine.MasterFlags = "master,s_down"
	for i := range mine.Peers {
		mine.Peers[i].Flags = "s_down,sentinel,disconnected"
	}
	for i := range mine.Replicas {
		mine.Replicas[i].Flags = "s_down,slave,disconnected"
	}
	at.Redis(state, node).Redis.Link = "down"
	for _, o := range others {
		s := at.SentinelOn(state, o).Sentinel
		at.Seen(s.Peers, at.SentinelAddr(node)).Flags = "s_down,sentinel,disconnected"
		at.Seen(s.Replicas, at.Server(node)).Flags = "s_down,slave,disconnected"
	}
}

// TestVouching checks when the sentinel on n3, whose agent is offline, counts as up or down. The
// reports of n1 and n2 are always newer.
func TestVouching(t *testing.T) {
	t.Parallel()
	const unvouched = "its agent is offline and no peer confirms that it is up"
	peer := func(state fleet.State, on, of string) *fleet.SeenInstance {
		return at.Seen(at.SentinelOn(state, on).Sentinel.Peers, at.SentinelAddr(of))
	}
	for _, c := range []struct {
		name string
		do   func(state fleet.State)
		gone string
	}{
		{"two peers have its answer", func(fleet.State) {}, ""},
		{"one peer has its answer", func(state fleet.State) { peer(state, "n1", "n3").Reached = false }, ""},
		{"listed, and it never answered (S21)", func(state fleet.State) {
			peer(state, "n1", "n3").Reached, peer(state, "n2", "n3").Reached = false, false
		}, unvouched},
		{"a momentary disconnect is not evidence", func(state fleet.State) {
			peer(state, "n1", "n3").Flags, peer(state, "n2", "n3").Flags = "sentinel,disconnected", "sentinel,disconnected"
		}, unvouched},
		{"down counts although it never answered", func(state fleet.State) {
			for _, n := range []string{"n1", "n2"} {
				peer(state, n, "n3").Flags, peer(state, n, "n3").Reached = "sentinel,s_down", false
			}
		}, "unreachable from n1, n2"},
		{"its peers disagree", func(state fleet.State) { peer(state, "n2", "n3").Flags = "sentinel,s_down" },
			"its agent is offline and its peers disagree on whether it is up"},
		{"a disconnected peer that is not marked down counts", func(state fleet.State) {
			peer(state, "n2", "n3").Flags, peer(state, "n1", "n2").Flags = "sentinel,s_down", "sentinel,disconnected"
		}, "its agent is offline and its peers disagree on whether it is up"},
		{"a partitioned peer does not count", func(state fleet.State) {
			peer(state, "n2", "n3").Flags, peer(state, "n1", "n2").Flags = "sentinel,s_down", "sentinel,s_down"
		}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			agentGone(state, "n3")
			reported(state, "n1", time.Second)
			reported(state, "n2", time.Second)
			c.do(state)
			seen, notified := check(t, assess.Group(state, at.Group), assess.CheckInstances).Seen, "sentinel-main-26379 on n3 is considered down ("+c.gone+")"
			if strings.Contains(seen, notified) != (c.gone != "") || c.gone == "" && strings.Contains(seen, "sentinel-main-26379 on n3") {
				t.Errorf("seen is %q, want %q", seen, c.gone)
			}
		})
	}
}

func TestStatusLists(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.Kill(state, "n1")
	at.Promote(state, "n2", "n1")
	at.Redis(state, "n2").Redis.Behind = map[string]int64{at.Server("n3").String(): 128 << 10}
	a := assess.Group(state, at.Group)
	if a.Master == nil || a.Master.Addr != at.Server("n2") {
		t.Fatalf("master is %v", a.Master)
	}
	want := []fleet.ReplicaStatus{
		{Node: "n1", Addr: at.Server("n1"), Link: "down"},
		{Node: "n3", Addr: at.Server("n3"), Link: "up", LagBytes: 128 << 10},
	}
	for i, r := range a.Replicas {
		if r != want[i] {
			t.Errorf("replica %d is %+v, want %+v", i, r, want[i])
		}
	}
	for _, s := range a.Sentinels {
		if s.OK != (s.Node != "n1") {
			t.Errorf("sentinel %+v", s)
		}
	}
	if q := (fleet.QuorumStatus{Required: 2, Reachable: 2, Majority: 2, OK: true}); a.Quorum == nil || *a.Quorum != q {
		t.Errorf("quorum is %+v, want %+v", a.Quorum, q)
	}
	if a.CredentialsVersion != 1 {
		t.Errorf("credentials version is %d", a.CredentialsVersion)
	}
	if got := assess.Group(at.Healthy(fleet.Replication, 3), at.Group); got.Quorum != nil || got.Sentinels == nil {
		t.Errorf("a group without sentinels has quorum %v and sentinels %v", got.Quorum, got.Sentinels)
	}
}

func TestPromotionOfALivingGroupIsHealthy(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.Promote(state, "n3")
	a := assess.Group(state, at.Group)
	if a.State != fleet.GroupServing || a.Master.Node != "n3" || !assess.Verified(a) {
		t.Errorf("%s: %s %v", a.State, a.Reason, failed(a))
	}
}

// TestClocksDoNotOrderReports checks that reports are ordered by Consul index, regardless of clock
// skew.
func TestClocksDoNotOrderReports(t *testing.T) {
	t.Parallel()
	for name, skew := range map[string]time.Duration{"the dead node's clock is ahead": 0, "the peers' clocks are behind": 3 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			at.Kill(state, "n1")
			index := uint64(100)
			for _, node := range []string{"n1", "n2", "n3"} {
				index++
				at.Edit(state, node, func(r *fleet.ReportRecord) { r.Index = index })
				reported(state, node, 5*time.Second+skew)
			}
			reported(state, "n1", 0)
			if a := assess.Group(state, at.Group); a.Master != nil || a.State != fleet.GroupDown {
				t.Errorf("before the failover: %s with master %v: %s", a.State, a.Master, a.Reason)
			}
			at.Promote(state, "n2", "n1")
			for _, node := range []string{"n2", "n3"} {
				reported(state, node, 4*time.Second+skew)
				seen := at.Seen(at.SentinelOn(state, node).Sentinel.Replicas, at.Server("n1"))
				seen.Flags, seen.Reached = "slave", false
				at.Seen(at.SentinelOn(state, node).Sentinel.Peers, at.SentinelAddr("n1")).Flags = "sentinel"
			}
			a := assess.Group(state, at.Group)
			if a.Master == nil || a.Master.Node != "n2" || strings.Contains(a.Reason, "each claim to be master") {
				t.Errorf("after it: %s with master %v: %s", a.State, a.Master, a.Reason)
			}
		})
	}
}

// TestEverythingDied checks that Consul's health checks reveal the loss of all nodes before their
// sessions expire.
func TestEverythingDied(t *testing.T) {
	t.Parallel()
	for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Replication} {
		state := at.Healthy(topology, 3)
		at.Silence(state, "n1", "n2", "n3")
		a := assess.Group(state, at.Group)
		if want := "no node of the group has reported for 10s"; a.State != fleet.GroupDegraded || a.Master != nil ||
			!strings.HasPrefix(a.Reason, want) || !strings.Contains(a.Reason, "n1 was the last known master") {
			t.Errorf("%s with master %v: %s", a.State, a.Master, a.Reason)
		}
		if !slices.Equal(a.Unheard, []string{"n1", "n2", "n3"}) {
			t.Errorf("Unheard = %v", a.Unheard)
		}
		for _, c := range a.Checks {
			if c.OK != (c.Name == assess.CheckWritePath) {
				t.Errorf("%s holds: %v: %s", c.Name, c.OK, c.Seen)
			}
		}
		agentGone(state, "n1", "n2", "n3")
		if a = assess.Group(state, at.Group); a.State != fleet.GroupDown || !strings.Contains(a.Reason, "no agent of the group is reporting") {
			t.Errorf("when the sessions have ended: %s: %s", a.State, a.Reason)
		}
	}
}

// TestSilentAgents checks that peer reports override Consul's agent checks, which never cause a
// live server to be reported dead.
func TestSilentAgents(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		topology fleet.Topology
		nodes    int
		do       func(state fleet.State)
		state    fleet.GroupState
		master   string
		message  string
	}{
		{"the master's agent is frozen, its peers vouch", fleet.Sentinel, 3, func(state fleet.State) { at.Silence(state, "n1") },
			fleet.GroupDegraded, "n1", "n1 is master, but n1: its agent does not answer Consul's check; the last report is 10s old"},
		{"the same without sentinels", fleet.Replication, 2, func(state fleet.State) { at.Silence(state, "n1") },
			fleet.GroupDegraded, "n1", "n1 is master, but n1: its agent"},
		{"an older report of an online peer counts as current", fleet.Sentinel, 3, func(state fleet.State) {
			reported(state, "n2", time.Minute)
			reported(state, "n3", time.Minute)
			at.Silence(state, "n1")
		}, fleet.GroupDegraded, "n1", "n1 is master, but n1: its agent"},
		{"two of three agents are frozen, the third vouches", fleet.Sentinel, 3, func(state fleet.State) { at.Silence(state, "n1", "n2") },
			fleet.GroupDegraded, "n1", "n1 is master, but n1: its agent"},
		{"the old master's agent reported last, then went offline", fleet.Sentinel, 3, func(state fleet.State) {
			at.Promote(state, "n2", "n1")
			reported(state, "n1", time.Second)
			for _, n := range []string{"n2", "n3"} {
				at.Seen(at.SentinelOn(state, n).Sentinel.Replicas, at.Server("n1")).Flags = "slave"
			}
			at.Silence(state, "n1")
		}, fleet.GroupDegraded, "n2", "it last reported as master before the failover; the sentinels now name n2"},
		{"no node can report on the master", fleet.Replication, 2, func(state fleet.State) {
			at.Redis(state, "n2").State, at.Redis(state, "n2").Redis = fleet.Held, nil
			at.Silence(state, "n1")
		}, fleet.GroupDegraded, "", "n1 was master in its last report (10s old), but its current state is unknown"},
		{"the master's machine lost its power, the sentinels tell", fleet.Sentinel, 3, func(state fleet.State) {
			at.Kill(state, "n1")
			at.Silence(state, "n1")
		}, fleet.GroupDown, "", "the last master, is considered down (unreachable from n2, n3)"},
		{"a replica's node is down, which outranks its agent being offline", fleet.Sentinel, 3, func(state fleet.State) {
			at.Kill(state, "n3")
			at.Silence(state, "n3")
		}, fleet.GroupDegraded, "n1", "n1 is master, but redis-main-6379 on n3 is considered down (unreachable from n1, n2)"},
		{"a report after the finding is the newer word", fleet.Sentinel, 3, func(state fleet.State) {
			for _, node := range []string{"n1", "n2", "n3"} {
				at.Edit(state, node, func(r *fleet.ReportRecord) { r.Index = 2 })
			}
			at.Silence(state, "n1", "n2", "n3")
		}, fleet.GroupServing, "n1", "n1 is master with 2 replicas"},
		{"checks that an agent marks as failing are not missed checks", fleet.Sentinel, 3, func(state fleet.State) {
			for i := range state.Services {
				state.Services[i].Passing = false
			}
		}, fleet.GroupServing, "n1", "n1 is master with 2 replicas"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(c.topology, c.nodes)
			c.do(state)
			a := assess.Group(state, at.Group)
			master := ""
			if a.Master != nil {
				master = a.Master.Node
			}
			if a.State != c.state || master != c.master || !strings.Contains(a.Reason, c.message) {
				t.Errorf("%s with master %q: %s\nwant %s with %q: … %s …", a.State, master, a.Reason, c.state, c.master, c.message)
			}
		})
	}
}

// TestTheLastWord checks that the newest reports identify the last master if all agents are
// offline.
func TestTheLastWord(t *testing.T) {
	t.Parallel()
	for _, next := range []string{"n1", "n2"} {
		old := map[string]string{"n1": "n2", "n2": "n1"}[next]
		state := at.Healthy(fleet.Sentinel, 3)
		demoteNobody(state, old)
		at.Promote(state, next, old) // old's last report predates the promotion
		reported(state, next, 3*time.Second)
		at.Silence(state, "n1", "n2", "n3")
		want := "no node of the group has reported for 3s (" + next + ": its agent does not answer Consul's check); " + next + " was the last known master."
		if a := assess.Group(state, at.Group); !strings.HasPrefix(a.Reason, want) {
			t.Errorf("the reason is %q,\nwant %q", a.Reason, want)
		}
	}
}

// TestNotKnownToRun checks that a server with an unresponsive agent and no peer reports is unknown,
// not down, until the agent's session expires. Its catalog entry routes no clients.
func TestNotKnownToRun(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name              string
		do                func(state *fleet.State)
		message, services string
	}{
		{"it is silent", func(*fleet.State) {}, "redis-main-6379 on n1 is in an unknown state (its agent does not answer Consul's check and no peer confirms that it is up)",
			"redis-main-6379 on n1 is critical"},
		{"its session has ended", func(state *fleet.State) { agentGone(*state, "n1") }, "redis-main-6379 on n1 is considered down (its agent is offline and no peer confirms that it is up)",
			"redis-main-6379 on n1 is critical"},
		{"it has no entry", func(state *fleet.State) { state.Services = state.Services[1:] }, "redis-main-6379 on n1 is in an unknown state (its agent does not answer Consul's check and no peer confirms that it is up)",
			"2 entries correct"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Replication, 2)
			at.Redis(state, "n1").Redis.Replicas, at.Redis(state, "n2").Redis.Link = nil, "down"
			at.Silence(state, "n1")
			c.do(&state)
			a := assess.Group(state, at.Group)
			if got := check(t, a, assess.CheckInstances).Seen; !strings.HasPrefix(got, c.message) {
				t.Errorf("for the instances it reports %q", got)
			}
			if got := check(t, a, assess.CheckServices).Seen; !strings.HasPrefix(got, c.services) {
				t.Errorf("for the catalog it reports %q", got)
			}
		})
	}
}

func TestChecksReportTheirAge(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.Silence(state, "n1")
	a := assess.Group(state, at.Group)
	if assess.Verified(a) {
		t.Error("the group is verified while an agent is silent")
	}
	for _, name := range []string{assess.CheckWritable, assess.CheckPersistence, assess.CheckCredentials, sentinel.CheckQuorum} {
		if c := check(t, a, name); !c.OK || !strings.HasSuffix(c.Seen, "(n1 last reported 10s ago)") {
			t.Errorf("%s holds: %v: %s", name, c.OK, c.Seen)
		}
	}
}
