package spare

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func edit(state fleet.State, node string, change func(*fleet.Report)) {
	assesstest.Edit(state, node, func(r *fleet.ReportRecord) { change(&r.Report) })
}

func addSpare(state fleet.State, node string) {
	assesstest.AddNode(state, node)
	edit(state, node, func(r *fleet.Report) {
		r.Labels = map[string]string{fleet.SpareLabel: "true"}
		r.SpareChecks = map[string]string{"n1": "", "n2": "", "n3": ""}
	})
}

func expire(state fleet.State, node string) {
	assesstest.Edit(state, node, func(r *fleet.ReportRecord) { r.Alive = false })
}

// withDead returns a Sentinel group with replace_after, a dead node and the spare n9.
func withDead(nodes int, dead string) fleet.State {
	state := assesstest.Healthy(fleet.Sentinel, nodes)
	state.Spec.Spec.Groups[0].ReplaceAfter = fleet.Duration(time.Hour)
	for _, goal := range state.Goals {
		for i := range goal.Instances {
			goal.Instances[i].Monitor = new(state.Spec.Spec.Groups[0].Monitor())
		}
	}
	if dead != "" {
		assesstest.Kill(state, dead)
		expire(state, dead)
	}
	addSpare(state, "n9")
	return state
}

// outcome describes the decision about the first lost node.
func outcome(state fleet.State) string {
	lost := Find(state)
	if len(lost) == 0 {
		return "nothing"
	}
	r, blocked := lost[0].Plan(state)
	switch {
	case blocked != "" && lost[0].Hold != "":
		return "held: " + blocked
	case blocked != "":
		return "blocked: " + blocked
	}
	g := r.Spec.Spec.Groups[0]
	return fmt.Sprint(r.Operations[0].Kind, " ", g.Nodes, g.Sentinel.Nodes)
}

