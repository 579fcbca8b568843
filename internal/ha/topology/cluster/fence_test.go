package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// A member's ID and host are both its shard's letter plus a number.
const (
	slotsA, slotsB, slotsC = "0-99", "100-199", "200-16383"
	// others is the initial state of shards b and c.
	others = " b1:2=" + slotsB + " b2>b1 c1:3=" + slotsC + " c2>c1"
	// asDeployed is the initial cluster. In failedOver, a2 has replaced a1.
	asDeployed = "a1:1=" + slotsA + " a2>a1" + others
	failedOver = "a1>a2 a2:4=" + slotsA + others
)

func slotsFrom(text string) fleet.Slots {
	s, err := fleet.ParseSlots(text)
	if err != nil {
		panic(err)
	}
	return s
}

func at(id string) fleet.Addr { return fleet.Addr{Host: id, Port: 6379} }

// memberGoal returns a goal with two members each in shards a, b and c. more adds members to these or
// to shard d.
func memberGoal(own string, more ...string) *fleet.ClusterGoal {
	g := &fleet.ClusterGoal{ID: own}
	g.Cluster.NodeTimeout = fleet.DefaultNodeTimeout
	for _, id := range append([]string{"a1", "a2", "b1", "b2", "c1", "c2"}, more...) {
		i := int(id[0] - 'a')
		if i == len(g.Shards) {
			g.Shards = append(g.Shards, fleet.Shard{Number: i + 1, Begins: slotsFrom([]string{slotsA, slotsB, slotsC, ""}[i])})
		}
		g.Shards[i].Members = append(g.Shards[i].Members, fleet.ShardMember{Node: id, Host: id, Port: 6379, ID: id})
	}
	return g
}

// sees parses a view: master:epoch=slots, replica>master, [slot>to, [slot<from. The node suffixes
// are ? (failing), ! (failed), ~ (handshake) and # (no address).
func sees(myself, text string) nodesconf.View {
	v := nodesconf.View{Myself: myself, Migrating: map[int]string{}, Importing: map[int]string{}}
	for word := range strings.FieldsSeq(text) {
		if i := strings.IndexAny(word, "<>"); word[0] == '[' {
			slot, _ := strconv.Atoi(word[1:i])
			map[byte]map[int]string{'>': v.Migrating, '<': v.Importing}[word[i]][slot] = word[i+1:]
			continue
		}
		has := func(marks string) bool { return strings.ContainsAny(word, marks) }
		n := nodesconf.Node{Failing: has("?!"), Failed: has("!"), Handshake: has("~"), NoAddr: has("#")}
		rest, slots, _ := strings.Cut(strings.TrimRight(word, "?!~#"), "=")
		rest, epoch, _ := strings.Cut(rest, ":")
		n.ID, n.Follows, n.Replica = strings.Cut(rest, ">")
		n.Epoch, _ = strconv.ParseUint(epoch, 10, 64)
		n.Addr, n.Slots = at(n.ID), slotsFrom(slots)
		v.Nodes = append(v.Nodes, n)
	}
	return v
}

// written formats a view in the syntax of sees.
func written(v nodesconf.View) string {
	var words []string
	for _, n := range v.Nodes {
		word := n.ID
		if n.Replica {
			word += ">" + n.Follows
		}
		if n.Epoch > 0 {
			word += fmt.Sprint(":", n.Epoch)
		}
		if len(n.Slots) > 0 {
			word += "=" + n.Slots.String()
		}
		if n.Addr != at(n.ID) {
			word += "@" + n.Addr.String()
		}
		words = append(words, word)
	}
	for i, open := range []map[int]string{v.Migrating, v.Importing} {
		for _, slot := range slices.Sorted(maps.Keys(open)) {
			words = append(words, fmt.Sprintf("[%d%c%s", slot, "><"[i], open[slot]))
		}
	}
	return strings.Join(words, " ")
}

