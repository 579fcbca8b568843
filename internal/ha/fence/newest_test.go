package fence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

func addr(node string) fleet.Addr { return fleet.Addr{Host: node, Port: 6379} }

func position(offset int64) newest.Position {
	return newest.Position{Term: newest.Term{Count: 2}, ReplID: "L1", Offset: offset, Written: offset}
}

// copies returns what the stopped master n1 knows if n1, n2 and n3 answer with these offsets. A negative one is no answer.
func copies(offsets ...int64) Copies {
	nodes := []string{"n1", "n2", "n3"}
	c := Copies{Node: "n1", Case: newest.Case{Voters: nodes, Servers: nodes}}
	for i, offset := range offsets {
		c.Members = append(c.Members, fleet.Member{Node: nodes[i], Addr: addr(nodes[i])})
		if offset >= 0 {
			c.Answers = append(c.Answers, newest.Answer{Node: nodes[i], Sent: 1, Position: position(offset), Data: true, Counts: true, Master: i == 0})
		}
	}
	return c
}

func (c Copies) with(edit func(*Copies)) Copies { edit(&c); return c }

func remembersN2(c *Copies) {
	c.Answers[0].Remembers = []newest.Sighting{{Node: "n2", Position: position(9)}}
}

func forced(c *Copies) { c.Forced = true }

func wiped(c *Copies) { c.Answers[0].Position, c.Answers[0].Data = newest.Position{}, false }

func flushed(c *Copies) { c.Answers[0].Data = false }

// besideReplica returns the case of the stopped master n1, while the replica on n2 runs and has keys.
func besideReplica(c Copies) Case {
	return Case{Copies: c, Self: Self{HasData: c.Own().Data, HadData: true},
		Servers: []ServerView{{Addr: addr("n2"), Answered: true, Role: fleet.RoleReplica, Keys: 1}}}
}

// ruleAndPromotion returns a decision's rule, followed by the node to promote if there is one.
func ruleAndPromotion(d Decision) string { return strings.TrimSpace(d.Rule + " " + d.Promote.Host) }

func TestAwaitNewest(t *testing.T) {
	noAgent := func(c *Copies) { c.Answers[1].Sent = 0 }
	unrecorded := func(c *Copies) { c.Answers[0].Unrecorded = true }
	for name, tc := range map[string]struct {
		copies  Copies
		patient bool
		// want is the rule and the node to promote.
		want string
	}{
		"it has the newest copy":                 {copies(5, 5, 4), true, ""},
		"a majority has answered":                {copies(5, -1, 5), true, ""},
		"a replica is newer":                     {copies(5, 6, 5), false, "newer-data"},
		"that replica has no agent to raise it":  {copies(5, 6, 5).with(noAgent), false, "newer-data n2"},
		"an operator cannot discard a live copy": {copies(5, 6, 5).with(forced), false, "newer-data"},
		"an absent node was seen further":        {copies(5, -1, 5).with(remembersN2), false, RuleAwaitNewest},
		"an operator continues without it":       {copies(5, -1, 5).with(remembersN2).with(forced), true, ""},
		"that node has answered with less":       {copies(5, 5, 5).with(remembersN2), true, ""},
		"no other node has answered yet":         {copies(5, -1, -1), true, RuleAwaitNewest},
		"no other node answers at all":           {copies(5, -1, -1), false, ""},
		"its data is gone":                       {copies(5, 5, 5).with(wiped), false, "no-empty-master"},
		"its data is gone, and no agent answers": {copies(5, -1, -1).with(wiped), false, "no-empty-master"},
		"its last write deleted all keys":        {copies(6, 5, 5).with(flushed), true, ""},
		"its files have no record":               {copies(5, -1, -1).with(unrecorded), true, ""},
		"unrecorded files are not compared":      {copies(5, 6, 5).with(unrecorded), true, ""},
		"its data is gone, and n2 has no agent": {
			copies(5, 5, 5).with(wiped).with(noAgent), false, "no-empty-master n2"},
		"its data is gone, and n2 is remembered": {
			copies(5, -1, -1).with(wiped).with(remembersN2), false, "no-empty-master"},
	} {
		d, held := AwaitNewest(besideReplica(tc.copies), tc.patient)
		if got := ruleAndPromotion(d); got != tc.want || held != (tc.want != "") || d.Start {
			t.Errorf("%s: got %q (%s), want %q", name, got, d.Reason, tc.want)
		}
	}
}