func TestDeadReplica(t *testing.T) {
	const replaced = "replace-node [n1 n2 n9] [n1 n2 n9]"
	spare := func(change func(*fleet.Report)) func(fleet.State) {
		return func(state fleet.State) { edit(state, "n9", change) }
	}
	open := func(op fleet.Operation) func(fleet.State) {
		return func(state fleet.State) { op.ID, op.Phase = "op", fleet.OperationRunning; state.Operations[op.ID] = op }
	}
	zones := func(zone string) func(fleet.State) {
		return func(state fleet.State) {
			for node, zone := range map[string]string{"n1": "a", "n2": "b", "n3": "c", "n9": zone} {
				edit(state, node, func(r *fleet.Report) { r.Zone = zone })
			}
		}
	}
	other := func(g fleet.GroupSpec) func(fleet.State) {
		return func(state fleet.State) { state.Spec.Spec.Groups = append(state.Spec.Spec.Groups, g) }
	}
	drain := func(node string) func(fleet.State) {
		return func(state fleet.State) {
			goal := state.Goals[node]
			goal.Drained = &fleet.Drain{}
			state.Goals[node] = goal
		}
	}
	own, foreign := []string{assesstest.Group}, fleet.Unmanaged{Unit: "redis-server.service", Addr: assesstest.Server("n9")}
	for name, tc := range map[string]struct {
		change func(fleet.State)
		want   string
	}{
		"replaced":          {func(fleet.State) {}, replaced},
		"off by default":    {func(state fleet.State) { state.Spec.Spec.Groups[0].ReplaceAfter = 0 }, "nothing"},
		"back online":       {func(state fleet.State) { assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Alive = true }) }, "nothing"},
		"drained":           {drain("n3"), "held: it is drained"},
		"two are silent":    {func(state fleet.State) { assesstest.Silence(state, "n2") }, "held: 2 nodes are offline together"},
		"another group":     {other(fleet.GroupSpec{Name: "other", Nodes: []string{"n3"}}), "held: it also belongs to group other"},
		"an empty master":   {func(state fleet.State) { assesstest.Redis(state, "n1").Dataset.Present = false }, "blocked: it may have the last copy"},
		"bad records":       {func(state fleet.State) { state.Problems["key"] = "damaged" }, "blocked: some records cannot be read"},
		"one at a time":     {open(fleet.Operation{Kind: fleet.OperationReplace, Groups: []string{"other"}}), "blocked: operation op"},
		"or a cluster":      {open(fleet.Operation{Kind: fleet.OperationScale, Code: fleet.CodeAutoReplace}), "blocked: operation op"},
		"a halted rollout":  {open(fleet.Operation{Kind: fleet.OperationRollout, Groups: own, Halted: true}), "blocked: operation op"},
		"a restore":         {open(fleet.Operation{Kind: fleet.OperationRestore, Into: own[0]}), "blocked: operation op"},
		"a paused rotation": {open(fleet.Operation{Kind: fleet.OperationRotate, Groups: own, Paused: "x"}), "blocked: operation op"},
		"a rotation":        {open(fleet.Operation{Kind: fleet.OperationRotate, Groups: own}), replaced},
		"work elsewhere":    {open(fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"other"}}), replaced},
		"no label":          {spare(func(r *fleet.Report) { r.Labels = nil }), "blocked: there is no spare"},
		"a spare in use":    {other(fleet.GroupSpec{Name: "other", Nodes: []string{"n9"}}), "blocked: there is no spare"},
		"an offline spare":  {func(state fleet.State) { expire(state, "n9") }, "n9 cannot take over: it is offline"},
		"a drained spare":   {drain("n9"), "n9 is drained"},
		"unchecked":         {spare(func(r *fleet.Report) { delete(r.SpareChecks, "n3") }), "has not finished"},
		"a full disk":       {spare(func(r *fleet.Report) { r.SpareChecks["n3"] = "disk" }), "preflight: disk"},
		"no TLS": {func(state fleet.State) {
			assesstest.EditGroup(state, func(g *fleet.Group) { g.TLS.Stage = fleet.TLSOn })
			for node := range state.Reports {
				edit(state, node, func(r *fleet.Report) { r.Engines[0].Version = "6.2.6" })
			}
		}, "n9 cannot take over: group main: the group has TLS"},
		"no engine":         {spare(func(r *fleet.Report) { r.Engines = nil }), "has no usable redis"},
		"another series":    {spare(func(r *fleet.Report) { r.Engines[0].Version = "7.2.4" }), "it has redis 7.2.4, and n3 has 7.0.15"},
		"less memory":       {func(state fleet.State) { edit(state, "n3", func(r *fleet.Report) { r.Memory = 16 << 30 }) }, "it has 8.0 GiB of memory"},
		"a packaged server": {spare(func(r *fleet.Report) { r.Foreign = []fleet.Unmanaged{foreign} }), replaced},
		"a port in use": {spare(func(r *fleet.Report) { r.Foreign = []fleet.Unmanaged{{Unit: "cache.service", Addr: foreign.Addr}} }),
			"cache.service uses port 6379"},
		"other data": {spare(func(r *fleet.Report) {
			r.Instances = []fleet.InstanceReport{{ID: assesstest.ServerID(), Group: own[0], Dataset: &fleet.Dataset{Present: true}}}
		}), "has other data"},
		"the same zone": {zones("c"), replaced},
		"a new zone":    {zones("d"), replaced},
		"a zone in use": {zones("a"), "neither in zone c"},
		"the better zone": {func(state fleet.State) {
			zones("c")(state)
			addSpare(state, "n8")
			edit(state, "n8", func(r *fleet.Report) { r.Zone = "d" })
		}, replaced},
		"the second spare": {func(state fleet.State) { addSpare(state, "n8"); expire(state, "n8") }, replaced},
	} {
		state := withDead(3, "n3")
		tc.change(state)
		if got := outcome(state); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		if nodes := state.Spec.Spec.Groups[0].Nodes; !slices.Contains(nodes, "n3") {
			t.Errorf("%s: planning changed the stored spec to %v", name, nodes)
		}
	}
}

func TestANeighbourInMaintenanceHoldsTheCountdown(t *testing.T) {
	state := withDead(5, "n3")
	expire(state, "n4")
	state.Goals["n4"] = fleet.Goal{Drained: &fleet.Drain{}, Instances: state.Goals["n4"].Instances}
	if got := outcome(state); got != "held: n4 in group main is offline too" {
		t.Error(got)
	}
}

