package repair

import (
	"slices"
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestPromotionSteps(t *testing.T) {
	kinds, o := operation.Kinds{Kind()}, options(nil, false, 0)
	early, _, _ := at.ColdStart(55 * time.Second)
	if s, due := kinds.Next(early, o); due {
		t.Fatalf("before promote_after: %+v", s)
	}
	state, _, replica := at.ColdStart(time.Minute)
	s, due := kinds.Next(state, o)
	if !due || s.Operations[0].Cluster.Choice.Elect != replica.ID || !strings.Contains(s.Events[0].Why, "discards any writes that only n1 has") {
		t.Fatalf("%+v", s)
	}
	state.Operations["new"] = s.Operations[0]
	if s, _ = kinds.Next(state, o); s.Job == nil {
		t.Fatalf("no job starts: %+v", s)
	}
	state.Operations["new"], at.At(state, replica).Wait = s.Operations[0], nil
	if s, _ = kinds.Next(state, o); s.Job != nil || s.Operations[0].Phase != fleet.OperationDone {
		t.Errorf("a new leader continues although the master has returned: %+v", s)
	}
}

func TestElectionIsCheckedOnLiveServers(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fixture)
		elects bool
	}{
		"nothing has changed":    {func(*fixture) {}, true},
		"the replica is empty":   {func(f *fixture) { f.Copies = nil }, false},
		"a slot is open":         {func(f *fixture) { f.Views["b1"].Importing[1] = "a1" }, false},
		"it lacks some slots":    {func(f *fixture) { f.owns("a1", "0-50", "a2") }, false},
		"the master is loading":  {func(f *fixture) { f.Loading = []string{"a1"} }, false},
		"its slots have an heir": {func(f *fixture) { f.master("a3", "0-99", 9) }, false},
	} {
		f := newFixture()
		f.kill("a1")
		f.Copies = map[string]Copy{"a2": {Keys: 1}}
		c.change(f)
		found := Find(f.Seen, fleet.RepairChoice{Elect: "a2"})
		elects := slices.ContainsFunc(found, func(f Finding) bool { return len(f.Acts) == 1 && f.Acts[0].Deed == Elect })
		if elects != c.elects {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
