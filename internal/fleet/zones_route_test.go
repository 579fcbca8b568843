package fleet

import (
	"maps"
	"slices"
	"testing"
)

func TestRouteHasZonesAndDrainedNodes(t *testing.T) {
	state := State{Goals: map[string]Goal{"n2": {Drained: &Drain{}}, "other": {Drained: &Drain{}}},
		Reports: map[string]ReportRecord{"n1": {Report: Report{Zone: "a"}}, "n2": {}, "other": {Report: Report{Zone: "b"}}}}
	r := Route{Servers: []Member{{Node: "n2"}, {Node: "n1"}, {Node: "n2"}, {Node: "unreported"}}}.withZones(state)
	if !maps.Equal(r.Zones, map[string]string{"n1": "a", "n2": ""}) || !slices.Equal(r.Drained, []string{"n2"}) {
		t.Errorf("zones %v, drained %v", r.Zones, r.Drained)
	}
}
