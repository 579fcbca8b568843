package main

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAnAgentOfAnotherFleet checks that status and verify show why the coordinators are blocked.
func TestAnAgentOfAnotherFleet(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	report := fleet.Report{Format: fleet.Format, Node: "n9", Address: "10.0.0.9", FleetID: "another"}
	s.put(s.keys.Report("n9"), report)
	if out := s.run("status"); strings.Contains(out.stdout, "are halted") {
		t.Errorf("one that is gone, on a node of no group: %s", out.stdout)
	}
	report.Node = "n3"
	s.put(s.keys.Report("n3"), report)
	s.run("status").want(t, exitGood, "the coordinators are halted: node n3 belongs to fleet another", "")
	s.run("status", "-o", "json").want(t, exitGood, `"halted": "node n3 belongs`, "")
	s.run("verify").want(t, exitCheckFailed, "all agents belong to this fleet", "")
	if _, err := s.client.Txn(t.Context(), consul.Set(s.keys.Control(), []byte("garbage"))); err != nil {
		t.Fatal(err)
	}
	if out := s.run("verify"); strings.Contains(out.stdout, "Consul is empty") {
		t.Errorf("a control record that cannot be read is none that is missing: %s", out.stdout)
	}
}
