package specdiff

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestOversizedSpecIsRefused(t *testing.T) {
	users := func(kib int) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) {
			g.Users = []fleet.UserSpec{{Name: "app", Keys: []string{strings.Repeat("x", kib<<10)}}}
		}
	}
	rules := func(n int) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) {
			g.DefaultUser = &fleet.DefaultUserSpec{Commands: []string{"+@all" + strings.Repeat(" -keys", n)}}
		}
	}
	config := func(kib int) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) { g.Config = fleet.Directives{"save": {strings.Repeat("x", kib<<10)}} }
	}
	cluster := func(g *fleet.GroupSpec) {
		config(100)(g)
		g.Topology, g.Shards, g.Instances = fleet.Cluster, 6, 4
	}
	spec := func(edits ...func(*fleet.GroupSpec)) (s fleet.Spec) {
		for i, edit := range edits {
			s.Groups = append(s.Groups, group(func(g *fleet.GroupSpec) { g.Name = fmt.Sprint("g", i); edit(g) }))
		}
		return s
	}
	for name, c := range map[string]struct {
		now, next fleet.Spec
		want      string
	}{
		"users that fit":                {spec(), spec(users(63)), ""},
		"too many rules":                {spec(), spec(users(64)), `group "g0": its users take 65 KiB`},
		"users that a group has":        {spec(users(100)), spec(users(100)), ""},
		"rules of default that fit":     {spec(), spec(rules(8000)), ""},
		"too many rules of default":     {spec(), spec(rules(100_000)), `group "g0": its users and the rules of default_user take 782 KiB`},
		"rules that a group has":        {spec(rules(100_000)), spec(rules(100_000)), ""},
		"directives that fit":           {spec(), spec(config(180), config(180)), ""},
		"directives of two groups":      {spec(config(200)), spec(config(200), config(190)), `group "g1": the goal of node n1`},
		"directives that shrink":        {spec(config(200), config(200)), spec(config(200), config(190)), ""},
		"several instances on one node": {spec(), spec(cluster), `group "g0": the goal of node n1`},
	} {
		p := Compare(c.next, fleet.State{Spec: &fleet.SpecRecord{Spec: c.now}}, nil)
		if got := strings.Join(p.Refused, "\n"); !strings.HasPrefix(got, c.want) || len(p.Refused) != min(1, len(c.want)) {
			t.Errorf("%s: refused with %q, want %q", name, got, c.want)
		}
	}
}
