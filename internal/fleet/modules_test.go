package fleet

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestValidateModules(t *testing.T) {
	for want, g := range map[string]GroupSpec{
		"":                     {Modules: []string{"rejson", `redisbloom CAPACITY "4 0"`}, Config: Directives{"bf.size": {"1"}}},
		"without its director": {Modules: []string{"/usr/lib/redis/modules/rejson"}},
		"and .so":              {Modules: []string{"rejson.so"}},
		"the name of a module": {Modules: []string{" "}},
		"contain a path":       {Modules: []string{`redisearch EXTLOAD "\x2ftmp"`}},
		"control characters":   {Modules: []string{`rejson "a\nport 1"`}},
		"listed twice":         {Modules: []string{"rejson", "rejson DEBUG"}},
		"as in modules = [":    {Config: Directives{"loadmodule": {"rejson"}}},
		"not a valid directiv": {Config: Directives{"bf.size": {"1"}}},
	} {
		g.Name, g.Nodes = "main", []string{"n1", "n2", "n3"}
		_, errs := Spec{Fleet: FleetSpec{Name: "shop"}, Groups: []GroupSpec{g}}.Validate()
		if len(errs) != min(len(want), 1) || !strings.Contains(fmt.Sprint(errs), want) {
			t.Errorf("%q, %q: got %v, want %q", g.Modules, g.Config, errs, want)
		}
	}
}

func TestModulesSurviveARecord(t *testing.T) {
	g := GroupSpec{Durability: Fast, Modules: []string{"rejson", "redisbloom A 1"}, Config: Directives{"hz": {"20"}}}
	if got := (GroupSpec{Modules: []string{"other"}}).WithDirectives(g.WithDurability()); !reflect.DeepEqual(got, g) {
		t.Errorf("got %+v, want %+v", got, g)
	}
}

func TestJoinNeedsModules(t *testing.T) {
	g := GroupSpec{Nodes: []string{"n1"}, Sentinel: SentinelSpec{Nodes: []string{"n1", "n2"}}, Modules: []string{"rejson DEBUG"}}
	for _, c := range []struct {
		report Report
		want   string
	}{
		{Report{Node: "n1", Modules: []string{"redisbloom"}}, "n1 does not have the module rejson"},
		{Report{Node: "spare"}, "spare does not have"},
		{Report{Node: "n1", Modules: []string{"rejson"}}, ""},
		{Report{Node: "n2"}, ""}, // only a sentinel
	} {
		if got := (Group{}).CannotJoin(g, c.report); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.report, got, c.want)
		}
	}
}