type change = func(*fence.Case)

// downCase describes a stopped instance with data and the given nodes.conf. By default, no peer
// answers.
func downCase(goal *fleet.ClusterGoal, file string, changes ...change) fence.Case {
	c := fence.Case{Self: fence.Self{Addr: at(goal.ID), Ran: true, HasData: true, HadData: true}, Cluster: &fence.Cluster{Goal: goal}}
	if file != "" {
		c.Cluster.Own, c.Cluster.FromFile = sees(goal.ID, file), true
	}
	_, shard := goal.Own()
	for _, member := range shard.Members {
		if member.ID != goal.ID {
			c.Servers = append(c.Servers, fence.ServerView{Addr: member.Addr()})
		}
	}
	for _, edit := range changes {
		edit(&c)
	}
	return c
}

// answer makes instances report view. Those in the same shard have keys and are in sync.
func answer(view string, ids ...string) change {
	return func(c *fence.Case) {
		for _, id := range ids {
			c.Cluster.Peers = append(c.Cluster.Peers, sees(id, view))
			server(id, func(s *fence.ServerView) { s.Answered, s.Keys, s.ReplID = true, 1, "history" })(c)
		}
	}
}

func server(id string, edit func(*fence.ServerView)) change {
	return func(c *fence.Case) {
		if i := slices.IndexFunc(c.Servers, func(s fence.ServerView) bool { return s.Addr == at(id) }); i >= 0 {
			edit(&c.Servers[i])
		}
	}
}

// answeredBefore makes the first peer remember a bus reply from each of ids.
func answeredBefore(ids ...string) change {
	return func(c *fence.Case) {
		nodes := c.Cluster.Peers[0].Nodes
		for i := range nodes {
			nodes[i].Answered = slices.Contains(ids, nodes[i].ID)
		}
	}
}

// positions gives the members of shard a, whose master is a1, answers with these offsets.
func positions(offsets []int64) change {
	return func(c *fence.Case) {
		c.Copies.Node = "a1"
		for i, offset := range offsets {
			node := fmt.Sprint("a", i+1)
			c.Copies.Members = append(c.Copies.Members, fleet.Member{Node: node, Addr: at(node)})
			c.Copies.Servers = append(c.Copies.Servers, node)
			if p := (newest.Position{Term: newest.Term{Count: 2}, ReplID: "history", Offset: offset, Written: offset}); offset >= 0 {
				c.Copies.Answers = append(c.Copies.Answers, newest.Answer{Node: node, Position: p, Data: true, Counts: true, Master: i == 0})
			}
		}
		c.Copies.Voters = c.Copies.Servers
	}
}

