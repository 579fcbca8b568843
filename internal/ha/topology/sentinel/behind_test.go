package sentinel

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// copies returns what self knows if the master n1, n2 and n3 answer with these offsets. A negative offset is no answer.
func copies(self string, offsets ...int64) fence.Copies {
	nodes := []string{"n1", "n2", "n3"}
	c := fence.Copies{Node: self, Case: newest.Case{Voters: nodes, Servers: nodes}}
	for i, offset := range offsets {
		c.Members = append(c.Members, fleet.Member{Node: nodes[i], Addr: addr(nodes[i])})
		if offset >= 0 {
			c.Answers = append(c.Answers, newest.Answer{Node: nodes[i], Sent: 1, Position: position(offset), Data: true, Counts: true, Master: i == 0})
		}
	}
	return c
}

func position(offset int64) newest.Position {
	return newest.Position{Term: newest.Term{Count: 2}, ReplID: "L1", Offset: offset, Written: offset}
}

// TestMasterResumesOnlyWithTheNewestCopy checks every rule that starts a former master: none may start one whose files lack
// writes, as after a power loss, without an AOF, or with an AOF that a full sync left incomplete (promise data-wins).
func TestMasterResumesOnlyWithTheNewestCopy(t *testing.T) {
	me := addr("n1")
	remembers := func(offset int64) fence.Copies {
		c := copies("n1", 5, -1, 5)
		c.Answers[0].Remembers = []newest.Sighting{{Node: "n2", Position: position(offset)}}
		return c
	}
	for starts, edit := range map[string]func(*fence.Case){
		"young-sentinels": func(c *fence.Case) {
			c.Sentinels = names(me, 3, func(v *fence.SentinelView) { v.Uptime = time.Second })
		},
		"quick-restart": func(c *fence.Case) { c.Restart = true },
		"no-replica":    func(c *fence.Case) { c.Sentinels, c.DownFor = names(me, 3, nil), time.Minute },
		"forced":        func(c *fence.Case) { c.Sentinels, c.Forced = silent(3), true },
	} {
		for name, tc := range map[string]struct {
			copies fence.Copies
			// held is the rule that holds it, except if it starts under one of the rules in unless.
			held, unless string
		}{
			"all copies are equal":               {copies: copies("n1", 5, 5, 5)},
			"the replicas are older":             {copies: copies("n1", 5, 4, -1)},
			"a replica is newer":                 {copies: copies("n1", 5, 5, 6), held: "newer-data"},
			"an absent replica was seen as far":  {copies: remembers(5)},
			"an absent replica was seen further": {remembers(6), fence.RuleAwaitNewest, "forced"},
			"no other agent answers":             {copies("n1", 5, -1, -1), fence.RuleAwaitNewest, "forced no-replica"},
		} {
			c := crashed(edit)
			c.Copies = tc.copies
			want := tc.held
			if want == "" || strings.Contains(tc.unless, starts) {
				want = starts
			}
			if d := (Topology{}).Return(c); d.Rule != want || d.Start != (want == starts) {
				t.Errorf("%s, %s: got %s (%s), want %s", starts, name, d.Rule, d.Reason, want)
			}
		}
	}
}

// TestMasterWithCompleteFilesRestartsWithoutAgents checks that a quick restart does not wait for answers that cannot matter.
func TestMasterWithCompleteFilesRestartsWithoutAgents(t *testing.T) {
	c := crashed(func(c *fence.Case) { c.Restart, c.Copies = true, copies("n1", 5, -1, -1) })
	c.Copies.Answers[0].Complete = true
	if d := (Topology{}).Return(c); d.Rule != fence.RuleQuickRestart {
		t.Errorf("got %+v", d)
	}
}

// TestRebootedMasterWithoutPositions covers a power loss on two of three nodes, if no position is recorded. A replica that
// survived may have writes that the master had not synced to disk.
func TestRebootedMasterWithoutPositions(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*fence.Case, *fence.ServerView)
		rule string
	}{
		"a replica has lost its link": {func(*fence.Case, *fence.ServerView) {}, "newer-data"},
		"it has not noticed that yet": {func(_ *fence.Case, s *fence.ServerView) { s.LinkDownFor = 0 }, "newer-data"},
		"it was restarted too":        {func(_ *fence.Case, s *fence.ServerView) { s.LinkDownFor = -1 }, "young-sentinels"},
		"it lost its link long ago":   {func(c *fence.Case, s *fence.ServerView) { s.LinkDownFor = 5 * c.DownAfter }, "young-sentinels"},
		"it is ineligible":            {func(_ *fence.Case, s *fence.ServerView) { s.Priority = 0 }, "young-sentinels"},
		"it is empty":                 {func(_ *fence.Case, s *fence.ServerView) { s.Keys = 0 }, "young-sentinels"},
		"it is not a replica":         {func(_ *fence.Case, s *fence.ServerView) { s.Role = fleet.RoleMaster }, "young-sentinels"},
		"only the process crashed":    {func(c *fence.Case, _ *fence.ServerView) { c.Self.Rebooted = false }, "young-sentinels"},
	} {
		c := fence.Case{
			Self: fence.Self{Addr: addr("n1"), HasData: true, Rebooted: true}, DownAfter: 5 * time.Second,
			Sentinels: names(addr("n1"), 3, func(v *fence.SentinelView) { v.Uptime = time.Second }),
			Servers: []fence.ServerView{
				{Addr: addr("n2"), Answered: true, Role: fleet.RoleReplica, Keys: 7, Priority: 100, LinkDownFor: time.Second},
			},
		}
		tc.edit(&c, &c.Servers[0])
		if d := fence.Return(Topology{}, c); d.Rule != tc.rule || d.Start != (tc.rule == "young-sentinels") {
			t.Errorf("%s: got %s (%s), want %s", name, d.Rule, d.Reason, tc.rule)
		}
	}
}

