package plan_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestTheFirstMasterIsPreferred(t *testing.T) {
	for prefer, want := range map[string]string{"": "n3", "n2": "n2"} {
		state := assesstest.Fresh(fleet.Sentinel, 3)
		g := &state.Spec.Spec.Groups[0]
		g.Prefer, g.PreferredMaster.Nodes = prefer, []string{"n3"}
		if got := plan.Next(state, counter()).Create[0].Decision; got.Node != want {
			t.Errorf("with prefer = %q: %+v", prefer, got)
		}
	}
}

func TestRemovingThePreferenceClearsItsRecord(t *testing.T) {
	state := served(t)
	assesstest.EditGroup(state, func(g *fleet.Group) { g.Return = fleet.MasterReturn{Master: "n1", Away: true, Attempts: 2} })
	if p := plan.Next(state, counter()); len(p.Update) != 1 || p.Update[0].Return != (fleet.MasterReturn{}) {
		t.Errorf("got %+v", p.Update)
	}
}