func TestANodeThatIsOnlyInTheSpecIsNotReplaced(t *testing.T) {
	state := withDead(3, "")
	assesstest.AddNode(state, "n5")
	expire(state, "n5")
	state.Spec.Spec.Groups[0].Nodes = []string{"n1", "n2", "n5"}
	if got := outcome(state); !strings.Contains(got, "n5 is in the spec but in no running group") {
		t.Error(got)
	}
}

func TestADeadAgentIsNotADeadNode(t *testing.T) {
	for _, last := range []fleet.InstanceState{fleet.Running, fleet.Held} {
		state := withDead(3, "")
		assesstest.Redis(state, "n3").State, assesstest.SentinelOn(state, "n3").State = last, last
		expire(state, "n3")
		if got := outcome(state); !strings.HasPrefix(got, "held: its instances in group main still respond") {
			t.Errorf("last reported as %s: %s", last, got)
		}
	}
}

func TestADeadMasterIsReplacedOnlyAfterTheFailover(t *testing.T) {
	state := withDead(3, "n1")
	if got := outcome(state); !strings.HasPrefix(got, "blocked: it may have the last copy") {
		t.Errorf("before: %s", got)
	}
	delete(state.Reports, "n9")
	assesstest.Promote(state, "n2", "n1")
	addSpare(state, "n9")
	if got := outcome(state); got != "replace-node [n9 n2 n3] [n9 n2 n3]" {
		t.Errorf("after: %s", got)
	}
}

func TestAClusterNeedsAMasterInEveryShard(t *testing.T) {
	state := assesstest.HealthyCluster(3, 3, 1)
	state.Spec.Spec.Groups[0].ReplaceAfter = fleet.Duration(time.Hour)
	dead := assesstest.Master(state, 1).Node
	assesstest.KillNode(state, dead)
	expire(state, dead)
	addSpare(state, "n9")
	if got := outcome(state); !strings.HasPrefix(got, "blocked: it may have the last copy") {
		t.Errorf("before the failover: %s", got)
	}
	assesstest.MoveMaster(state, assesstest.ShardMember(state, 1, 1))
	if got := outcome(state); !strings.HasPrefix(got, string(fleet.OperationScale)) || !strings.Contains(got, "n9") || strings.Contains(got, dead) {
		t.Errorf("after the failover: %s", got)
	}
}

func TestASkippedSpareIsShown(t *testing.T) {
	state := withDead(3, "n3")
	addSpare(state, "n8")
	edit(state, "n8", func(r *fleet.Report) { r.SpareChecks["n3"] = "ports: in use" })
	s := Status(state, "")[0]
	want := []string{"spare n8 cannot take over: it fails preflight: ports: in use"}
	if s.With != "n9" || !slices.Equal(s.Skipped, want) {
		t.Errorf("got %+v", s)
	}
}

func TestATakeoverIsKeptUntilTheNodeIsBack(t *testing.T) {
	state := withDead(3, "n3")
	all := []fleet.Takeover{{Node: "n2", Spare: "n7"}, {Node: "n3", Spare: "n8"}, {Node: "n9", Spare: "n1"}}
	assesstest.EditGroup(state, func(g *fleet.Group) { g.Takeovers = all })
	if got := Takeovers(state, state.Spec.Spec.Groups[0]); !slices.Equal(got, all[1:]) {
		t.Errorf("got %v", got)
	}
}

func TestStatus(t *testing.T) {
	state := withDead(3, "n3")
	assesstest.EditGroup(state, func(g *fleet.Group) { g.Countdown = fleet.Countdown{Node: "n3", Ends: state.Now} })
	if s := Status(state, ""); len(s) != 1 || s[0].With != "n9" || !s[0].Due.Equal(state.Now) || len(Status(state, "other")) > 0 {
		t.Errorf("got %+v", s)
	}
	assesstest.EditGroup(state, func(g *fleet.Group) { g.Countdown.Ends = state.Now.Add(-time.Hour) })
	if s := Status(state, ""); len(s) != 1 || s[0].With != "" || !strings.Contains(s[0].Blocked, "overdue") {
		t.Errorf("an hour after it was due: %+v", s)
	}
	state.Leader = new("")
	if s := Status(state, assesstest.Group); len(s) != 1 || s[0].Blocked != "no coordinator is leader" || !s[0].Due.IsZero() {
		t.Errorf("without a leader: %+v", s)
	}
}
