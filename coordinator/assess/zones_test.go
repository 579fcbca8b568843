package assess_test

import (
	"maps"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestZonesWithGroupToken checks that a group's own records are enough to show its zones and an operator's choice.
func TestZonesWithGroupToken(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	if zones := assess.Group(state, "main").Zones; zones != nil {
		t.Errorf("a fleet without zones has %v", zones)
	}
	want := map[string]string{"n1": "a", "n2": "b"}
	for node, zone := range want {
		at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.Zone = zone })
	}
	state.Spec.Spec.Groups[0].PreferredMaster.Zone = "b"
	rec := state.Groups["main"]
	rec.Return = fleet.MasterReturn{Master: "n1", Away: true, Chosen: "n1", ChosenBy: "ana"}
	state.Groups["main"] = rec
	own := state.Parts().GroupView(fleet.KeysOf("test"), "main", "c1").State(state.Now)
	for token, s := range map[string]fleet.State{"fleet": state, "group": own} {
		if a := assess.Group(s, "main"); !maps.Equal(a.Zones, want) || !a.Preference.Away || a.Preference.ChosenBy != "ana" {
			t.Errorf("with a %s token: zones %v and %+v", token, a.Zones, a.Preference)
		}
	}
}
