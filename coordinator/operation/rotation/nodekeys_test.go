package rotation_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (to *town) sealedFor(version int, nodes ...string) {
	to.t.Helper()
	for range 5 {
		to.step()
	}
	sec, rec := to.secrets["main"], to.W.Groups["main"]
	if sec.Version != version || sec.Changed != 0 || !slices.Equal(sec.Machines, nodes) || !slices.Equal(rec.Machines, nodes) || rec.CredentialsVersion != version {
		to.t.Fatalf("the secret is %+v, the record has %v; want version %d for %v", sec, rec.Machines, version, nodes)
	}
}

func TestSecretsFollowTheMachines(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	to.sealedFor(1)
	to.W.Reports["n9"] = fleet.ReportRecord{Alive: true, Report: fleet.Report{Node: "n9", OwnKey: true}}
	to.sealedFor(1)
	to.edit = func(r *fleet.Report) { r.OwnKey = r.Node == "n2" || r.Node == "n9" }
	to.stuck["n3"] = true
	to.sealedFor(2, "n2")
	if got := rotation.Machines(to.W, "main"); !slices.Equal(got, []string{"n2"}) {
		t.Errorf("a new group is sealed for %v", got)
	}
	to.rest("r0", fleet.OperationRunning, "waiting for n3")
	to.stuck["n3"] = false
	to.rest("r0", fleet.OperationDone, "the current nodes of each group")

	to.edit = func(r *fleet.Report) { r.OwnKey = false } // as if Consul had lost the reports
	rec := to.W.Groups["main"]
	to.sealedFor(2, "n2")

	sec := to.secrets["main"] // as if n9 had been a member
	sec.Machines = []string{"n2", "n9"}
	rec.Machines = sec.Machines
	to.secrets["main"], to.W.Groups["main"], to.keys = sec, rec, nil
	if s := to.step(); len(s.Groups) > 0 {
		t.Error("a coordinator without the key makes a step")
	}
	to.keys = []string{"k1"}
	to.sealedFor(3, "n2")
}

func TestANodeIsPreparedForItsOwnKey(t *testing.T) {
	t.Parallel()
	to := newTown(t)
	nodes := []string{"n1", "n9"}
	if got := rotation.Unready(to.W, nodes); !slices.Equal(got, []string{"main"}) {
		t.Errorf("unready: %v", got)
	}
	to.stuck["n1"] = true
	id := to.ask(fleet.OperationNodeKeys, fleet.Rotation{Machines: nodes})
	to.rest(id, fleet.OperationRunning, "waiting for n1")
	to.stuck["n1"] = false
	to.rest(id, fleet.OperationDone, "the node keys of n1, n9")
	to.sealedFor(2, "n1")
	if got := rotation.Unready(to.W, nodes); len(got) > 0 {
		t.Errorf("unready: %v", got)
	}
}

// TestAMemberThatTheSpecDoesNotName checks that the secret is encrypted for a node whose goal runs
// an instance with this group's ID.
func TestAMemberThatTheSpecDoesNotName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*fleet.InstanceGoal)
		want []string
	}{
		"it runs one":               {func(*fleet.InstanceGoal) {}, []string{"n9"}},
		"it is not to run":          {func(g *fleet.InstanceGoal) { g.Assigned = "" }, nil},
		"another group of the name": {func(g *fleet.InstanceGoal) { g.GroupID = "earlier" }, nil},
	} {
		to := newTown(t)
		g := to.W.Goals["n2"].Instances[0]
		c.edit(&g)
		to.W.Goals["n9"] = fleet.Goal{Node: "n9", Instances: []fleet.InstanceGoal{g}}
		to.W.Reports["n9"] = fleet.ReportRecord{Alive: true, Report: fleet.Report{Node: "n9", OwnKey: true}}
		if to.step(); !slices.Equal(to.secrets["main"].Machines, c.want) {
			t.Errorf("%s: sealed for %v", name, to.secrets["main"].Machines)
		}
	}
}

func TestAnyOwnKey(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reported bool
		recorded []string
		want     bool
	}{{false, nil, false}, {true, nil, true}, {false, []string{"n1"}, true}} {
		w := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Report: fleet.Report{OwnKey: c.reported}}}, Groups: map[string]fleet.Group{"main": {Machines: c.recorded}}}
		if rotation.AnyOwnKey(w) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
