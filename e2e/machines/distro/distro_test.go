//go:build e2e

package distro

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const server, sentinel = "redis-server.service", "redis-sentinel.service"

// TestDistributionsUnits checks nodes that already run the distribution's Redis. An empty, unused
// server is stopped and masked, even if it has a password. A server with a key is left alone and
// blocks installation, with instructions that lose no data.
func TestDistributionsUnits(t *testing.T) {
	ctx := machinetest.Context(t, 5*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{})
	empty, locked, used := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	machinetest.Run(ctx, t, empty, "systemctl", "enable", "--quiet", "--now", server, sentinel)
	machinetest.Run(ctx, t, locked, "/bin/sh", "-c", "echo requirepass geheim >>/etc/redis/redis.conf && systemctl enable --quiet --now "+server)
	machinetest.Run(ctx, t, used, "systemctl", "enable", "--quiet", "--now", server)
	machinetest.Run(ctx, t, used, "redis-cli", "SET", "theirs", "precious")
	before := machinetest.Unit(ctx, t, used, server)

	f.Install(ctx, t)
	f.Join(ctx, t)
	check := f.Preflight(ctx, t, empty).Result("distribution")
	if check.Status != preflight.OK || !strings.Contains(check.Found, server) || !strings.Contains(check.Found, sentinel) {
		t.Errorf("preflight reports for unused units: %+v", check)
	}
	f.Apply(ctx, t, f.Spec(""))
	for n, units := range map[*machine.Node][]string{empty: {server, sentinel}, locked: {server}} {
		for _, unit := range units {
			waittest.For(t, time.Minute, unit+" of "+n.Name+" is masked and down", func() bool {
				return machinetest.Masked(ctx, n, unit)
			})
		}
	}
	waittest.For(t, time.Minute, "the fleet's history mentions it", func() bool {
		r := f.Redfleet(ctx, t, empty, "events")
		return strings.Contains(r.Stdout, server+" was stopped and masked") && strings.Contains(r.Stdout, "systemctl unmask")
	})

	var output string
	waittest.For(t, time.Minute, "the journal of "+used.Name+" shows what is in the way", func() bool {
		output = machinetest.Run(ctx, t, used, "journalctl", "--no-pager", "--quiet", "--output=cat", "--unit=redfleet-agent.service")
		return strings.Contains(output, "distribution: "+server+": it holds 1 key") &&
			strings.Contains(output, "redfleet adopt") && !strings.Contains(output, "geheim")
	})
	if after := machinetest.Unit(ctx, t, used, server); after != before {
		t.Errorf("the used server was touched: it was %+v, is %+v", before, after)
	}
	if got := machinetest.Run(ctx, t, used, "redis-cli", "GET", "theirs"); strings.TrimSpace(got) != "precious" {
		t.Errorf("its key is now %q", got)
	}
	if i := machinetest.Unit(ctx, t, used, machinetest.RedisUnit()); i.PID != 0 {
		t.Errorf("an instance was installed alongside it")
	}

	// The operator no longer needs that server, and frees the port.
	machinetest.Run(ctx, t, used, "redis-cli", "SAVE")
	machinetest.Run(ctx, t, used, "systemctl", "disable", "--quiet", "--now", server)
	sum := machinetest.Run(ctx, t, used, "sha256sum", "/var/lib/redis/dump.rdb")
	f.WaitServing(ctx, t)
	if now := machinetest.Run(ctx, t, used, "sha256sum", "/var/lib/redis/dump.rdb"); now != sum {
		t.Errorf("the data file was %s, is %s", sum, now)
	}
	machinetest.Run(ctx, t, empty, "systemctl", "unmask", "--quiet", server) // as the message instructs
	machinetest.Run(ctx, t, empty, "systemctl", "start", server)
}

// TestValkeysUnits checks that preflight knows the unit and file names of Debian's Valkey.
func TestValkeysUnits(t *testing.T) {
	ctx := machinetest.Context(t, 4*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Nodes: 1, Suite: "trixie"})
	n := f.Nodes[0]
	f.Install(ctx, t)
	machinetest.Run(ctx, t, n, "systemctl", "start", "valkey-server.service")
	f.Preflight(ctx, t, n).Expect(t, "distribution", preflight.OK, "valkey-server.service: unused")
	machinetest.Run(ctx, t, n, "valkey-cli", "SET", "theirs", "precious")
	f.Preflight(ctx, t, n).Expect(t, "distribution", preflight.Warning, "valkey-server.service: it holds 1 key")
}