// TestGivingUpARunningCopy checks that an empty master starts beside a replica with keys only on an operator's order.
func TestGivingUpARunningCopy(t *testing.T) {
	c := besideReplica(copies(5, -1, -1).with(wiped).with(forced))
	if d, held := AwaitNewest(c, false); held {
		t.Errorf("an operator gave up the other copies: got %+v, want no hold", d)
	}
	c.WithoutAbsent = true
	if d, held := AwaitNewest(c, false); !held || d.Rule != "no-empty-master" {
		t.Errorf("the wait for absent servers timed out: got %+v, want no-empty-master", d)
	}
}

// TestAwaitAnswered checks when an override of RuleNoMajority also gives up n2, which is remembered with newer data.
func TestAwaitAnswered(t *testing.T) {
	for name, tc := range map[string]struct {
		edit     func(*Copies)
		override bool
		want     string
	}{
		"there is no override":            {func(*Copies) {}, false, RuleAwaitNewest},
		"it has its data":                 {func(*Copies) {}, true, ""},
		"its data has no known position":  {func(c *Copies) { c.Answers[0].Position = newest.Position{} }, true, ""},
		"its last write deleted all keys": {flushed, true, ""},
		"its data is gone":                {wiped, true, "no-empty-master"},
	} {
		c := besideReplica(copies(5, -1, -1).with(remembersN2).with(tc.edit))
		c.Forced = tc.override
		if d, held := AwaitAnswered(c); d.Rule != tc.want || held != (tc.want != "") {
			t.Errorf("%s: got %+v, want %q", name, d, tc.want)
		}
	}
}

// blankCopies returns what n3 knows if all directories are blank, the server on n1 is stopped and the others run.
func blankCopies() Copies {
	c := copies(-1, -1, -1)
	c.Node = "n3"
	for _, node := range c.Servers {
		c.Answers = append(c.Answers, newest.Answer{Node: node, Blank: true, Counts: true, Running: node != "n1"})
	}
	return c
}

