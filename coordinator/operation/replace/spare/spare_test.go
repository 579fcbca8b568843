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

func edit(w fleet.State, node string, change func(*fleet.Report)) {
	assesstest.Edit(w, node, func(r *fleet.ReportRecord) { change(&r.Report) })
}

func addSpare(w fleet.State, node string) {
	assesstest.AddNode(w, node)
	edit(w, node, func(r *fleet.Report) {
		r.Labels, r.KnowsSpareChecks = map[string]string{fleet.SpareLabel: "true"}, true
		r.SpareChecks = map[string]string{"n1": "", "n2": "", "n3": ""}
	})
}

func expire(w fleet.State, node string) {
	assesstest.Edit(w, node, func(r *fleet.ReportRecord) { r.Alive = false })
}

// withDead returns a Sentinel group with replace_after, a dead node and the spare n9.
func withDead(nodes int, dead string) fleet.State {
	w := assesstest.Healthy(fleet.Sentinel, nodes)
	w.Spec.Spec.Groups[0].ReplaceAfter = fleet.Duration(time.Hour)
	for _, goal := range w.Goals {
		for i := range goal.Instances {
			goal.Instances[i].Monitor = new(w.Spec.Spec.Groups[0].Monitor())
		}
	}
	if dead != "" {
		assesstest.Kill(w, dead)
		expire(w, dead)
	}
	addSpare(w, "n9")
	return w
}

