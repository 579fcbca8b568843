package fleet

import (
	"testing"
)

// TestUnmoved checks that an instance on a node that was lost before its move does not block changes forever.
func TestUnmoved(t *testing.T) {
	a := &Adoption{Instances: []AdoptedInstance{{Node: "n1", From: Origin{Moved: true}}, {Node: "n2"}}}
	if !a.Unmoved(GroupSpec{Nodes: []string{"n1", "n2"}}) || a.Unmoved(GroupSpec{Nodes: []string{"n1", "n3"}}) {
		t.Error("only instances on the group's nodes count")
	}
}
