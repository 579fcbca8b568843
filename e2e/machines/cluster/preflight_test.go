//go:build e2e

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/waittest"
)

// testPreflight checks that an unusable bus port is detected before any node joins (hazard R3).
// Firewalls pass replies, so only the connecting node detects a blocked direction.
func testPreflight(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	n1, n2 := f.Nodes[0], f.Nodes[1]
	f.Each(t, f.Nodes, func(n *machine.Node) error {
		return n.PutFile(ctx, "/root/fleet.toml", []byte(f.ClusterSpec("")), 0o644)
	})
	for _, way := range []struct {
		from, to *machine.Node
		port     int
	}{{n1, n2, 16379}, {n2, n1, 16380}} {
		must(t, n2.Nft(ctx, fmt.Sprintf("table ip firewall { chain bus { type filter hook %s priority 0; ip saddr %s ip daddr %s tcp dport %d drop; }; }",
			map[bool]string{true: "input", false: "output"}[way.to == n2], way.from.Address, way.to.Address, way.port)))
		finds(ctx, t, f, way.from, "reachable", preflight.Error, fmt.Sprintf("%s (%s) gives no answer on TCP %d ", way.to.Name, way.to.Address, way.port))
		finds(ctx, t, f, way.to, "reachable", preflight.OK, "8 ports")
		must(t, n2.Nft(ctx, "delete table ip firewall"))
	}

	bus := fmt.Sprintf("%s:16380", n1.Address)
	machinetest.Run(ctx, t, n1, "systemd-run", "--quiet", "--unit=taker", "systemd-socket-activate", "--accept", "--listen="+bus, "/bin/true")
	waittest.For(t, time.Minute, "the port is taken", func() bool {
		c, err := f.Lab.Dial(ctx, "tcp", bus)
		return err == nil && c.Close() == nil
	})
	finds(ctx, t, f, n1, "ports", preflight.Error, bus+" (for redis-main-6380) is in use by systemd-socket")
	machinetest.Run(ctx, t, n1, "systemctl", "stop", "taker")
	finds(ctx, t, f, n1, "ports", preflight.OK, bus)
}

// finds runs preflight and asserts the result of the named check.
func finds(ctx context.Context, t *testing.T, f *machinetest.Fleet, n *machine.Node, name string, status preflight.Status, found string) {
	t.Helper()
	args := []string{"preflight", "-o", "json", "--spec", "/root/fleet.toml", "--address", n.Address.String()}
	for _, other := range f.Others(n) {
		args = append(args, "--peer", other.Name+"="+other.Address.String())
	}
	r := f.Redfleet(ctx, t, n, args...)
	var d preflight.Document
	if err := json.Unmarshal([]byte(r.Stdout), &d); err != nil || status == preflight.Error && r.Code != 3 {
		t.Fatalf("preflight on %s: %v: exit status %d: %s%s", n.Name, err, r.Code, r.Stdout, r.Stderr)
	}
	for _, c := range d.Checks {
		if c.Name == name && c.Status == status && strings.Contains(c.Found, found) {
			t.Logf("%s: %s: %s", n.Name, c.Status, c.Found)
			return
		}
	}
	t.Errorf("on %s the check %s is not %s with %q:\n%s", n.Name, name, status, found, r.Stdout)
}
