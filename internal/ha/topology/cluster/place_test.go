package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// placeSite returns a spec and nodes n1, n2, ... with capacity for their share. zones is empty or
// has one letter per node.
func placeSite(nodes, shards, replicas int, zones string) (fleet.GroupSpec, []cluster.Node) {
	g := fleet.GroupSpec{Name: "main", Topology: fleet.Cluster, Port: 7000, Shards: shards, Replicas: &replicas}
	machines := make([]cluster.Node, nodes)
	for i := range nodes {
		g.Nodes = append(g.Nodes, fmt.Sprint("n", i+1))
	}
	for i, name := range g.Nodes {
		if machines[i] = (cluster.Node{Name: name, MaxInstances: g.PerNode()}); zones != "" {
			machines[i].Zone = zones[i : i+1]
		}
	}
	return g, machines
}

// drawn formats a layout like "1: n1 n2:1 -n3". Ports are relative to 7000, and a minus means
// leaving.
func drawn(l *fleet.Layout) string {
	var shards []string
	minus := map[bool]string{true: "-"}
	for _, s := range l.Shards {
		text := fmt.Sprintf("%s%d:", minus[s.Leaves], s.Number)
		for _, member := range s.Members {
			text += strings.TrimSuffix(fmt.Sprintf(" %s%s:%d", minus[member.Leaves], member.Node, member.Port-7000), ":0")
		}
		shards = append(shards, text)
	}
	return strings.Join(shards, ", ")
}

func undrawn(text string) *fleet.Layout {
	l := &fleet.Layout{}
	for shard := range strings.SplitSeq(text, ", ") {
		words := strings.Fields(shard)
		s := fleet.Shard{Leaves: shard[0] == '-'}
		_, _ = fmt.Sscanf(strings.TrimPrefix(words[0], "-"), "%d", &s.Number)
		for _, word := range words[1:] {
			node, port, _ := strings.Cut(strings.TrimPrefix(word, "-"), ":")
			member := fleet.ShardMember{Node: node, ID: word, Leaves: word[0] == '-'}
			_, _ = fmt.Sscan(port, &member.Port)
			member.Port += 7000
			s.Members = append(s.Members, member)
		}
		l.Shards = append(l.Shards, s)
	}
	return l
}

func TestLay(t *testing.T) {
	for _, c := range []struct {
		nodes, shards, replicas int
		zones, want             string
	}{
		{6, 3, 1, "", "1: n1 n4, 2: n2 n5, 3: n3 n6"},
		{3, 3, 1, "", "1: n1 n2:1, 2: n2 n3:1, 3: n3 n1:1"},
		{6, 3, 1, "aabbcc", "1: n1 n4, 2: n3 n6, 3: n5 n2"},
		{4, 3, 3, "abbb", "1: n1 n4 n2:1 n3:2, 2: n2 n1:1 n3:1 n4:2, 3: n3 n1:2 n4:1 n2:2"},
		{6, 3, 1, "abbbbb", "1: n1 n4, 2: n2 n5, 3: n3 n6"},
		{6, 3, 1, "abcabc", "1: n1 n5, 2: n2 n6, 3: n3 n4"},
		{3, 5, 0, "", "1: n1, 2: n2, 3: n3, 4: n1:1, 5: n2:1"},
	} {
		g, machines := placeSite(c.nodes, c.shards, c.replicas, c.zones)
		l, err := cluster.Place("id", g, machines)
		if err != nil || drawn(l) != c.want {
			t.Errorf("%+v: %s, %v", c, drawn(l), err)
			continue
		}
		rest := fleet.AllSlots()
		for _, s := range l.Shards {
			if more := s.Begins.Count() - fleet.SlotCount/c.shards; more < 0 || more > 1 || !s.Begins.Has(fleet.SlotOf(s.Probe)) || len(s.Begins.Without(rest)) > 0 {
				t.Errorf("shard %+v", s)
			}
			rest = rest.Without(s.Begins)
		}
		if len(rest) > 0 || l.Change != 0 || l.Replicas != c.replicas || l.Port != 7000 || !slices.Equal(l.Nodes, g.Nodes) || l.Shards[0].Probe != "main-0" && l.Shards[1].Probe != "main-0" && l.Shards[2].Probe != "main-0" && c.shards == 3 {
			t.Errorf("%+v leaves %s", l, rest)
		}
	}
	g, machines := placeSite(3, 2, 1, "")
	if _, err := cluster.Place("id", g, machines); err == nil || !strings.Contains(err.Error(), "too few") {
		t.Error(err)
	}
}

