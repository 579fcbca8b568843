package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestApplyChangesMembers checks that membership changes are previewed, confirmed, serialized and
// reversible.
func TestApplyChangesMembers(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	spec := func(nodes, more string) string {
		return file(t, "spec.toml", "[fleet]\nname = \"shop\"\n[[group]]\nname = \"main\"\nnodes = ["+nodes+"]\n[group.sentinel]\nnodes = [\"n1\", \"n2\", \"n3\"]\n"+more)
	}
	open := func() []fleet.Operation { return operation.Open(s.records()) }
	less, saved, before := spec(`"n2", "n3"`, ""), file(t, "less.plan", ""), s.raw()
	s.run("plan", less, "--out", saved).want(t, exitGood, "switch over the master", "saved")
	s.run("apply", less).want(t, exitPending, "~ main", "on n1: remove a replica")
	s.run("apply", spec(`"n1"`, ""), "--yes").want(t, exitOther, "", "the last replica")
	s.run("apply", spec(`"n1", "n2", "n9"`, ""), "--yes").want(t, exitOther, "", "no agent is reporting from n9")
	if diff := cmp.Diff(before, s.raw()); diff != "" {
		t.Fatalf("something was written: %s", diff)
	}

	s.run("apply", spec(`"n1", "n2", "n3"`, "down_after = \"9s\"\n")).want(t, exitGood, `sentinel.down_after: "5s" → "9s"`, "") // no prompt
	s.run("apply", saved).want(t, exitLocked, "", "the spec of group main was changed")
	s.run("apply", less, "--yes").want(t, exitGood, "remove a replica", "")
	s.run("apply", less).want(t, exitGood, "nothing to change", "")
	s.run("node", "remove", "n3", "--yes").want(t, exitLocked, "", "applying a spec without n3")
	asked := open()
	if len(asked) != 2 || asked[0].Kind != fleet.OperationReshape {
		t.Fatalf("%+v", asked)
	}
	s.run("operations", "abort", asked[0].ID).want(t, exitOther, "", "abort that first")
	s.run("operations", "abort", asked[1].ID).want(t, exitGood, "", "")
	if g := s.spec().Spec.Groups[0]; len(g.Nodes) != 3 || g.Sentinel.DownAfter.String() != "9s" {
		t.Errorf("after the abort the spec is %+v", g)
	}
	s.run("spec", "revert", "1", "--yes").want(t, exitGood, "~ main", "")
	if g := s.spec().Spec.Groups[0]; g.Sentinel.DownAfter != fleet.DefaultDownAfter || len(open()) != 2 {
		t.Errorf("after the revert the spec is %+v", g)
	}
}
