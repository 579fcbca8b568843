package speccheck

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestNeeds covers settings that the engine accepts but that break a three-node group.
func TestNeeds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name             string
		topology         fleet.Topology
		directive, value string
		message          string
		harmless         bool
	}{
		{name: "as many replicas as there are", directive: "min-replicas-to-write", value: "2"},
		{name: "more replicas than there are", directive: "min-slaves-to-write", value: "'3'", message: "need 3 replicas but the group has 2"},
		{name: "clients for the group alone", directive: "maxclients", value: "9", message: "use 9 connections to the master"},
		{name: "clients for a program too", directive: "maxclients", value: "10"},
		{name: "fewer connections without sentinels", topology: fleet.Replication, directive: "maxclients", value: "4"},
		{name: "no memory for the group's connections", directive: "maxmemory-clients", value: "50000", message: "use up to 288"},
		{name: "little memory for others", directive: "maxmemory-clients", value: "500kb", message: "use up to 288", harmless: true},
		{name: "memory for many", directive: "maxmemory-clients", value: "1mb"},
		{name: "a part of maxmemory", directive: "maxmemory-clients", value: "1%"},
		{name: "no limit for clients", directive: "maxmemory-clients", value: "0"},
		{name: "bytes for an answer", directive: "client-output-buffer-limit", value: "normal 256 64 60", message: "normal limit is 256 bytes"},
		{name: "bytes for a replica", directive: "client-output-buffer-limit", value: "replica 256mb 64 60", message: "replica limit is 64 bytes"},
		{name: "the same with another class", directive: "client-output-buffer-limit", value: "normal 0 0 0 slave 0 64 60", message: "slave limit is 64 bytes"},
		{name: "megabytes for both", directive: "client-output-buffer-limit", value: "normal 256mb 64mb 60 replica 256mb 64mb 60"},
		{name: "few bytes for subscribers", directive: "client-output-buffer-limit", value: "pubsub 256 64 60"},
		{name: "a timeout before the next ping", topology: fleet.Replication, directive: "repl-timeout", value: "10", message: "after 10 s without traffic"},
		{name: "the same where sentinels speak", directive: "repl-timeout", value: "10", message: "after 10 s without traffic", harmless: true},
		{name: "pings that come too late", topology: fleet.Replication, directive: "repl-ping-slave-period", value: "3600", message: "pings every 3600 s"},
		{name: "a sync that begins after an hour", directive: "repl-diskless-sync-delay", value: "3600", message: "waits 3600 s", harmless: true},
		{name: "a sync that waits for a second replica", directive: "repl-diskless-sync-delay", value: "30"},
		{name: "a zone with a space", directive: "availability-zone", value: "'rack 1'"},
		{name: "the same in a cluster", topology: fleet.Cluster, directive: "availability-zone", value: "'rack 1'", message: "nodes.conf"},
		{name: "a quoted zone in a cluster", topology: fleet.Cluster, directive: "availability-zone", value: "'rack-1'"},
		{name: "a timeout after some pings", topology: fleet.Replication, directive: "repl-timeout", value: "30"},
	} {
		found := checkGroupNeeds(group(c.topology, fleet.Directives{c.directive: {c.value}}, "n1", "n2", "n3"))
		if c.message == "" && len(found) == 0 {
			continue
		}
		if len(found) != 1 || c.message == "" || !strings.Contains(found[0].message, c.message) || found[0].harmless != c.harmless {
			t.Errorf("%s: got %v, want %q", c.name, found, c.message)
		}
	}
}

func group(topology fleet.Topology, config fleet.Directives, nodes ...string) fleet.GroupSpec {
	g := fleet.GroupSpec{Name: "a", Nodes: nodes, Topology: topology, Config: config}
	return fleet.Spec{Groups: []fleet.GroupSpec{g}}.WithDefaults().Groups[0]
}

// TestNoNeeds covers suspicious settings that have no effect.
func TestNoNeeds(t *testing.T) {
	t.Parallel()
	for name, g := range map[string]fleet.GroupSpec{
		"a timeout without a replica": group(fleet.Replication, fleet.Directives{"repl-timeout": {"5"}}, "n1"),
		"a rule that is turned off":   group(fleet.Sentinel, fleet.Directives{"min-replicas-to-write": {"3"}, "min-replicas-max-lag": {"0"}}, "n1", "n2", "n3"),
	} {
		if found := checkGroupNeeds(g); len(found) > 0 {
			t.Errorf("%s: %v", name, found)
		}
	}
}

// TestPortWarnings checks the warning for privileged ports.
func TestPortWarnings(t *testing.T) {
	t.Parallel()
	g := group(fleet.Sentinel, nil, "n1", "n2", "n3")
	if got := portWarnings(g); len(got) > 0 {
		t.Errorf("the usual ports: %v", got)
	}
	g.Port = 443
	if got := portWarnings(g); len(got) != 1 || got[0].Path != "port" || !strings.Contains(got[0].Message, "443 or less") {
		t.Errorf("port 443: %v", got)
	}
}
