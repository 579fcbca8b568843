package templates

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestANewSentinelKnowsTheReplicas checks that replicas are seeded even after bootstrap. A sentinel
// cannot discover them while the master is down, and could lead a failover with none to promote
// (hazard S1).
func TestANewSentinelKnowsTheReplicas(t *testing.T) {
	at := func(host string) fleet.Addr { return fleet.Addr{Host: host, Port: 6379} }
	g := fleet.InstanceGoal{
		Servers:   []fleet.Member{{Node: "n1", Addr: at("10.0.0.1")}, {Node: "n2", Addr: at("10.0.0.2")}, {Node: "n3", Addr: at("10.0.0.3")}},
		Sentinels: []fleet.Member{{Node: "n1", ID: "a"}, {Node: "n2", ID: "b"}},
	}
	for _, forms := range []bool{true, false} {
		if g.Seed = nil; forms {
			g.Seed = &fleet.Seed{Master: at("10.0.0.2")}
		}
		d := NewSentinelData(g, Node{}, "n1", at("10.0.0.2"))
		if want := []fleet.Addr{at("10.0.0.1"), at("10.0.0.3")}; !slices.Equal(d.KnownReplicas, want) {
			t.Errorf("forms %v: it knows the replicas %v, want %v", forms, d.KnownReplicas, want)
		}
	}
}
