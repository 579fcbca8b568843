package fleet

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestWithDurability checks each level's directives, and that the default adds none.
func TestWithDurability(t *testing.T) {
	t.Parallel()
	own := Directives{"maxmemory": {"1gb"}}
	for name, tc := range map[string]struct {
		edit func(*GroupSpec)
		want Directives
	}{
		"default": {func(*GroupSpec) {}, own},
		"fast":    {func(g *GroupSpec) { g.Durability = Fast }, own},
		"bounded": {func(g *GroupSpec) { g.Durability = Bounded },
			Directives{"maxmemory": {"1gb"}, "min-replicas-to-write": {"1"}, "min-replicas-max-lag": {"9"}}},
		"bounded in 5 s": {func(g *GroupSpec) { g.Durability, g.MaxLag = Bounded, Duration(5*time.Second) },
			Directives{"maxmemory": {"1gb"}, "min-replicas-to-write": {"1"}, "min-replicas-max-lag": {"4"}}},
		"acknowledged": {func(g *GroupSpec) { g.Durability = Acknowledged },
			Directives{"maxmemory": {"1gb"}, "min-replicas-to-write": {"1"}, "min-replicas-max-lag": {"9"},
				"appendonly": {"yes"}, "appendfsync": {"always"}, "no-appendfsync-on-rewrite": {"no"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := GroupSpec{Name: "main", Nodes: []string{"n1", "n2", "n3"}, Config: own}
			tc.edit(&g)
			g = g.withDefaults("shop")
			if diff := cmp.Diff(tc.want, g.WithDurability()); diff != "" {
				t.Error(diff)
			}
			if diff := cmp.Diff(Directives{"maxmemory": {"1gb"}}, g.Config); diff != "" {
				t.Errorf("the spec was changed: %s", diff)
			}
		})
	}
}

// TestPersistence checks that save and appendonly are parsed as the engine does. Misreading "no"
// would make an empty directory look like data loss.
func TestPersistence(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name              string
		config            Directives
		persistent, saves bool
	}{
		{"nothing set", nil, true, true},
		{"both off", Directives{"appendonly": {"no"}, "save": {""}}, false, false},
		{"both on", Directives{"appendonly": {"yes"}, "save": {"900 1", "300 10"}}, true, true},
		{"a blank after it", Directives{"appendonly": {"no "}, "save": {" "}}, false, false},
		{"a blank before it", Directives{"AppendOnly": {" NO"}, "Save": {" 900 1"}}, false, true},
		{"quotes within quotes", Directives{"appendonly": {"'no'"}, "save": {`""`}}, false, false},
		{"quotes and blanks", Directives{"appendonly": {` "no" `}, "save": {"'' "}}, false, false},
		{"a list, of which the last counts", Directives{"appendonly": {"no", "yes"}, "save": {"900 1", ""}}, true, false},
		{"save points after a reset", Directives{"save": {"900 1", "", "60 5"}}, true, true},
	} {
		if persistent, saves := tc.config.Persistent(), tc.config.Saves(); persistent != tc.persistent || saves != tc.saves {
			t.Errorf("%s: append-only file %t, snapshots %t; want %t, %t", tc.name, persistent, saves, tc.persistent, tc.saves)
		}
	}
}
