package spare

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
)

const gib = 1 << 30

func clusterSpec(state fleet.State) *fleet.GroupSpec { return &state.Spec.Spec.Groups[0] }

// zoned returns three shards of 1 GiB with one replica each, on nodes in zones a, b, c, a, b, c. With six nodes, the
// shards are on n1 and n5, n2 and n6, and n3 and n4.
func zoned(nodes int) fleet.State {
	state := assesstest.HealthyCluster(nodes, 3, 1)
	g := clusterSpec(state)
	g.ReplaceAfter, g.ReplaceOntoSurvivors = fleet.Duration(time.Hour), true
	if l := assesstest.Layout(state); nodes == 6 {
		for n, node := range []string{"n5", "n6", "n4"} {
			l.Shards[n].Members[1].Node = node
		}
		for _, node := range g.Nodes {
			edit(state, node, func(r *fleet.Report) { r.Instances = nil })
		}
		assesstest.Relayout(state, l)
	}
	for n, node := range g.Nodes {
		edit(state, node, func(r *fleet.Report) { r.Zone = string(rune('a' + n%3)) })
	}
	return state
}

// measure changes the measurements of the servers on nodes, or on all if none is named.
func measure(state fleet.State, change func(*fleet.Measurements), nodes ...string) {
	for _, m := range assesstest.Layout(state).Members() {
		if i := assesstest.At(state, m); i.Redis != nil && (len(nodes) == 0 || slices.Contains(nodes, m.Node)) {
			if i.Redis.Measurements == nil {
				i.Redis.Measurements = &fleet.Measurements{Used: gib, FreeMemory: 6 * gib, FreeDisk: 50 * gib}
			}
			change(i.Redis.Measurements)
		}
	}
}

// die kills a node, fails its masters over, and measures the survivors.
func die(state fleet.State, node string) {
	assesstest.KillNode(state, node)
	expire(state, node)
	for _, s := range assesstest.Layout(state).Shards {
		if assesstest.Master(state, s.Number).Node == node {
			at := slices.IndexFunc(s.Members, func(m fleet.ShardMember) bool { return m.Node != node && !m.Leaves })
			assesstest.MoveMaster(state, s.Members[at])
		}
	}
	measure(state, func(*fleet.Measurements) {})
}

// decision describes what happens to the first lost node.
func decision(state fleet.State) string {
	r, blocked := Find(state)[0].Plan(state)
	if blocked != "" {
		return "blocked: " + blocked
	}
	return fmt.Sprintf("with %q onto %v, nodes %v", r.With, r.Onto, r.Spec.Spec.Groups[0].Nodes)
}