func TestClusterFence(t *testing.T) {
	t.Parallel()
	const (
		slotless  = asDeployed + " d1 d2>d1"
		turned    = asDeployed + " d1>d2 d2"
		newcomer  = "a1>x a2>x x:4=" + slotsA + others
		timeout   = 20 * time.Second
		gaveAway  = "a1:1=0-98 a2>a1 b1:4=99-199 b2>b1 c1:3=" + slotsC + " c2>c1"
		bumped    = "a1:5=" + slotsA + " a2>a1" + others
		threefold = "a1:1=" + slotsA + " a2>a1 a3>a1" + others
	)
	var (
		a1, a2, three = memberGoal("a1"), memberGoal("a2"), memberGoal("a1", "a3")
		d1, d2        = memberGoal("d1", "d1", "d2"), memberGoal("d2", "d1", "d2")
		all, voters   = answer(asDeployed, "a2", "b1", "c1"), answer(asDeployed, "b1", "c1")
		empty         = func(c *fence.Case) { c.Self.HasData = false }
		never         = func(c *fence.Case) { c.Self = fence.Self{} }
		volatile      = func(c *fence.Case) { c.Self.Volatile = true }
		rebooted      = func(c *fence.Case) { c.Self.Rebooted = true }
		forming       = func(c *fence.Case) { c.Seed = &fleet.Seed{Fresh: true} }
		remembered    = func(c *fence.Case) { c.Cluster.FromFile = false }
		downFor       = func(d time.Duration) change { return func(c *fence.Case) { c.DownFor = d } }
		cutOff        = func(d time.Duration) change { return server("a2", func(s *fence.ServerView) { s.LinkDownFor = d }) }
		has           = func(id string, offset, keys int64) change {
			return server(id, func(s *fence.ServerView) { s.Offset, s.Keys = offset, keys })
		}
		succeeds = func(c *fence.Case) {
			c.Self.ReplID, c.Servers[0].ReplID2, c.Servers[0].Role = "before", "before", fleet.RoleMaster
		}
		cutOffToo = server("a3", func(s *fence.ServerView) { s.LinkDownFor = -time.Second })
		// further gives a1 the offset 5, and the other members of its shard these offsets. A negative one is no answer.
		further  = func(offsets ...int64) change { return positions(append([]int64{5}, offsets...)) }
		snapshot = func(c *fence.Case) { c.Self.Volatile, c.Self.ReplID = true, "history" }
		eligible = func(c *fence.Case) { c.Copies.Answers[1].Eligible = true }
		complete = func(c *fence.Case) { c.Copies.Answers[0].Complete = true }
		polled   = func(c *fence.Case) { c.Copies.Answers[0].Polled = 5 }
		barred   = func(c *fence.Case) { c.Cluster.Peers[0].Nodes[1].NoFailover = true } // a2 lacks a module
		// wiped takes a1's position away, and so follows further.
		wiped = func(c *fence.Case) {
			c.Self.HasData, c.Copies.Answers[0] = false, newest.Answer{Node: "a1", Master: true, Counts: true}
		}
		replicas  = answer(threefold, "a2", "a3")
		unrelated = server("a3", func(s *fence.ServerView) { s.ReplID = "other" })
	)
	for name, c := range map[string]struct {
		fence.Case
		first bool
		// want is the rule and the node to follow or promote; nodes is the resulting nodes.conf.
		want, nodes string
	}{
		"the first master":                       {downCase(a1, "", never, forming), true, "seed", asDeployed},
		"a first start with a replica in sync":   {downCase(a1, "", never, forming, all, has("a2", 0, 0)), true, "await-failover a2", ""},
		"a peer has it in its successor's epoch": {downCase(a1, failedOver, answer("a1:4="+slotsA+" a2:4"+others, "b1"), answer(failedOver, "a2")), false, "follow a2", failedOver},
		"empty, and a move's source is silent":   {downCase(d1, slotless, empty, answer(slotless, "d2", "b1", "c1")), false, "no-empty-master", ""},
		"empty, and no master is moving slots":   {downCase(d1, slotless, empty, answer(slotless, "d2", "a1", "b1", "c1")), false, "no-slots", slotless},
		"the first replica":                      {downCase(a2, "", never, forming), true, "follow a1", asDeployed},
		"a first start after a failover":         {downCase(a1, "", never, forming, answer(failedOver, "b2")), true, "follow a2", failedOver},
		"it ran while the cluster formed":        {downCase(a1, asDeployed, forming), false, "no-majority", ""},
		"data from elsewhere":                    {downCase(a2, "", forming), true, "foreign-data", ""},
		"its agent's state is lost":              {downCase(a2, asDeployed), true, "follow a1", asDeployed},
		"a new machine, the replica away":        {downCase(a1, "", never, voters), true, "no-empty-master", ""},
		"a new machine, written to":              {downCase(a1, "", never, forming, func(c *fence.Case) { c.Self.HadData = true }), true, "no-empty-master", ""},
		"a disk lost while forming":              {downCase(a1, "", never, forming, voters, answeredBefore("a1", "a2")), true, "no-empty-master", ""},
		"lost before the replica ran":            {downCase(a1, "", never, forming, voters, answeredBefore("a1")), true, "seed", asDeployed},
		"only the agent's state is lost":         {downCase(a1, asDeployed, never, forming, voters, answeredBefore("a1", "a2")), true, "seed", asDeployed},
		"another cluster's file":                 {downCase(a1, "", func(c *fence.Case) { c.Cluster.Foreign = "x" }), false, "foreign-cluster", ""},
		"nothing is known":                       {downCase(a1, ""), false, "no-view", ""},
		"replaced meanwhile":                     {downCase(a1, asDeployed, answer(failedOver, "a2")), false, "follow a2", failedOver},
		"replaced, and the file is lost":         {downCase(a1, "", answer(failedOver, "c2")), false, "follow a2", failedOver},
		"replaced by one that is empty":          {downCase(a1, asDeployed, answer(failedOver, "a2"), has("a2", 0, 0)), false, "data-wins", ""},
		"replaced by one with fewer slots":       {downCase(a1, asDeployed, answer("a2:4=0-98", "a2")), false, "follow a2", "a1>a2 a2:4=0-98" + others},
		"a replica of whom stale words say more": {downCase(a1, "a1>a2 a2:4=0-98"+others, answer(asDeployed, "b2")), false, "follow a2",
			"a1>a2 a2:4=0-98" + others},
		"replaced under its own last epoch": {downCase(a1, "a1:4="+slotsA+" a2>a1"+others, answer("a1:4 a2:4="+slotsA+others, "b1")), false, "follow a2", failedOver},
		"replaced under a lower one":        {downCase(a1, bumped, answer(failedOver, "a2"), succeeds), false, "follow a2", failedOver},
		"but the others know the higher":    {downCase(a1, bumped, answer(failedOver, "a2"), answer(bumped, "b1"), succeeds), false, "as-it-was", bumped},
		"replaced with reused votes":        {downCase(a1, bumped, answer("a1:5 a2:4="+slotsA+others, "a2"), answer(bumped, "b1")), false, "follow a2", failedOver},
		"and promoted again since":          {downCase(a1, bumped, answer("a1:4 a2:1="+slotsA+others, "a2")), false, "as-it-was", bumped},
		"it was merging a split shard":      {downCase(a1, bumped, answer("a1:5=0-98 a2:4=99"+others, "a2")), false, "as-it-was", bumped},
		"with a master from before it":      {downCase(a1, bumped, answer(failedOver, "a2")), false, "as-it-was", bumped},
		"with one with other slots":         {downCase(a1, "a1:4=0-98 a2:4=99"+others, voters), false, "as-it-was", "a1:4=0-98 a2:4=99" + others},
		"another shard has the same epoch":  {downCase(a1, "a1:2=0-100 a2>a1"+others, voters), false, "as-it-was", "a1:2=0-100 a2>a1 b1:2=101-199 b2>b1 c1:3=" + slotsC + " c2>c1"},
		"two manually created masters":      {downCase(a1, "a1:1=0-98 a2:4=99"+others, voters), false, "as-it-was", "a1:1=0-98 a2:4=99" + others},
		"promoted, and its file does not say so": {downCase(a1, failedOver, answer("a1:5="+slotsA+" a2>a1"+others, "b1", "c1")), false, "as-it-was",
			"a1:5=" + slotsA + " a2>a1" + others},
		"a replica by memory alone": {downCase(a1, "a1>a2 a2:4="+slotsA, remembered), false, "follow a2", "a1>a2 a2:4=" + slotsA + " b1 b2>b1 c1 c2>c1"},

		"replaced by an unlisted master":      {downCase(a1, asDeployed, answer(newcomer, "b1")), false, "follow x", "a1>x a2>a1" + others + " x:4=" + slotsA},
		"a replica of an unlisted master":     {downCase(a1, newcomer), false, "follow x", "a1>x a2>a1" + others + " x:4=" + slotsA},
		"an unlisted master has some slots":   {downCase(a2, asDeployed, answer("b2>b1 x:4=0", "b2")), false, "follow a1", "a1:1=1-99 a2>a1" + others + " x:4=0"},
		"an unlisted master of another shard": {downCase(d1, newcomer+" d1 d2>d1"), false, "no-slots", "a1 a2>a1" + others + " d1 d2>d1 x:4=" + slotsA},

		"a replica takes over":             {downCase(a1, asDeployed, all), false, "await-failover a2", ""},
		"it lacks a module":                {downCase(a1, asDeployed, all, barred), false, "as-it-was", asDeployed},
		"it lacks one, but has the data":   {downCase(a1, asDeployed, all, barred, empty), false, "no-empty-master a2", ""},
		"the one with the module":          {downCase(three, threefold, answer(threefold, "a2", "a3", "b1", "c1"), barred, empty), false, "no-empty-master a3", ""},
		"the votes do not come":            {downCase(a1, asDeployed, all, downFor(voteTimeout)), false, "await-failover a2 takeover", ""},
		"it was just promoted":             {downCase(a1, asDeployed, all, func(c *fence.Case) { c.Cluster.Promoted = true }), false, "await-failover a2 takeover", ""},
		"the replica knows of no slots":    {downCase(a1, asDeployed, voters, answer("a1>a2 a2>a1"+others, "a2")), false, "await-failover a2 takeover with " + slotsA, ""},
		"too few voters":                   {downCase(a1, asDeployed, answer(asDeployed, "a2", "b1", "c2")), false, "await-failover a2 takeover", ""},
		"a shard without slots no voter":   {downCase(memberGoal("a1", "d1", "d2"), slotless, answer(slotless, "a2", "b1", "c1")), false, "await-failover a2", ""},
		"no takeover with a silent one":    {downCase(three, threefold, answer(threefold, "a3")), false, "await-failover a3", ""},
		"no takeover of what was given":    {downCase(a1, gaveAway, answer(asDeployed, "a2")), false, "await-failover a2", ""},
		"the one that is furthest":         {downCase(three, threefold, answer(threefold, "a2", "a3", "b1", "c1"), has("a2", 1, 9), has("a3", 2, 1)), false, "await-failover a3", ""},
		"and then the one with more keys":  {downCase(three, threefold, answer(threefold, "a2", "a3", "b1", "c1"), has("a3", 0, 2)), false, "await-failover a3", ""},
		"no failover comes":                {downCase(a1, asDeployed, all, downFor(timeout)), false, "as-it-was", asDeployed},
		"just before that":                 {downCase(a1, asDeployed, all, downFor(timeout-1)), false, "await-failover a2 takeover", ""},
		"behind its replica it waits on":   {downCase(a1, asDeployed, all, further(6), downFor(time.Hour)), false, "newer-data a2 takeover", ""},
		"a replica that never had a link":  {downCase(a1, asDeployed, answer(asDeployed, "a2"), cutOff(-time.Second)), false, "as-it-was", asDeployed},
		"one that missed writes":           {downCase(a1, asDeployed, all, further(4), eligible, polled), false, "as-it-was", asDeployed},
		"one that missed none":             {downCase(a1, asDeployed, all, further(5), eligible, polled), false, "await-failover a2", ""},
		"one that follows another":         {downCase(a1, asDeployed, answer("a2>b1", "a2")), false, "as-it-was", asDeployed},
		"one that gave half an answer":     {downCase(a1, asDeployed, all, server("a2", func(s *fence.ServerView) { s.Answered = false })), false, "as-it-was", asDeployed},
		"the replica is silent":            {downCase(a1, asDeployed, answer(asDeployed, "b2", "c2")), false, "as-it-was", asDeployed},
		"and most shards too":              {downCase(a1, asDeployed, answer(asDeployed, "b1", "b2")), false, "no-majority", ""},
		"and it never ran":                 {downCase(a1, asDeployed, func(c *fence.Case) { c.Self.Ran = false }), false, "no-majority", ""},
		"one that was reset is no witness": {downCase(a1, asDeployed, answer(asDeployed, "b1"), answer("c2", "c2")), false, "no-majority", ""},
		"nor is a shard without slots":     {downCase(memberGoal("a1", "d1", "d2"), slotless, answer(slotless, "b1", "d1")), false, "no-majority", ""},

		"its data is gone":           {downCase(a1, asDeployed, all, empty, cutOff(-time.Second)), false, "no-empty-master a2", ""},
		"gone, and no agent answers": {downCase(a1, asDeployed, all, further(-1), wiped), false, "no-empty-master a2", ""},
		"so, with one history":       {downCase(three, threefold, replicas, has("a3", 2, 1), further(-1, -1), wiped), false, "no-empty-master a3 takeover", ""},
		"so, with two histories":     {downCase(three, threefold, replicas, unrelated, further(-1, -1), wiped), false, "no-empty-master", ""},
		"so, with a silent replica":  {downCase(three, threefold, answer(threefold, "a2"), further(-1, -1), wiped), false, "no-empty-master", ""},
		"an empty replica no heir":   {downCase(three, threefold, answer(threefold, "a2"), has("a2", 0, 0), empty), false, "no-empty-master", ""},
		"its snapshot is old":        {downCase(a1, asDeployed, all, snapshot, cutOff(-time.Second)), false, "newer-data a2", ""},
		"its files are behind":       {downCase(a1, asDeployed, all, further(6), cutOff(-time.Second)), false, "newer-data a2", ""},
		"so, with two replicas":      {downCase(three, threefold, answer(threefold, "a2", "a3"), cutOffToo, further(6, 7), cutOff(-time.Second)), false, "newer-data a3 takeover", ""},
		"so, with a silent one":      {downCase(a1, asDeployed, voters, further(-1), downFor(timeout-1)), false, "await-newest", ""},
		"which does not come":        {downCase(a1, asDeployed, voters, further(-1), downFor(timeout)), false, "as-it-was", asDeployed},
		"rebooted, silent replica":   {downCase(a1, asDeployed, voters, further(-1), complete, rebooted), false, "await-newest", ""},
		"crashed, silent replica":    {downCase(a1, asDeployed, voters, further(-1), complete), false, "as-it-was", asDeployed},
		"so, with an empty one":      {downCase(a1, asDeployed, all, further(0), cutOff(-time.Second), has("a2", 0, 0)), false, "as-it-was", asDeployed},
		"the only one, unmounted":    {downCase(a1, "", voters, empty, func(c *fence.Case) { c.Servers, c.Self.NoRole = nil, true }), false, "no-data", ""},
		"slots were moving":          {downCase(a1, asDeployed+" [5>b1 [100<b1", all), false, "open-slots", asDeployed + " [5>b1 [100<b1"},
		"moving, without AOF":        {downCase(a1, asDeployed+" [5>b1", all, volatile), false, "await-failover a2 takeover map[5:b1]", ""},
		"moving, after power loss":   {downCase(a1, asDeployed+" [5>b1", all, rebooted), false, "await-failover a2 takeover map[5:b1]", ""},
		"moving, counted as failed":  {downCase(a1, asDeployed+" [5>b1", all, answer("b2>b1 a1!", "b2")), false, "await-failover a2 takeover map[5:b1]", ""},
		"marks that are over or lead nowhere": {downCase(a1, asDeployed+" [5>b1 [6>x [100>b1 [7<b1 [101<x", answer(asDeployed+" [102>a1 [103>c1", "b1")), false, "open-slots",
			asDeployed + " [5>b1 [102<b1"},

		"a new shard's master":                  {downCase(d1, "", never, voters), true, "no-slots", slotless},
		"its replica":                           {downCase(d2, "", never, voters), true, "follow d1", slotless},
		"the second member claims to be master": {downCase(d1, slotless, answer(turned, "d2")), false, "follow d2", turned},
		"the first member follows it":           {downCase(d2, "", answer(turned, "d1")), false, "no-slots", turned},
		"its file records it as master":         {downCase(d2, turned, voters), false, "no-slots", turned},
		"its file follows a silent one":         {downCase(d1, turned), false, "follow d2", turned},
		"each follows the other":                {downCase(d1, turned, answer(slotless, "d2")), false, "no-slots", slotless},
		"its file follows a replica":            {downCase(d1, turned, answer(asDeployed+" d2>a1", "d2")), false, "no-slots", slotless},
		"a copy of another shard":               {downCase(d1, asDeployed+" d1>a1 d2>a1", answer(failedOver, "a2")), false, "follow a2", failedOver + " d1>a2 d2>d1"},
		"such a copy without data":              {downCase(d1, asDeployed+" d1>a1 d2>a1", empty), false, "no-slots", slotless},
		"it imports, and its data is gone": {downCase(d1, slotless, empty, answer(slotless+" [5>d1", "a1"), answer(slotless, "d2", "b1")), false,
			"no-empty-master d2 takeover", ""},
		"slots without an owner, no file": {downCase(a1, "", empty, answer(others, "b1")), false, "no-view", ""},
		"those, and it was a replica":     {downCase(a1, "a1>x"+others), false, "no-view", ""},
		"those, and it knows it has none": {downCase(a1, "a1"+others), false, "no-slots", "a1 a2>a1" + others},
	} {
		d := Topology{}.Return(c.Case)
		if c.first {
			d = Topology{}.First(c.Case)
		}
		got, nodes := strings.TrimSpace(d.Rule+" "+d.Follow.Host+d.Promote.Host), ""
		if d.Takeover {
			got += " takeover"
		}
		if len(d.Migrating) > 0 {
			got += fmt.Sprint(" ", d.Migrating)
		}
		if len(d.UnknownSlots) > 0 {
			got += " with " + d.UnknownSlots.String()
		}
		if d.Nodes != nil {
			nodes = written(*d.Nodes)
		}
		if got != c.want || nodes != c.nodes || d.Start != (c.nodes != "") || d.Reason == "" {
			t.Errorf("%s: %s, start %t, with %q (%s)\nwant %s with %q", name, got, d.Start, nodes, d.Reason, c.want, c.nodes)
		}
	}
}

