package fleet

import (
	"fmt"
	"strings"
	"testing"
)

func TestSynchronousValidation(t *testing.T) {
	t.Parallel()
	for want, edit := range map[string]func(*GroupSpec){
		"":                            func(g *GroupSpec) { g.Config = Directives{"maxmemory-policy": {"NoEviction"}, "appendonly": {"yes"}} },
		"needs topology":              func(g *GroupSpec) { g.Topology = Cluster },
		`topology = "sentinel"`:       func(g *GroupSpec) { g.Topology = Replication },
		"at least 3 servers":          func(g *GroupSpec) { g.Nodes, g.Sentinel.Nodes = g.Nodes[:2], g.Nodes },
		"combined with a second site": func(g *GroupSpec) { g.Site = &SiteSpec{Servers: []string{"10.2.0.1"}} },
		"volatile-lru deletes keys":   func(g *GroupSpec) { g.Config = Directives{"maxmemory-policy": {"volatile-lru"}} },
		"sets appendonly to yes":      func(g *GroupSpec) { g.Config = Directives{"appendonly": {"no"}} },
	} {
		g := GroupSpec{Name: "main", Topology: Sentinel, Nodes: []string{"n1", "n2", "n3"}, Durability: Synchronous}
		edit(&g)
		_, errs := Spec{Fleet: FleetSpec{Name: "shop"}, Groups: []GroupSpec{g}}.WithDefaults().Validate()
		if (len(errs) == 0) != (want == "") || !strings.Contains(fmt.Sprint(errs), want) {
			t.Errorf("got %v, want %q", errs, want)
		}
	}
}