func TestOntoSurvivors(t *testing.T) {
	free := func(bytes int64, nodes ...string) func(fleet.State) {
		return func(state fleet.State) {
			measure(state, func(m *fleet.Measurements) { m.FreeMemory = bytes }, nodes...)
		}
	}
	instances := func(state fleet.State, n int) {
		clusterSpec(state).Instances, assesstest.Layout(state).Instances = n, n
	}
	for name, tc := range map[string]struct {
		change func(fleet.State)
		want   string
	}{
		"the dead node's zone":      {func(fleet.State) {}, `with "" onto [n4], nodes [n2 n3 n4 n5 n6]`},
		"a third zone":              {free(gib, "n4"), "onto [n6]"},
		"the master's zone at last": {free(gib, "n3", "n4", "n6"), "onto [n2]"},
		"no memory":                 {free(gib), "n4 has 1.0 GiB of free memory, but needs 1.1 GiB for the data"},
		"no memory for a fork":      {free(gib * 3 / 2), "for forks"},
		"no memory, with instances": {func(state fleet.State) { instances(state, 2); free(gib)(state) }, "of free memory"},
		"maxmemory, with instances": {func(state fleet.State) {
			instances(state, 2)
			clusterSpec(state).Config = fleet.Directives{"maxmemory": {"6gb"}}
		}, "for the maxmemory of its servers and a fork"},
		"another group's maxmemory": {func(state fleet.State) {
			goal := state.Goals["n4"]
			goal.Instances = append(goal.Instances, fleet.InstanceGoal{ID: "redis-other-7000", Kind: fleet.KindRedis,
				Assigned: fleet.Running, Config: fleet.Directives{"maxmemory": {"5gb"}}})
			state.Goals["n4"] = goal
		}, "onto [n6]"},
		"no disk space": {func(state fleet.State) { measure(state, func(m *fleet.Measurements) { m.FreeDisk = gib }) }, "of free disk space"},
		"unknown free memory": {func(state fleet.State) {
			measure(state, func(m *fleet.Measurements) { m.Unknown = map[fleet.Gate]string{fleet.GateMemory: "denied"} })
		}, "cannot measure its free memory: denied"},
		"an unmeasured shard": {func(state fleet.State) { assesstest.Redis(state, "n5").Redis.Measurements = nil }, "measure memory use on n5"},
		"an unmeasured node":  {func(state fleet.State) { assesstest.Redis(state, "n4").Redis.Measurements = nil }, "onto [n6]"},
		"a syncing node":      {func(state fleet.State) { assesstest.Redis(state, "n4").Redis.Link = "down" }, "onto [n6]"},
		"one core":            {func(state fleet.State) { edit(state, "n4", func(r *fleet.Report) { r.Cores = 1 }) }, "onto [n6]"},
		"one instance each":   {func(state fleet.State) { instances(state, 1) }, "or use instances = 2"},
		"a spare": {func(state fleet.State) {
			addSpare(state, "n9")
			edit(state, "n9", func(r *fleet.Report) { r.Zone = "a" })
		}, `with "n9" onto []`},
		"an unfit spare": {func(state fleet.State) { addSpare(state, "n9"); expire(state, "n9") }, "onto [n4]"},
		"off by default": {func(state fleet.State) { clusterSpec(state).ReplaceOntoSurvivors = false },
			"replace_onto_survivors is not set. If it is permanently lost and the other nodes have enough memory"},
		"two nodes are offline": {func(state fleet.State) { expire(state, "n2") }, "2 nodes are offline together"},
		"both copies are down": {func(state fleet.State) { assesstest.StopMember(state, assesstest.ShardMember(state, 1, 1)) },
			"it may have the last copy"},
	} {
		state := zoned(6)
		die(state, "n1")
		tc.change(state)
		if got := decision(state); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		if nodes := clusterSpec(state).Nodes; len(nodes) != 6 || len(assesstest.Layout(state).Members()) != 6 {
			t.Errorf("%s: planning changed the records", name)
		}
	}
}