// TestClusterKnown checks how conflicting reports of slot ownership are resolved.
func TestClusterKnown(t *testing.T) {
	t.Parallel()
	const rest = " b2>b1 c1:3=" + slotsC + " c2>c1"
	a1 := memberGoal("a1")
	for name, c := range map[string]struct {
		fence.Case
		want string
	}{
		"the higher epoch":                {downCase(a1, asDeployed, answer("c2>c1 b1:4=99-199", "c2")), "a1:1=0-98 a2>a1 b1:4=99-199" + rest},
		"one that answers, for itself":    {downCase(a1, asDeployed, answer("b1:2=100", "b1")), "a1:1=0-99 a2>a1 b1:2=100" + rest},
		"the own file, for itself":        {downCase(a1, "a1:1=0"+others, answer(asDeployed, "c2")), "a1:1=0 a2>a1" + others},
		"others that know it by a newer":  {downCase(a1, "a1:1=0"+others, answer("c2>c1 a1:4=1", "c2")), "a1:4=0-1 a2>a1" + others},
		"others, of one that was replica": {downCase(a1, "a1>a2:1"+others, answer(asDeployed, "c2")), asDeployed},
		"the epoch of one without slots":  {downCase(a1, "a1:7"+others), "a1:7 a2>a1" + others},
		"an owner outside the layout":     {downCase(a1, asDeployed+" x:5=0 y:6 z:7=1~ w>x:9=2"), "a1:1=1-99 a2>a1" + others + " x:5=0"},
		"a replica's own claim":           {downCase(a1, asDeployed, answer("w>x:9=2", "w")), asDeployed},
		"promoted after a tie of epochs": {downCase(a1, "a1:4="+slotsA+" a2>a1"+others, answer("a1:4 a2:4="+slotsA, "a2"),
			answer("c2>c1 a1:5="+slotsA, "c2")), "a1:5=" + slotsA + " a2>a1" + others},
		"of two owners the newer":   {downCase(memberGoal("a1", "a3"), "a1:1=0 a2:1=1 a3>a2"+others), "a1:1=0 a2:1=1 a3>a1" + others},
		"an owner without an epoch": {downCase(a1, "a1>a2 a2=0"+others, answer("a1 c2>c1 a2=0", "c2"), answer("b2", "b2")), "a1>a2 a2=0" + others},
	} {
		if got := written(knownView(c.Case)); got != c.want {
			t.Errorf("%s: %s\nwant %s", name, got, c.want)
		}
	}
	c := downCase(a1, asDeployed, answer(failedOver, "a2"))
	c.Cluster.Own.CurrentEpoch, c.Cluster.Own.LastVote = 2, 1
	if v := knownView(c); v.CurrentEpoch != 4 || v.LastVote != 1 {
		t.Errorf("the epoch is %d, the last vote %d", v.CurrentEpoch, v.LastVote)
	}
	c.Cluster.Own.CurrentEpoch, c.Cluster.FromFile = 9, false
	if v := knownView(c); v.CurrentEpoch != 9 || v.LastVote != 9 {
		t.Errorf("without a file the epoch is %d, the last vote %d", v.CurrentEpoch, v.LastVote)
	}
}

