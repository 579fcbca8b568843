//go:build e2e

package units

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	serverDir   = "redis-main-6379"
	sentinelDir = "sentinel-main-26379"
)

// TestSandboxes checks the sandboxes of instances and coordinators. On n2, data_dir is a symlink.
func TestSandboxes(t *testing.T) {
	ctx := machinetest.Context(t, 8*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{})
	f.Install(ctx, t)
	f.Join(ctx, t)
	machinetest.Shell(ctx, t, f.Nodes[1], `ln -s redfleet /var/lib/link; sed -i '1i data_dir = "/var/lib/link"' /etc/redfleet/agent.toml; systemctl restart redfleet-agent`)
	f.Apply(ctx, t, f.Spec(""))
	f.WaitServing(ctx, t)
	if t.Run("isolation", func(t *testing.T) { isolation(ctx, t, f) }) {
		t.Run("backups", func(t *testing.T) { backups(ctx, t, f) })
	}
}

// isolation checks that an instance sees only its own directory, also after an upgrade from drop-ins
// without isolation.
func isolation(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	for _, n := range f.Nodes {
		isolated(ctx, t, f, n)
	}
	w := f.StartWriter(ctx, t)
	w.WaitMore(t, 50)
	writes := w.Stop()
	f.CheckWrites(ctx, t, writes)

	// The agent is stopped meanwhile, since it rewrites the drop-in of an instance that it sees down.
	restart := "systemctl restart " + machinetest.SentinelUnit() + " " + machinetest.RedisUnit()
	for _, n := range f.Nodes[:2] {
		machinetest.Shell(ctx, t, n, "systemctl stop redfleet-agent")
		machinetest.Shell(ctx, t, n, "sed -i -E '/^(TemporaryFileSystem|BindPaths|ExecStartPre|ExecStop)=/d' /etc/systemd/system/redfleet-*.d/10-redfleet.conf; systemctl daemon-reload; "+restart)
		if seen := visible(ctx, t, n, machinetest.RedisUnit()); !strings.Contains(seen, sentinelDir) {
			t.Fatalf("without isolation the server on %s sees only %q", n.Name, seen)
		}
		before := f.Runs(ctx, t)
		machinetest.Shell(ctx, t, n, "systemctl start redfleet-agent")
		f.WaitServing(ctx, t)
		machinetest.SameRuns(t, before, f.Runs(ctx, t))
		machinetest.Shell(ctx, t, n, "systemctl stop redfleet-agent; "+restart+"; systemctl start redfleet-agent")
		f.WaitServing(ctx, t)
		isolated(ctx, t, f, n)
	}
	f.CheckWrites(ctx, t, writes)
	hardened(ctx, t, f)
}

// visible lists the data directory as a unit's process sees it.
func visible(ctx context.Context, t *testing.T, n *machine.Node, unit string) string {
	t.Helper()
	return machinetest.Shell(ctx, t, n, fmt.Sprintf("ls -A /proc/%d/root/var/lib/redfleet", machinetest.Unit(ctx, t, n, unit).PID))
}

// isolated checks that n's instances are isolated and that preflight still recognizes their working
// directories.
func isolated(ctx context.Context, t *testing.T, f *machinetest.Fleet, n *machine.Node) {
	t.Helper()
	for unit, own := range map[string]string{machinetest.RedisUnit(): serverDir, machinetest.SentinelUnit(): sentinelDir} {
		if seen := visible(ctx, t, n, unit); seen != own {
			t.Errorf("%s on %s sees %q", unit, n.Name, seen)
		}
	}
	server, sentinel := machinetest.Unit(ctx, t, n, machinetest.RedisUnit()).PID, machinetest.Unit(ctx, t, n, machinetest.SentinelUnit()).PID
	asServer := fmt.Sprintf("nsenter --target %d --mount --user --setuid $(id -u redfleet) --setgid $(id -g redfleet) ls ", server)
	seen := machinetest.Shell(ctx, t, n, fmt.Sprintf("%s /var/lib/redfleet/%s /proc/%d/cwd/ 2>&1 || true", asServer, serverDir, sentinel))
	if !strings.Contains(seen, "redis.conf") || strings.Contains(seen, "sentinel.conf") {
		t.Errorf("the server on %s must read its own directory, and not another one through /proc:\n%s", n.Name, seen)
	}
	// An agent briefly starts another server to read the engine's defaults.
	var p machinetest.Preflight
	waittest.For(t, waittest.Limit, "preflight on "+n.Name+" finds no unmanaged Redis", func() bool {
		p = f.Preflight(ctx, t, n)
		return p.Result("other-redis").Status == preflight.OK
	})
	p.Expect(t, "other-redis", preflight.OK, "all managed by redfleet")
	p.Expect(t, "ports", preflight.OK, "in use by redfleet")
}
