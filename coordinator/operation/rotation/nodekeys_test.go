package rotation_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (f *fixture) sealedFor(version int, nodes ...string) {
	f.t.Helper()
	for range 5 {
		f.step()
	}
	sec, rec := f.secrets["main"], f.W.Groups["main"]
	if sec.Version != version || sec.Changed != 0 || !slices.Equal(sec.KeyNodes, nodes) || !slices.Equal(rec.KeyNodes, nodes) || rec.CredentialsVersion != version {
		f.t.Fatalf("the secret is %+v, the record has %v; want version %d for %v", sec, rec.KeyNodes, version, nodes)
	}
}

func TestSecretsFollowTheMachines(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sealedFor(1)
	f.W.Reports["n9"] = fleet.ReportRecord{Alive: true, Report: fleet.Report{Node: "n9", OwnKey: true}}
	f.sealedFor(1)
	f.edit = func(r *fleet.Report) { r.OwnKey = r.Node == "n2" || r.Node == "n9" }
	f.stuck["n3"] = true
	f.sealedFor(2, "n2")
	if got := rotation.KeyNodes(f.W, "main"); !slices.Equal(got, []string{"n2"}) {
		t.Errorf("a new group is sealed for %v", got)
	}
	f.rest("r0", fleet.OperationRunning, "waiting for n3")
	f.stuck["n3"] = false
	f.rest("r0", fleet.OperationDone, "the current nodes of each group")

	f.edit = func(r *fleet.Report) { r.OwnKey = false } // as if Consul had lost the reports
	rec := f.W.Groups["main"]
	f.sealedFor(2, "n2")

	sec := f.secrets["main"] // as if n9 had been a member
	sec.KeyNodes = []string{"n2", "n9"}
	rec.KeyNodes = sec.KeyNodes
	f.secrets["main"], f.W.Groups["main"], f.keys = sec, rec, nil
	if s := f.step(); len(s.Groups) > 0 {
		t.Error("a coordinator without the key makes a step")
	}
	f.keys = []string{"k1"}
	f.sealedFor(3, "n2")
}

func TestANodeIsPreparedForItsOwnKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	nodes := []string{"n1", "n9"}
	if got := rotation.Unready(f.W, nodes); !slices.Equal(got, []string{"main"}) {
		t.Errorf("unready: %v", got)
	}
	f.stuck["n1"] = true
	id := f.ask(fleet.OperationNodeKeys, fleet.Rotation{KeyNodes: nodes})
	f.rest(id, fleet.OperationRunning, "waiting for n1")
	f.stuck["n1"] = false
	f.rest(id, fleet.OperationDone, "the node keys of n1, n9")
	f.sealedFor(2, "n1")
	if got := rotation.Unready(f.W, nodes); len(got) > 0 {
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
		f := newFixture(t)
		g := f.W.Goals["n2"].Instances[0]
		c.edit(&g)
		f.W.Goals["n9"] = fleet.Goal{Node: "n9", Instances: []fleet.InstanceGoal{g}}
		f.W.Reports["n9"] = fleet.ReportRecord{Alive: true, Report: fleet.Report{Node: "n9", OwnKey: true}}
		if f.step(); !slices.Equal(f.secrets["main"].KeyNodes, c.want) {
			t.Errorf("%s: sealed for %v", name, f.secrets["main"].KeyNodes)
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
		state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Report: fleet.Report{OwnKey: c.reported}}}, Groups: map[string]fleet.Group{"main": {KeyNodes: c.recorded}}}
		if rotation.AnyOwnKey(state) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
