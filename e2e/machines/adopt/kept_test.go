//go:build e2e

package adopt

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestLimitsAndAddresses adopts a group without a password whose unit has limits, and then widens the node's bind setting.
func TestLimitsAndAddresses(t *testing.T) {
	t.Parallel()
	ctx := machinetest.Context(t, 12*time.Minute)
	b := build(ctx, t, deployment{noPassword: true, conf: "bind {{.IP}} 127.0.0.1 -::1\nprotected-mode no\n"})
	n := b.Nodes[2]
	dropIn := func(unit, lines string) {
		machinetest.Shell(ctx, t, n, "mkdir -p /etc/systemd/system/"+unit+".d && printf '[Service]\\n"+lines+"\\n' >/etc/systemd/system/"+
			unit+".d/50-"+unit+".conf && systemctl daemon-reload") // equal names would hide each other
	}
	dropIn(server, `IPAddressDeny=203.0.113.0/24\nMemoryMax=1G\nCPUQuota=90%%`)
	b.join(ctx)
	b.awaitDryRun(ctx, 1, "--drop-unit-settings CPUQuota,IPAddressDeny,MemoryMax")
	dropIn(machinetest.RedisUnit(), "IPAddressDeny=203.0.113.0/25")
	dropIn("redfleet-redis@.service", "CPUQuota=95%%")
	machinetest.Run(ctx, t, n, "systemctl", "restart", "redfleet-agent") // spares the wait for its next survey
	b.awaitDryRun(ctx, 1, "--drop-unit-settings MemoryMax")
	adopt := append(b.adoptArgs(ctx), "--yes", "--wait")
	if r := b.Redfleet(ctx, t, b.Nodes[0], adopt...); r.Code == 0 {
		t.Fatal("the group was adopted without a waiver")
	} else {
		t.Log(r.Stderr)
	}
	waittest.For(t, time.Minute, "the waiver is accepted", func() bool {
		return b.Redfleet(ctx, t, b.Nodes[0], append(adopt, "--drop-unit-settings", "MemoryMax")...).Code == 0
	})
	b.WaitServing(ctx, t)

	machinetest.Shell(ctx, t, n, `sed -i -e '/^bind *=/d' -e '1i bind = ["0.0.0.0"]' /etc/redfleet/agent.toml && `+
		`systemctl restart redfleet-agent && until test -e /etc/systemd/system/`+server+`.d/90-redfleet-adopted.conf; do sleep 1; done && `+
		`systemctl kill --signal=KILL `+server)
	waittest.For(t, time.Minute, "the crash has moved the server", func() bool {
		a, err := b.TryStatus(ctx, b.Nodes[0])
		return err == nil && a.Adopted.Moved == 1
	})
	b.WaitServing(ctx, t) // includes the check for drift
	errtest.Must(t, machinetest.Try(ctx, n, "redis-cli", "-e", "PING"))
	if machinetest.Try(ctx, n, "redis-cli", "-e", "-h", "127.0.0.2", "PING") == nil {
		t.Error("the server has gained an address")
	}
	if got := machinetest.Systemctl(ctx, n, "show", "--value", "--property=MemoryMax", machinetest.RedisUnit()); got != "infinity" {
		t.Errorf("the new unit has MemoryMax=%s", got)
	}
}

// TestWritesToAReplica keeps one connection on a replica, as a load balancer does after a switchover.
func TestWritesToAReplica(t *testing.T) {
	t.Parallel()
	ctx := machinetest.Context(t, 12*time.Minute)
	b := build(ctx, t, deployment{})
	b.join(ctx)
	b.adopt(ctx)
	repeat := func(name string, command ...string) { // go-redis would close its connection after READONLY
		conn, err := b.dial(ctx, "tcp", b.Nodes[1].Address.String()+":6379")
		errtest.Must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		go io.Copy(io.Discard, conn)
		conn.Write(append(resp.Command("AUTH", password), resp.Command("CLIENT", "SETNAME", name)...))
		writetest.Start(t, writetest.Unique(), 100*time.Millisecond, func(context.Context, *writetest.Write) error {
			_, err := conn.Write(resp.Command(command...))
			return err
		})
	}
	repeat("only-reads", "GET", "k")
	repeat("stuck-worker", "EVAL", "return redis.call('SET', KEYS[1], 1)", "1", "k")
	waittest.For(t, 2*time.Minute, "the status reports the writes", func() bool {
		return strings.Contains(strings.Join(b.Status(ctx, t, b.Nodes[0]).Warnings, " "), "writing to the replica on "+b.Nodes[1].Name)
	})
	errtest.Must(t, b.Verify(ctx))
	if out := b.redfleet(ctx, "status"); strings.Contains(out, "stuck-worker") {
		t.Errorf("the status names the client:\n%s", out)
	}
	expectWriter := func(name string) {
		_, writers, _ := strings.Cut(b.redfleet(ctx, "clients", machinetest.GroupName), "write to a replica")
		if t.Log(writers); !strings.Contains(writers, name) || strings.Contains(writers, "only-reads") {
			t.Errorf("want %s, and no reader, among the writers", name)
		}
	}
	expectWriter("stuck-worker")
	repeat("plain-writer", "SET", "k", "1")
	expectWriter("plain-writer")
}
