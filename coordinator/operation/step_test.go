package operation

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestStepIsFullAtTheByteLimit(t *testing.T) {
	s := Step{Groups: []fleet.Group{{}}, Secrets: []fleet.Secret{{}}}
	groups, _ := json.Marshal(s.Groups)
	secrets, _ := json.Marshal(s.Secrets)
	for free, want := range []bool{true, false} {
		s.Secrets[0].Sealed = strings.Repeat("x", fullBytes-len(groups)-len(secrets)-free)
		if s.Full() != want {
			t.Errorf("%d bytes below the limit: want full to be %t", free, want)
		}
	}
}

func TestEventSharesItsReasonOnlyAmongSeveralGroups(t *testing.T) {
	for groups, want := range map[string]bool{"g": false, "g h": true} {
		if e := Event(fleet.State{}, "g", fleet.Operation{Groups: strings.Fields(groups)}, "what", "why"); e.SharedWhy != want {
			t.Errorf("groups %q: %+v", groups, e)
		}
	}
}

func TestBriefOperationGoesFirstEvenIfItYields(t *testing.T) {
	k := Kinds{{Name: "long"}, {Name: "brief", Brief: true, Yields: func(fleet.State, fleet.Operation, fleet.Operation) bool { return true }}}
	long, brief := fleet.Operation{ID: "a", Kind: "long"}, fleet.Operation{ID: "b", Kind: "brief"}
	if !k.goesFirst(fleet.State{}, brief, long) || k.goesFirst(fleet.State{}, long, brief) {
		t.Error("the brief operation does not go first")
	}
}
