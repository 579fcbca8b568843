package site

import (
	"encoding/json"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSaysIsDecoded(t *testing.T) {
	var v struct {
		Promote Promotion
		Demote  Demotion
	}
	err := json.Unmarshal([]byte(`{"Promote": {"says": "p"}, "Demote": {"says": "d"}}`), &v)
	if got := v.Promote.Message + v.Promote.Says + v.Demote.Message + v.Demote.Says; err != nil || got != "ppdd" {
		t.Errorf("decoded as %+v, %v", v, err)
	}
}

func TestHeirsAreTheSuccessors(t *testing.T) {
	claiming := Server{Node: "h1", Answered: true, Mark: Mark{2, fleet.SiteClaiming}}
	step := Case{Self: Server{Master: true}, Others: Servers{claiming}}.park("")[0]
	if len(step.Successors) != 1 || len(step.Heirs) != 1 || len(Step{Heirs: step.Heirs}.Awaited()) != 1 {
		t.Errorf("got %+v, want h1 under both names", step)
	}
}
