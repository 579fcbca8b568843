package main

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAboutToServe(t *testing.T) {
	groups := map[string]fleet.Group{"old": {Phase: fleet.PhaseServing}, "new": {Phase: fleet.PhaseVerifying}}
	for _, c := range []struct {
		name   string
		leader *string
		only   []string
		want   bool
	}{
		{"all groups", new("n1"), nil, true},
		{"the new one", new("n1"), []string{"new"}, true},
		{"another one", new("n1"), []string{"old"}, false},
		{"nobody would record it", new(""), nil, false},
		{"who leads is not known", nil, nil, false},
	} {
		if got := aboutToServe(fleet.World{Groups: groups, Leader: c.leader}, c.only); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
