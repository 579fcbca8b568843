package operation

import (
	"maps"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestPasswordsGoWithTheirGroup(t *testing.T) {
	stay := map[string]string{"main2": "c", fleet.UserPassword("main2", "shop"): "d"}
	all := map[string]string{"main": "a", fleet.UserPassword("main", "shop"): "b"}
	maps.Copy(all, stay)
	if got := Without(fleet.SpecRecord{Passwords: all}, "main").Passwords; !maps.Equal(got, stay) || len(all) != 4 {
		t.Errorf("%v are left of %v", got, all)
	}
}

// TestRefusalsForAnOperationOfACommand checks that Pause and Abort advise stopping the command,
// unless its operation is done.
func TestRefusalsForAnOperationOfACommand(t *testing.T) {
	k := Kinds{{Name: "copy", KeepsSpec: true, Describe: func(fleet.Operation) string { return "a copy" }}}
	for phase, want := range map[fleet.OperationPhase]string{fleet.OperationDone: "a has already finished", fleet.OperationRunning: "stop that command"} {
		op := fleet.Operation{ID: "a", Kind: "copy", Into: "g", Phase: phase, Paused: "ann", Halted: true}
		_, paused := k.Pause(op, "me")
		_, _, aborted := k.Abort(fleet.State{}, op, "me")
		for _, err := range []error{paused, aborted} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", phase, err, want)
			}
		}
	}
}