// Six pods on six Kubernetes nodes in three zones, in every order.
func TestCopiesAreInDifferentAreas(t *testing.T) {
	for n := range 3 * 3 * 3 * 3 * 3 * 3 {
		g, machines := placeSite(6, 3, 1, "abcdef")
		var areas string
		for i := range machines {
			machines[i].Area, n = "xyz"[n%3:n%3+1], n/3
			areas += machines[i].Area
		}
		if strings.Count(areas, "x") != 2 || strings.Count(areas, "y") != 2 {
			continue
		}
		l, err := cluster.Place("id", g, machines)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range l.Shards {
			areaOf := func(copy int) byte { return areas[slices.Index(g.Nodes, s.Members[copy].Node)] }
			if areaOf(0) == areaOf(1) {
				t.Errorf("areas %s: shard %d is on %v", areas, s.Number, s.Members)
			}
		}
	}
}

func TestRelay(t *testing.T) {
	const six, three = "1: n1 n4, 2: n2 n5, 3: n3 n6", "1: n1 n2:1, 2: n2 n3:1, 3: n3 n1:1"
	type machines = []cluster.Node
	rooms := func(capacity ...int) func(machines) {
		return func(m machines) {
			for i := range m {
				m[i].MaxInstances = capacity[i%len(capacity)]
			}
		}
	}
	for name, c := range map[string]struct {
		was                     string
		nodes, shards, replicas int
		zones                   string
		edit                    func(machines)
		leave                   []int
		want                    string
	}{
		"a shard more":                {six, 6, 4, 1, "", nil, nil, six + ", 4: n4:1 n5:1"},
		"ports that are taken":        {six, 6, 4, 1, "", func(m machines) { m[3].Taken, m[4].Taken = []int{7001}, []int{17001, 7002} }, nil, six + ", 4: n4:2 n5:3"},
		"the last one leaves":         {six + ", 4: n4:1 n5:1", 6, 3, 1, "", nil, nil, six + ", -4: -n4:1 -n5:1"},
		"one that is named leaves":    {"4: n4:1 n5:1, " + six, 6, 3, 1, "", nil, []int{4}, "-4: -n4:1 -n5:1, " + six},
		"one that leaves continues":   {"-4: -n4:1 -n5:1, " + six, 6, 3, 1, "", nil, nil, "-4: -n4:1 -n5:1, " + six},
		"or stays after all":          {"-4: -n4:1 -n5:1, " + six, 6, 5, 1, "", nil, nil, "4: n4:1 n5:1, " + six + ", 5: n6:1 n1:1"},
		"a node is replaced":          {"1: n1 n4, 2: n2 n5, 3: n7 n6", 6, 3, 1, "", nil, nil, "1: n1 n4, 2: n2 n5, 3: -n7 n6 n3"},
		"out to idle nodes":           {three, 6, 3, 1, "", rooms(2), nil, "1: n1 -n2:1 n4, 2: n2 -n3:1 n5, 3: n3 -n1:1 n6"},
		"masters stay":                {three, 4, 3, 1, "", func(m machines) { m[0].Masters, m[1].Masters, m[2].Masters = []int{7001}, []int{7001}, []int{7001} }, nil, "1: -n1 n2:1 n4, 2: n2 n3:1, 3: n3 n1:1"},
		"a member makes room":         {three, 4, 4, 1, "", nil, nil, "1: n1 n2:1, 2: n2 n3:1, 3: n3 -n1:1 n4:1, 4: n4 n1:2"},
		"a machine has no more room":  {"1: n1 n2, 2: n2:1 n3, 3: n3:1 n4", 4, 3, 1, "", rooms(2, 1, 2, 2), nil, "1: n1 -n2 n4:1, 2: n2:1 n3, 3: n3:1 n4"},
		"no zone loses its copy":      {three, 4, 3, 1, "abcd", rooms(2, 2, 2, 0), nil, three},
		"nor for evenness":            {"1: n1 n2, 2: n1:1 n3, 3: n1:2 n4", 5, 3, 1, "abbbb", rooms(3), nil, "1: n1 n2, 2: n1:1 n3, 3: n1:2 n4"},
		"but for room":                {"1: n1 n2, 2: n1:1 n3, 3: n1:2 n4", 5, 3, 1, "abbbb", rooms(2), nil, "1: -n1 n2 n5, 2: n1:1 n3, 3: n1:2 n4"},
		"in its own zone it moves":    {"1: n1 n2, 2: n1:1 n3, 3: n1:2 n4", 6, 3, 1, "abbbba", rooms(3), nil, "1: -n1 n2 n6, 2: n1:1 n3, 3: n1:2 n4"},
		"the newer replica goes":      {six, 6, 3, 0, "", nil, nil, "1: n1 -n4, 2: n2 -n5, 3: n3 -n6"},
		"not the master":              {six, 6, 3, 0, "", func(m machines) { m[3].Masters = []int{7000} }, nil, "1: -n1 n4, 2: n2 -n5, 3: n3 -n6"},
		"one that is down first":      {"1: n1 n4 n7, 2: n2 n5, 3: n3 n6", 7, 3, 1, "aabbbbb", func(m machines) { m[0].Down = []int{7000} }, nil, "1: -n1 n4 n7, 2: n2 n5, 3: n3 n6"},
		"then the second in a zone":   {"1: n1 n4 n7, 2: n2 n5, 3: n3 n6", 7, 3, 1, "aaaabbb", nil, nil, "1: n1 -n4 n7, 2: n2 n5, 3: n3 n6"},
		"then that on a full machine": {"1: n1 n2:1 n4, 2: n2 n5, 3: n3 n6", 6, 3, 1, "", rooms(2), nil, "1: n1 -n2:1 n4, 2: n2 n5, 3: n3 n6"},
		"one that was to go stays":    {"1: n1 n2:1, 2: n1:1 n3, 3: n3:1 n2", 3, 3, 0, "", func(m machines) { m[0].Masters = []int{7000, 7001} }, nil, "1: -n1 n2:1, 2: n1:1 -n3, 3: n3:1 -n2"},
		"a new member moves first":    {"1: n1 n4, 2: n2 n4:1, 3: n3 n1:1", 4, 4, 1, "", rooms(3), nil, "1: n1 n4, 2: n2 n4:1, 3: n3 n1:1, 4: n2:1 n3:1"},
		"no master where no room is":  {six, 6, 4, 1, "", rooms(2, 2, 2, 1, 1, 2), nil, six + ", 4: n6:1 n1:1"},
		"and one that was to go":      {"1: n4 n1, 2: n1:1 n3, 3: n3:1 n2", 4, 3, 0, "", func(m machines) { m[0].Masters = []int{7000, 7001} }, nil, "1: n4 -n1, 2: n1:1 -n3, 3: n3:1 -n2"},
		"no room":                     {three, 3, 6, 1, "", rooms(3), nil, "the instances do not fit on the nodes: n1 would run 4, but its limit is 3"},
		"half of the masters":         {"1: n1, 2: n2, 3: n3", 4, 4, 0, "", rooms(2, 2, 2, 0), nil, "the instances do not fit on the nodes: one node would have at least half of the masters, so no failover would be possible after its loss"},
	} {
		g, m := placeSite(c.nodes, c.shards, c.replicas, c.zones)
		if c.edit != nil {
			c.edit(m)
		}
		old := undrawn(c.was)
		l, err := cluster.PlaceChange("id", old, g, m, c.leave...)
		got := fmt.Sprint(err)
		if err == nil {
			got = drawn(l)
		}
		if got != c.want || drawn(old) != c.was || err != nil && !errors.Is(err, cluster.ErrDoesNotFit) || err == nil && l.Change != 1 {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestRelayAssignsNewIDs(t *testing.T) {
	g, machines := placeSite(6, 4, 1, "")
	old := undrawn("1: n1 n4, 2: n2 n5, 3: n3 n6")
	old.Numbered = 6
	ids := map[string]bool{}
	for i, salt := range []string{"a", "b", "b"} {
		old.Change = i / 2
		l, err := cluster.PlaceChange(salt, old, g, machines)
		if err != nil || l.Shards[3].Number != 7 || len(l.Shards[3].Members[0].ID) != 40 {
			t.Fatal(l, err)
		}
		ids[l.Shards[3].Members[0].ID], ids[l.Shards[3].Members[1].ID] = true, true
	}
	if len(ids) != 6 {
		t.Errorf("an id is given twice: %v", ids)
	}
	for port, fits := range map[int]bool{55534: true, 55535: false} {
		g.Port, machines[3].Taken = port, []int{port}
		if _, err := cluster.PlaceChange("id", old, g, machines); (err == nil) != fits || !fits && !strings.Contains(err.Error(), "is 55536, and its cluster bus would be at 65536") {
			t.Errorf("from port %d: %v", port, err)
		}
	}
}

// TestPlacementHolds checks that every valid size can be placed, both from scratch and from the
// previous layout.
func TestPlacementHolds(t *testing.T) {
	for _, zones := range []string{"aaaaaaaa", "abababab", "abcabcab", "aabbccdd", "abbbbbbb"} {
		var last *fleet.Layout
		for size := range 6 * 5 * 3 {
			size = size * 37 % 90 // shuffle, so that each dimension grows and shrinks
			g, machines := placeSite(3+size%6, 3+size/6%5, size/30, zones)
			if _, why := g.Unplaceable(); why != "" {
				continue
			}
			created, err := cluster.Place("id", g, machines)
			placed(t, created, err, g, machines)
			if last != nil {
				created, err = cluster.PlaceChange("id", last, g, machines)
				placed(t, created, err, g, machines)
			}
			last = created.Clone()
			last.Shards = slices.DeleteFunc(last.Shards, func(s fleet.Shard) bool { return s.Leaves })
			for i, s := range last.Shards {
				last.Shards[i].Members = slices.DeleteFunc(s.Members, func(member fleet.ShardMember) bool { return member.Leaves })
			}
			if again, err := cluster.PlaceChange("id", last, g, machines); err != nil || drawn(again) != drawn(last) {
				t.Fatalf("%s in %s does not stay: %s, %v", drawn(last), zones, drawn(again), err)
			}
		}
	}
}

func placed(t *testing.T, l *fleet.Layout, err error, g fleet.GroupSpec, machines []cluster.Node) {
	t.Helper()
	if err != nil {
		t.Fatalf("%d shards of %d on %+v: %v", g.Shards, g.Copies(), machines, err)
	}
	seen, runs := map[string]int{}, map[string]int{}
	for _, s := range l.Shards {
		copies := 0
		for _, member := range s.Members {
			for _, once := range []string{member.ID, member.Name(), fmt.Sprint(s.Number, member.Node)} {
				if seen[once]++; seen[once] > 1 {
					t.Fatalf("%s twice in %s", once, drawn(l))
				}
			}
			if !member.Leaves {
				if copies, runs[member.Node] = copies+1, runs[member.Node]+1; runs[member.Node] > g.PerNode() || !slices.Contains(g.Nodes, member.Node) {
					t.Fatalf("too many on %s: %s", member.Node, drawn(l))
				}
			}
		}
		if s.Leaves != (copies == 0) || !s.Leaves && copies != g.Copies() {
			t.Fatalf("shard %d has %d copies: %s", s.Number, copies, drawn(l))
		}
	}
	if l.Into(g).Shards != g.Shards || !cluster.Spreads(l) {
		t.Fatalf("%d shards: %s", g.Shards, drawn(l))
	}
}