// TestBlankVerdict checks that a blank replica does not replace a server that waits for its files.
func TestBlankVerdict(t *testing.T) {
	leads := newest.Verdict{Outcome: newest.Leads}
	for name, tc := range map[string]struct {
		edit func(*Copies)
		want newest.Verdict
	}{
		"n1 waits for its files":      {func(*Copies) {}, newest.Verdict{Outcome: newest.Awaits, Node: "n1"}},
		"an operator gives them up":   {forced, leads},
		"n1 has started":              {func(c *Copies) { c.Answers[0].Running = true }, leads},
		"the local server is stopped": {func(c *Copies) { c.Answers[2].Running = false }, leads},
		"the local server has data": {func(c *Copies) {
			c.Answers[2].Position, c.Answers[2].Blank, c.Answers[2].Data = position(5), false, true
		}, leads},
	} {
		if got := blankCopies().with(tc.edit).Verdict(); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestAllBlank(t *testing.T) {
	for name, tc := range map[string]struct {
		answer newest.Answer
		want   bool
	}{
		"a blank directory":           {newest.Answer{Node: "n2", Blank: true}, true},
		"a record without keys":       {newest.Answer{Node: "n2", Position: position(5)}, false},
		"keys without a record":       {newest.Answer{Node: "n2", Blank: true, Data: true}, false},
		"a node of an old release":    {newest.Answer{Node: "n2", Partial: true}, true},
		"a node with only a sentinel": {newest.Answer{Node: "n4"}, true},
	} {
		c := blankCopies()
		c.Voters, c.Answers[1] = append(c.Voters, "n4"), tc.answer
		if got := c.AllBlank(); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

// TestWithServers checks what stands in for the answer of n2, whose agent gives none.
func TestWithServers(t *testing.T) {
	replica := func(replID, replID2 string, priority int) ServerView {
		return ServerView{Answered: true, Role: fleet.RoleReplica, Keys: 1, ReplID: replID, ReplID2: replID2, Offset: 6, Priority: priority}
	}
	n2 := []string{"n2"}
	for name, tc := range map[string]struct {
		server              ServerView
		responded, upgraded []string
		want                newest.Outcome
		absent              int
	}{
		"its node is down":                   {ServerView{}, nil, nil, newest.Unconfirmed, 2},
		"an old release's sentinel responds": {ServerView{}, n2, nil, newest.Leads, 2},
		"an upgraded node's agent is late":   {ServerView{}, n2, n2, newest.Unconfirmed, 2},
		"it is further in a known history":   {replica("L1", "", 100), nil, n2, newest.Behind, 1},
		"it has followed a promotion since":  {replica("L2", "L1", 100), nil, n2, newest.Behind, 1},
		"it has loaded its AOF":              {replica("L9", "", 0), nil, n2, newest.Unconfirmed, 2},
		"so, under an old release":           {replica("L9", "", 0), nil, nil, newest.Leads, 2},
		"it is in sync with an unknown ID":   {replica("L9", "", 100), nil, nil, newest.Behind, 2},
		"it is a master with an unknown ID":  {ServerView{Answered: true, Role: fleet.RoleMaster, Keys: 1, ReplID: "L9"}, nil, n2, newest.Behind, 1},
		"it is loading":                      {ServerView{Answered: true, Loading: true, ReplID: "L1", Offset: 6}, nil, n2, newest.Unconfirmed, 2},
	} {
		tc.server.Addr = addr("n2")
		c := copies(5, -1, -1).WithServers([]ServerView{tc.server}, tc.responded, tc.upgraded)
		if got := c.Verdict().Outcome; got != tc.want || len(c.Absent()) != tc.absent {
			t.Errorf("%s: got %s without %v, want %s without %d nodes", name, got, c.Absent(), tc.want, tc.absent)
		}
	}
	before, server := copies(5, 4, 4), replica("L1", "", 100)
	server.Addr = addr("n2")
	if after := before.WithServers([]ServerView{server}, nil, nil); after.Answers[1].Offset != 6 || before.Answers[1].Offset != 4 {
		t.Errorf("a server's offset must update a copy of its answer: %+v, then %+v", before.Answers[1], after.Answers[1])
	}
}

func TestWait(t *testing.T) {
	for name, tc := range map[string]struct {
		copies Copies
		want   string
	}{
		"nothing is known":           {Copies{}, "<nil>"},
		"it may lead":                {copies(5, 5, -1), "<nil>"},
		"another copy may lead":      {copies(5, 6, -1), "<nil>"},
		"another copy reports it":    {copies(5, -1, 6).with(remembersN2), "<nil>"},
		"it cannot start":            {copies(5, -1, -1).with(func(c *Copies) { c.Answers[0].Unavailable = true }), "<nil>"},
		"too few nodes have replied": {copies(5, -1, -1), "&{n2 or n3 [{n1 false 0.2 5 0 false} {n2 true  0 0 false} {n3 true  0 0 false}] true true 0s}"},
		"a later copy is remembered": {copies(5, -1, 4).with(remembersN2), "&{n2 [{n1 false 0.2 5 0 false} {n2 true 0.2 9 0 false} {n3 false 0.2 4 0 false}] false true 0s}"},
		"an earlier sighting is omitted": {copies(10, -1, -1).with(func(c *Copies) {
			seen := c.Answers[0].Position
			seen.Offset, seen.Written = 3, 3
			c.Answers[0].Remembers, c.AbsentFor = []newest.Sighting{{Node: "n2", Position: seen}}, 14*time.Second
		}), "&{n2 or n3 [{n1 false 0.2 10 0 false} {n2 true  0 0 false} {n3 true  0 0 false}] true true 10s}"},
		"it is empty and has lost its records": {copies(5, -1, -1).with(func(c *Copies) { c.Answers[0] = newest.Answer{Node: "n1"} }),
			"&{n2 or n3 [{n1 false  0 0 true} {n2 true  0 0 false} {n3 true  0 0 false}] true false 0s}"},
		"a later copy cannot start": {copies(5, 6, 4).with(func(c *Copies) { c.Answers[1].Unavailable = true }),
			"&{n2 [{n1 false 0.2 5 0 false} {n2 false 0.2 6 0 false} {n3 false 0.2 4 0 false}] false true 0s}"},
	} {
		if got := fmt.Sprint(tc.copies.Wait()); got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

// TestWaitEndsWithAMaster checks that a running master ends the wait for n2, and that a running replica does not.
func TestWaitEndsWithAMaster(t *testing.T) {
	c := copies(5, -1, 4).with(remembersN2)
	n3 := &c.Answers[1]
	n3.Running = true
	if w := c.Wait(); w == nil || w.For != "n2" {
		t.Errorf("n3 runs as a replica: got %v, want a wait for n2", w)
	}
	n3.Master = true
	if w := c.Wait(); w != nil {
		t.Errorf("n3 runs as master: got %v, want no wait", w)
	}
}