// TestMasterReturnsAfterIneligibleReplicas checks that the master does not wait for a failover that cannot happen.
func TestMasterReturnsAfterIneligibleReplicas(t *testing.T) {
	me, other := addr("n1"), addr("n2")
	for name, edit := range map[string]func(*fence.Case){
		"":                                    func(*fence.Case) {},
		"a sentinel is about to mark it down": func(c *fence.Case) { c.Sentinels[0].Uptime = 4 * time.Second },
		"a sentinel is waiting for a quorum":  func(c *fence.Case) { c.Sentinels[1].Flags = "master,s_down" },
		"a sentinel is in TILT":               func(c *fence.Case) { c.Sentinels[1].Tilt = true },
		"a sentinel is not responding":        func(c *fence.Case) { c.Sentinels[1] = fence.SentinelView{} },
		"a sentinel has an old priority":      func(c *fence.Case) { c.Sentinels[1].Knows[other] = fence.Known{Priority: 100} },
		"the priority was just raised":        func(c *fence.Case) { c.Servers[0].Priority = 100 },
		"the replica has had a link":          func(c *fence.Case) { c.Servers[0].LinkDownFor = time.Second },
	} {
		c := fence.Case{DownAfter: 5 * time.Second, Self: fence.Self{Addr: me, HasData: true, HadData: true, ReplID: "L1"},
			Servers: []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Master: me, Keys: 1, LinkDownFor: -1}},
			Sentinels: names(me, 3, func(v *fence.SentinelView) {
				v.Flags, v.Knows = "master,s_down,o_down", map[fleet.Addr]fence.Known{other: {}}
			})}
		c.Sentinels[0].Flags, c.Sentinels[0].Uptime = "master", 0
		edit(&c)
		want := "await-verdict"
		if name == "" {
			want = "no-replica"
		}
		if d := (Topology{}).Return(c); d.Rule != want {
			t.Errorf("%q: got %+v, want the rule %s", name, d, want)
		}
	}
}

// TestIncompleteMasterAwaitsAnOlderRelease checks that a master whose AOF a full sync left incomplete does not overwrite a
// replica that has no position, because its agent is of an earlier release.
func TestIncompleteMasterAwaitsAnOlderRelease(t *testing.T) {
	c := crashed(func(c *fence.Case) { c.Sentinels, c.DownFor = names(addr("n1"), 3, nil), time.Minute })
	c.Servers = []fence.ServerView{{Addr: addr("n2"), Answered: true, Role: fleet.RoleReplica, Keys: 5, ReplID: "new", LinkDownFor: -time.Second}}
	if d := (Topology{}).Return(c); !d.Start {
		t.Fatalf("a master with a complete AOF is held: %+v", d)
	}
	c.Self.Behind = true
	if d := (Topology{}).Return(c); d.Start || d.Promote != addr("n2") {
		t.Errorf("got %+v, want it held while n2 is promoted", d)
	}
	c.Copies = copies("n1", 5, 4, 4)
	if d := (Topology{}).Return(c); !d.Start {
		t.Errorf("it is held although n2 is known to be older: %+v", d)
	}
}

// TestMasterAwaitsPositionsForALimitedTime checks that absent agents cannot keep the master down indefinitely.
func TestMasterAwaitsPositionsForALimitedTime(t *testing.T) {
	for downFor, rule := range map[time.Duration]string{
		answerTimeout - time.Millisecond: fence.RuleAwaitNewest,
		answerTimeout:                    "no-replica",
	} {
		c := crashed(func(c *fence.Case) {
			c.Sentinels, c.Copies, c.DownFor = names(addr("n1"), 3, nil), copies("n1", 5, -1, -1), downFor
		})
		if d := (Topology{}).Return(c); d.Rule != rule {
			t.Errorf("after %s: got %s (%s), want %s", downFor, d.Rule, d.Reason, rule)
		}
	}
}