// a2 has taken over from a1 with the votes of epoch 4, after it advertised a1's epoch 5 as a replica.
func TestAReplicaStartsWithTheEpochThatVotersRecordForItsMaster(t *testing.T) {
	const was = "a1:5=" + slotsA + " a2>a1:5" + others
	a1, tookOver := memberGoal("a1"), answer("a1:5! a2:4="+slotsA+others, "a2")
	follows := func(epoch string) string { return "a1>a2 a2:" + epoch + "=" + slotsA + others }
	for name, c := range map[string]struct {
		fence.Case
		want string
	}{
		"a voter records a higher epoch": {downCase(a1, was, tookOver, answer("a1:5="+slotsA+"! a2:5"+others, "b1")), follows("5")},
		"a voter records a lower epoch":  {downCase(a1, was, tookOver, answer("a1:5="+slotsA+"! a2:1"+others, "b1")), follows("4")},
		"a voter lists it as a replica":  {downCase(a1, was, tookOver, answer(was, "b1")), follows("4")},
		"the higher epoch wins no slot": {downCase(a1, was, tookOver, answer("b1:6=99-199 a2:7", "b1")),
			"a1>a2 a2:7=0-98 b1:6=99-199 b2>b1 c1:3=" + slotsC + " c2>c1"},
		"another shard's master is left": {downCase(a1, asDeployed, answer("a1:1="+slotsA+" a2>a1 b1:5="+slotsB, "a2"), answer(asDeployed, "b1")), asDeployed},
		"its master is the first member": {downCase(memberGoal("a2"), asDeployed, answer(asDeployed, "a1"),
			answer(was, "b1")), "a1:5=" + slotsA + " a2>a1" + others},
	} {
		v := knownView(c.Case)
		if master, _ := v.Node(v.Self().Follows); written(v) != c.want || v.CurrentEpoch < master.Epoch {
			t.Errorf("%s: %s in epoch %d\nwant %s", name, written(v), v.CurrentEpoch, c.want)
		}
	}
}