func TestOtherGroupsOfTheNodeMustAllowSurvivors(t *testing.T) {
	state := zoned(6)
	die(state, "n1")
	for want, g := range map[string]fleet.GroupSpec{
		"Sentinel group other, whose quorum would shrink":  {Name: "other", Sentinel: fleet.SentinelSpec{Nodes: []string{"n1"}}},
		"group other, which has no replace_onto_survivors": {Name: "other", Topology: fleet.Cluster},
	} {
		l := Find(state)[0]
		l.Groups = append(l.Groups, g)
		if _, got := l.withoutSpare(state, nil); !strings.Contains(got, want) || !strings.HasSuffix(got, "node remove n1 --replace-with NODE") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestThreeNodesNeedAnother(t *testing.T) {
	state := zoned(3)
	die(state, "n1")
	if got := decision(state); !strings.Contains(got, "use 3 nodes or more") || !strings.HasSuffix(got, "redfleet node remove n1 --replace-with NODE") {
		t.Error(got)
	}
}

func TestClustersShareTheMemoryOfASurvivor(t *testing.T) {
	state := zoned(6)
	die(state, "n1")
	measure(state, func(m *fleet.Measurements) { m.FreeMemory = 2 * gib })
	reserved := scaling.Reserved{}
	for _, want := range []string{"n4", "n6"} {
		if r, err := scaling.OntoSurvivors(state, *clusterSpec(state), "n1", reserved); err != nil || r.Replicas[0].Node != want {
			t.Errorf("got %+v, %v, want %s", r, err, want)
		}
	}
}

// submit writes the replacement of the first lost node as operation id.
func submit(t *testing.T, state fleet.State, id string) {
	t.Helper()
	r, blocked := Find(state)[0].Plan(state)
	if blocked != "" {
		t.Fatal(blocked)
	}
	r.Operations[0].ID = id
	*state.Spec, state.Operations[id] = r.Spec, r.Operations[0]
}

// step runs one step of a scale operation, and returns the members of the shards.
func step(state fleet.State, id string) string {
	noJob := func(fleet.Operation) (*operation.Done, bool) { return nil, false }
	s, _ := scaling.Kinds()[0].Next(state, state.Operations[id], operation.Options{Job: noJob})
	for _, op := range s.Operations {
		state.Operations[op.ID] = op
	}
	for _, g := range s.Groups {
		assesstest.Relayout(state, g.Cluster)
	}
	var shards [][]string
	for _, shard := range assesstest.Layout(state).Shards {
		var nodes []string
		for _, m := range shard.Members {
			nodes = append(nodes, m.Node)
		}
		shards = append(shards, nodes)
	}
	return fmt.Sprint(shards)
}

func TestTheOperationUsesTheNodeThatWasChecked(t *testing.T) {
	state := zoned(6)
	die(state, "n1")
	measure(state, func(m *fleet.Measurements) { m.FreeMemory = 0 }, "n3", "n4", "n6")
	submit(t, state, "op")
	if got := step(state, "op"); got != "[[n1 n5 n2] [n2 n6] [n3 n4]]" {
		t.Errorf("the first step: %s", got)
	}
	assesstest.KillNode(state, "n1")
	step(state, "op")
	if got := step(state, "op"); got != "[[n5 n2] [n2 n6] [n3 n4]]" {
		t.Errorf("at the end, the shards are %s: %s", got, state.Operations["op"].Waits)
	}
}

func TestASecondDeathTakesOverTheFirstReplacement(t *testing.T) {
	state := zoned(6)
	die(state, "n1")
	submit(t, state, "op1")
	step(state, "op1")
	assesstest.KillNode(state, "n1")
	die(state, "n5")
	submit(t, state, "op2")
	if got := step(state, "op2"); got != "[[n1 n5 n4 n2] [n2 n6] [n3 n4]]" || state.Operations["op1"].Phase != fleet.OperationDone {
		t.Errorf("the shards are %s, and the first operation is %s", got, state.Operations["op1"].Phase)
	}
}

func TestAdvice(t *testing.T) {
	manual := func(nodes int) fleet.State {
		state := zoned(nodes)
		clusterSpec(state).ReplaceAfter, clusterSpec(state).ReplaceOntoSurvivors = 0, false
		die(state, "n1")
		return state
	}
	automatic, lastCopy, deadAgent, back := zoned(6), manual(6), zoned(6), zoned(6)
	die(automatic, "n1")
	assesstest.StopMember(lastCopy, assesstest.ShardMember(lastCopy, 1, 1))
	expire(deadAgent, "n1")
	assesstest.AddNode(back, "n7")
	assesstest.EditGroup(back, func(g *fleet.Group) { g.Takeovers = []fleet.Takeover{{Node: "n7"}, {Node: "n8"}} })
	for name, tc := range map[string]struct {
		state fleet.State
		want  string
	}{
		"six nodes":     {manual(6), "redfleet node remove n1"},
		"three nodes":   {manual(3), "redfleet node remove n1 --replace-with NODE"},
		"a countdown":   {automatic, ""},
		"the last copy": {lastCopy, ""},
		"a dead agent":  {deadAgent, ""},
		"it is back":    {back, "redfleet cluster scale main --nodes n1,n2,n3,n4,n5,n6,n7"},
	} {
		got := ""
		for _, a := range Advice(tc.state, "") {
			got += a.Text[strings.LastIndex(a.Text, "redfleet"):]
		}
		if got != tc.want || len(Advice(tc.state, "other")) > 0 {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestAPlacementKeepsTheMastersApart(t *testing.T) {
	state := zoned(6)
	for n, node := range []string{"n1", "n5", "n5"} { // the shards are on n1 and n2, n2 and n5, and n2 and n5
		shard := assesstest.Layout(state).Shards[n]
		shard.Members[0].Node, shard.Members[0].Port = node, 7000+n
		shard.Members[1].Node, shard.Members[1].Port = "n2", 7000+n
	}
	assesstest.Relayout(state, assesstest.Layout(state))
	for _, node := range []string{"n3", "n4", "n6"} {
		edit(state, node, func(r *fleet.Report) { r.Memory = gib })
	}
	die(state, "n1")
	if got := decision(state); !strings.Contains(got, "one node would have at least half of the masters") {
		t.Errorf("with room only on n5: %s", got)
	}
	edit(state, "n6", func(r *fleet.Report) { r.Memory = 8 * gib })
	if got := decision(state); !strings.Contains(got, "onto [n6]") {
		t.Errorf("with room on an idle node: %s", got)
	}
}
