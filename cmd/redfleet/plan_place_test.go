package main

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestPlacement checks that a saved plan explains its choice of nodes and keeps it if others join.
func TestPlacement(t *testing.T) {
	const head = "[fleet]\nname = \"shop\"\n[[group]]\nname = \"main\"\n"
	s := newSite(t)
	joins := func(node, zone string) {
		value, err := json.Marshal(fleet.Report{Format: fleet.Format, Protocol: fleet.Protocol, Node: node, At: time.Now(), Zone: zone,
			Labels: map[string]string{"role": "redis"}, Engines: []fleet.EngineReport{{Name: "redis", Version: "7.0.15"}}})
		errtest.Must(t, err)
		session, _ := s.client.CreateSession(t.Context(), node, time.Minute, 0)
		if held, err := s.client.Acquire(t.Context(), s.keys.Report(node), value, session); !held {
			t.Fatal(err)
		}
	}
	spec := file(t, "spec.toml", head+"[group.place]\ncount = 3\nlabels.role = \"redis\"\n")
	joins("n1", "east")
	joins("n2", "east")
	s.run("plan", spec).want(t, exitOther, "", "needs 3 nodes, but only 2 can host it")
	joins("n3", "east")
	joins("n4", "west")
	saved := filepath.Join(t.TempDir(), "saved.plan")
	planned := s.run("plan", spec, "--out", saved)
	planned.want(t, exitGood, "its zone has the fewest", "saved")
	t.Log("\n" + planned.stdout)
	joins("n0", "north")
	s.run("apply", saved).want(t, exitGood, "applied", "")
	if got := s.spec().Spec.Groups[0].Nodes; !slices.Equal(got, []string{"n1", "n4", "n2"}) {
		t.Errorf("the group is on %v", got)
	}
	s.run("apply", spec).want(t, exitGood, "nothing to change", "")

	for text, want := range map[string]string{
		"place = { count = 3 }\nnodes = [\"n1\"]":   "nodes and place are both set",
		"place = { count = 3 }\nprefer = \"n1\"":    "cannot be used with place",
		"place = { labels = { role = \"redis\" } }": "specify the number of nodes",
		"place = { count = 2000000000 }":            "from 1 to 100",
		"place = { cuont = 3 }":                     "count",
	} {
		s.run("plan", file(t, "bad.toml", head+text+"\n")).want(t, exitOther, "", want)
	}
}
