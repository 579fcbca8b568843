package fleet

import (
	"strings"
	"testing"
)

// TestOlderAgentCannotJoinAdopted checks that no agent gets hashes that it would mistake for a password.
func TestOlderAgentCannotJoinAdopted(t *testing.T) {
	spec, r := GroupSpec{Users: []UserSpec{{Name: "app"}}}, Report{Node: "n4", KnowsTLS: true}
	adopted := Group{Adopted: &Adoption{}}
	if why := adopted.CannotJoin(spec, r); !strings.Contains(why, "upgrade it first") {
		t.Errorf("an older agent: %q", why)
	}
	why := adopted.CannotJoin(GroupSpec{}, r) + Group{}.CannotJoin(spec, r)
	if r.KnowsSecureAdoption = true; why+adopted.CannotJoin(spec, r) != "" {
		t.Errorf("refused: %q", why+adopted.CannotJoin(spec, r))
	}
}

// TestUnmoved checks that an instance on a node that was lost before its move does not block changes forever.
func TestUnmoved(t *testing.T) {
	a := &Adoption{Instances: []AdoptedInstance{{Node: "n1", From: Origin{Moved: true}}, {Node: "n2"}}}
	if !a.Unmoved(GroupSpec{Nodes: []string{"n1", "n2"}}) || a.Unmoved(GroupSpec{Nodes: []string{"n1", "n3"}}) {
		t.Error("only instances on the group's nodes count")
	}
}