// outcome describes the decision about the first lost node.
func outcome(w fleet.State) string {
	lost := Find(w)
	if len(lost) == 0 {
		return "nothing"
	}
	r, blocked := lost[0].Plan(w)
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
		return func(w fleet.State) { edit(w, "n9", change) }
	}
	open := func(r fleet.Operation) func(fleet.State) {
		return func(w fleet.State) { r.ID, r.Phase = "op", fleet.OperationRunning; w.Requests[r.ID] = r }
	}
	zones := func(zone string) func(fleet.State) {
		return func(w fleet.State) {
			for node, zone := range map[string]string{"n1": "a", "n2": "b", "n3": "c", "n9": zone} {
				edit(w, node, func(r *fleet.Report) { r.Zone = zone })
			}
		}
	}
	other := func(g fleet.GroupSpec) func(fleet.State) {
		return func(w fleet.State) { w.Spec.Spec.Groups = append(w.Spec.Spec.Groups, g) }
	}
	drain := func(node string) func(fleet.State) {
		return func(w fleet.State) { goal := w.Goals[node]; goal.Drained = &fleet.Drain{}; w.Goals[node] = goal }
	}
	own, foreign := []string{assesstest.Group}, fleet.Unmanaged{Unit: "redis-server.service", Addr: assesstest.Server("n9")}
	for name, tc := range map[string]struct {
		change func(fleet.State)
		want   string
	}{
		"replaced":          {func(fleet.State) {}, replaced},
		"off by default":    {func(w fleet.State) { w.Spec.Spec.Groups[0].ReplaceAfter = 0 }, "nothing"},
		"back online":       {func(w fleet.State) { assesstest.Edit(w, "n3", func(r *fleet.ReportRecord) { r.Alive = true }) }, "nothing"},
		"drained":           {drain("n3"), "held: it is drained"},
		"two are silent":    {func(w fleet.State) { assesstest.Silence(w, "n2") }, "held: 2 nodes are offline together"},
		"another group":     {other(fleet.GroupSpec{Name: "other", Nodes: []string{"n3"}}), "held: it also belongs to group other"},
		"an empty master":   {func(w fleet.State) { assesstest.Redis(w, "n1").Dataset.Present = false }, "blocked: it may have the last copy"},
		"bad records":       {func(w fleet.State) { w.Problems["key"] = "damaged" }, "blocked: some records cannot be read"},
		"one at a time":     {open(fleet.Operation{Kind: fleet.OperationReplace, Groups: []string{"other"}}), "blocked: operation op"},
		"or a cluster":      {open(fleet.Operation{Kind: fleet.OperationScale, Code: fleet.CodeAutoReplace}), "blocked: operation op"},
		"a halted rollout":  {open(fleet.Operation{Kind: fleet.OperationRollout, Groups: own, Halted: true}), "blocked: operation op"},
		"a restore":         {open(fleet.Operation{Kind: fleet.OperationRestore, Into: own[0]}), "blocked: operation op"},
		"a paused rotation": {open(fleet.Operation{Kind: fleet.OperationRotate, Groups: own, Paused: "x"}), "blocked: operation op"},
		"a rotation":        {open(fleet.Operation{Kind: fleet.OperationRotate, Groups: own}), replaced},
		"work elsewhere":    {open(fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"other"}}), replaced},
		"no label":          {spare(func(r *fleet.Report) { r.Labels = nil }), "blocked: there is no spare"},
		"a spare in use":    {other(fleet.GroupSpec{Name: "other", Nodes: []string{"n9"}}), "blocked: there is no spare"},
		"an offline spare":  {func(w fleet.State) { expire(w, "n9") }, "n9 cannot take over: it is offline"},
		"a drained spare":   {drain("n9"), "n9 is drained"},
		"an older agent":    {spare(func(r *fleet.Report) { r.KnowsSpareChecks = false }), "runs an older version"},
		"unchecked":         {spare(func(r *fleet.Report) { delete(r.SpareChecks, "n3") }), "has not finished"},
		"a full disk":       {spare(func(r *fleet.Report) { r.SpareChecks["n3"] = "disk" }), "preflight: disk"},
		"no TLS": {func(w fleet.State) {
			assesstest.EditGroup(w, func(g *fleet.Group) { g.TLS.Stage = fleet.TLSOn })
			edit(w, "n9", func(r *fleet.Report) { r.KnowsTLS = false })
		}, "n9 cannot take over: group main: the group has TLS"},
		"no engine":         {spare(func(r *fleet.Report) { r.Engines = nil }), "has no usable redis"},
		"another series":    {spare(func(r *fleet.Report) { r.Engines[0].Version = "7.2.4" }), "it has redis 7.2.4, and n3 has 7.0.15"},
		"less memory":       {func(w fleet.State) { edit(w, "n3", func(r *fleet.Report) { r.Memory = 16 << 30 }) }, "it has 8192 MiB of memory"},
		"a packaged server": {spare(func(r *fleet.Report) { r.Foreign = []fleet.Unmanaged{foreign} }), replaced},
		"a port in use": {spare(func(r *fleet.Report) { r.Foreign = []fleet.Unmanaged{{Unit: "cache.service", Addr: foreign.Addr}} }),
			"cache.service uses port 6379"},
		"other data": {spare(func(r *fleet.Report) {
			r.Instances = []fleet.InstanceReport{{ID: assesstest.ServerID(), Group: own[0], Dataset: &fleet.Dataset{Present: true}}}
		}), "has other data"},
		"the same zone": {zones("c"), replaced},
		"a new zone":    {zones("d"), replaced},
		"a zone in use": {zones("a"), "neither in zone c"},
		"the better zone": {func(w fleet.State) {
			zones("c")(w)
			addSpare(w, "n8")
			edit(w, "n8", func(r *fleet.Report) { r.Zone = "d" })
		}, replaced},
		"the second spare": {func(w fleet.State) { addSpare(w, "n8"); expire(w, "n8") }, replaced},
	} {
		w := withDead(3, "n3")
		tc.change(w)
		if got := outcome(w); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		if nodes := w.Spec.Spec.Groups[0].Nodes; !slices.Contains(nodes, "n3") {
			t.Errorf("%s: planning changed the stored spec to %v", name, nodes)
		}
	}
}

func TestANeighbourInMaintenanceHoldsTheCountdown(t *testing.T) {
	w := withDead(5, "n3")
	expire(w, "n4")
	w.Goals["n4"] = fleet.Goal{Drained: &fleet.Drain{}, Instances: w.Goals["n4"].Instances}
	if got := outcome(w); got != "held: n4 in group main is offline too" {
		t.Error(got)
	}
}

func TestANodeThatIsOnlyInTheSpecIsNotReplaced(t *testing.T) {
	w := withDead(3, "")
	assesstest.AddNode(w, "n5")
	expire(w, "n5")
	w.Spec.Spec.Groups[0].Nodes = []string{"n1", "n2", "n5"}
	if got := outcome(w); !strings.Contains(got, "n5 is in the spec but in no running group") {
		t.Error(got)
	}
}

