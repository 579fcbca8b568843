package setup

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestTheFirstGroupIsSafe(t *testing.T) {
	deploy := specfile.Hosts{Packages: []string{"redfleet.deb"}}
	for name, c := range map[string]struct {
		plan  Plan
		nodes int
		// level is "" if the file must not name one.
		level fleet.Durability
	}{
		"with proxies":    {Plan{Topology: fleet.Sentinel, Deploy: deploy}, 3, fleet.Synchronous},
		"joined manually": {Plan{Topology: fleet.Sentinel}, 3, ""},
		"two nodes":       {Plan{Topology: fleet.Sentinel, Deploy: deploy}, 2, fleet.Fast},
		"a cache":         {Plan{Topology: fleet.Sentinel, Deploy: deploy, Cache: true}, 3, fleet.Fast},
		"a cluster":       {Plan{Topology: fleet.Cluster, Deploy: deploy}, 6, fleet.Fast},
	} {
		c.plan.Fleet, c.plan.Engine = "shop", fleet.EngineRedis
		for i := range c.nodes {
			c.plan.Nodes = append(c.plan.Nodes, Node{Name: fmt.Sprint("n", i+1)})
		}
		text, err := c.plan.specText()
		errtest.Must(t, err)
		spec, _, err := specfile.ParseSpec(SpecFile, []byte(text))
		errtest.Must(t, err)
		g, level := spec.Groups[0], spec.Groups[0].Durability
		if len(specfile.OmittingDurability([]byte(text))) > 0 {
			level = ""
		}
		evicts := g.Config.Value("maxmemory-policy") == "allkeys-lru"
		if level != c.level || evicts != c.plan.Cache || g.PromoteAfter != 0 {
			t.Errorf("%s: got %+v", name, g)
		}
	}
}

func TestOnlySettingsCountAsDifferences(t *testing.T) {
	const current = "# The fleet.\nfleet = \"shop#1\"\n\n# zone = \"a\"\n"
	for text, want := range map[string]bool{
		"# An older comment,\n  # on two lines.\nfleet = \"shop#1\"\n": false,
		"# The fleet.\r\nfleet = \"shop#1\"\r\n":                       false,
		"# The fleet.\nfleet = \"shop#2\"\n":                           true,
		"fleet = \"shop#1\"\n\nzone = \"a\"\n":                         true,
		"# fleet = \"shop#1\"\n":                                       true,
	} {
		if got := differs(text, current); got != want {
			t.Errorf("differs(%q) = %v, want %v", text, got, want)
		}
	}
}
