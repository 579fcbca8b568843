package operation

import (
	"maps"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestPasswordsGoWithTheirGroup: its own and its users', and none of a group whose name begins alike.
func TestPasswordsGoWithTheirGroup(t *testing.T) {
	stay := map[string]string{"main2": "c", fleet.UserPassword("main2", "shop"): "d"}
	all := map[string]string{"main": "a", fleet.UserPassword("main", "shop"): "b"}
	maps.Copy(all, stay)
	if got := Without(fleet.SpecRecord{Passwords: all}, "main").Passwords; !maps.Equal(got, stay) || len(all) != 4 {
		t.Errorf("%v are left of %v", got, all)
	}
}