func TestADeadAgentIsNotADeadNode(t *testing.T) {
	for _, last := range []fleet.InstanceState{fleet.Running, fleet.Held} {
		w := withDead(3, "")
		assesstest.Redis(w, "n3").State, assesstest.SentinelOn(w, "n3").State = last, last
		expire(w, "n3")
		if got := outcome(w); !strings.HasPrefix(got, "held: its instances in group main still respond") {
			t.Errorf("last reported as %s: %s", last, got)
		}
	}
}

func TestADeadMasterIsReplacedOnlyAfterTheFailover(t *testing.T) {
	w := withDead(3, "n1")
	if got := outcome(w); !strings.HasPrefix(got, "blocked: it may have the last copy") {
		t.Errorf("before: %s", got)
	}
	delete(w.Reports, "n9")
	assesstest.Promote(w, "n2", "n1")
	addSpare(w, "n9")
	if got := outcome(w); got != "replace-node [n9 n2 n3] [n9 n2 n3]" {
		t.Errorf("after: %s", got)
	}
}

func TestAClusterNeedsAMasterInEveryShard(t *testing.T) {
	w := assesstest.HealthyCluster(3, 3, 1)
	w.Spec.Spec.Groups[0].ReplaceAfter = fleet.Duration(time.Hour)
	dead := assesstest.Master(w, 1).Node
	assesstest.KillNode(w, dead)
	expire(w, dead)
	addSpare(w, "n9")
	if got := outcome(w); !strings.HasPrefix(got, "blocked: it may have the last copy") {
		t.Errorf("before the failover: %s", got)
	}
	assesstest.MoveMaster(w, assesstest.Seat(w, 1, 1))
	if got := outcome(w); !strings.HasPrefix(got, string(fleet.OperationScale)) || !strings.Contains(got, "n9") || strings.Contains(got, dead) {
		t.Errorf("after the failover: %s", got)
	}
}

func TestASkippedSpareIsShown(t *testing.T) {
	w := withDead(3, "n3")
	addSpare(w, "n8")
	edit(w, "n8", func(r *fleet.Report) { r.SpareChecks["n3"] = "ports: in use" })
	s := Status(w, "")[0]
	want := []string{"spare n8 cannot take over: it fails preflight: ports: in use"}
	if s.With != "n9" || !slices.Equal(s.Skipped, want) {
		t.Errorf("got %+v", s)
	}
}

func TestATakeoverIsKeptUntilTheNodeIsBack(t *testing.T) {
	w := withDead(3, "n3")
	all := []fleet.Takeover{{Node: "n2", Spare: "n7"}, {Node: "n3", Spare: "n8"}, {Node: "n9", Spare: "n1"}}
	assesstest.EditGroup(w, func(g *fleet.Group) { g.Takeovers = all })
	if got := Takeovers(w, w.Spec.Spec.Groups[0]); !slices.Equal(got, all[1:]) {
		t.Errorf("got %v", got)
	}
}

func TestStatus(t *testing.T) {
	w := withDead(3, "n3")
	assesstest.EditGroup(w, func(g *fleet.Group) { g.Countdown = fleet.Countdown{Node: "n3", Ends: w.Now} })
	if s := Status(w, ""); len(s) != 1 || s[0].With != "n9" || !s[0].Due.Equal(w.Now) || len(Status(w, "other")) > 0 {
		t.Errorf("got %+v", s)
	}
	assesstest.EditGroup(w, func(g *fleet.Group) { g.Countdown.Ends = w.Now.Add(-time.Hour) })
	if s := Status(w, ""); len(s) != 1 || s[0].With != "" || !strings.Contains(s[0].Blocked, "overdue") {
		t.Errorf("an hour after it was due: %+v", s)
	}
	w.Leader = new("")
	if s := Status(w, assesstest.Group); len(s) != 1 || s[0].Blocked != "no coordinator is leader" || !s[0].Due.IsZero() {
		t.Errorf("without a leader: %+v", s)
	}
}
