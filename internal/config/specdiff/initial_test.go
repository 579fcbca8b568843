package specdiff

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestTwoInitialMastersOfOneGroupAreRefused(t *testing.T) {
	spec := fleet.Spec{Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1", "n2"}}}}
	for second, refused := range map[string]bool{"main=n1": false, "main=n2": true} {
		if got, err := InitialMasters([]string{"n1", second}, spec, fleet.State{}); (err != nil) != refused {
			t.Errorf("n1 and %s: %v, %v", second, got, err)
		}
	}
}
