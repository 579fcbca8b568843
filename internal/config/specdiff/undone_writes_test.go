package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestRefuseUndoneWrites(t *testing.T) {
	spec := func(version, denied string, users ...string) fleet.Spec {
		g := group(func(g *fleet.GroupSpec) { g.EngineVersion = version })
		g.DefaultUser = &fleet.DefaultUserSpec{Commands: []string{"+@all " + denied}}
		for _, commands := range users {
			g.Users = append(g.Users, fleet.UserSpec{Name: commands, Commands: []string{commands}, Keys: []string{"~*"}})
		}
		return fleet.Spec{Groups: []fleet.GroupSpec{g}}
	}
	volatile := spec("", "-flushdb", "+@all")
	volatile.Groups[0].Config = fleet.Directives{"appendonly": {"no"}}
	for name, c := range map[string]struct {
		now, next fleet.Spec
		restored  bool
		want      string
	}{
		"a new group":         {next: spec("", "-flushdb -restore", "+@all"), want: "may run flushdb, restore, which"},
		"a new rule":          {now: spec("", "-flushdb", "+@all"), next: spec("", "-flushdb -sort", "+@all"), want: "may run sort, which"},
		"a new user":          {now: spec("", "-@scripting"), next: spec("", "-@scripting", "+@write"), want: "may run function|delete"},
		"an affected version": {next: spec("7.4", "-flushdb", "+@all"), want: "may run flushdb"},
		"a fixed version":     {next: spec("8.8", "-flushdb", "+@all")},
		"no write is denied":  {next: spec("", "-keys -@admin", "+@all")},
		"denied to both":      {next: spec("", "-@dangerous", "+@all -@dangerous")},
		"an existing group":   {now: spec("", "-flushdb", "+@all"), next: spec("", "-flushdb -keys", "+@all")},
		"a restored group":    {next: spec("", "-flushdb", "+@all"), restored: true},
		"no AOF":              {next: volatile},
	} {
		p, restored := Plan{stored: c.now}, ""
		if c.restored {
			restored = c.next.Groups[0].Name
		}
		p.RefuseUndoneWrites(fleet.State{}, c.next, restored)
		if got := strings.Join(p.Refused, "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: refused with %q, want %q", name, got, c.want)
		}
	}
}
