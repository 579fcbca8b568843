//go:build e2e

package adopt

import (
	"context"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const namedUser = `
[[group.user]]
name = "app"
password = { file = "/root/app.password" }
commands = ["+@all", "-@dangerous", "+info"]
keys = ["~*"]
`

// TestIntroducePassword adopts a group without a password, moves its application to a named user and closes the group.
func TestIntroducePassword(t *testing.T) {
	for name, d := range map[string]deployment{"sentinel": {}, "cluster": {cluster: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d.noPassword, d.conf = true, "protected-mode no\n"
			ctx := machinetest.Context(t, 12*time.Minute)
			b := build(ctx, t, d)
			anonymous := writetest.Start(t, writetest.Unique(), 20*time.Millisecond, writetest.Set(b.application()))
			b.join(ctx)
			b.adopt(ctx)
			b.redfleet(ctx, "restart", machinetest.GroupName, "--yes", "--wait", "--soak", "1s", "--skip-gate", hostGates)
			b.WaitServing(ctx, t)
			b.useWhileOpen(ctx)

			errtest.Must(t, b.Nodes[0].PutFile(ctx, "/root/app.password", []byte(userPassword), 0o600))
			machinetest.Shell(ctx, t, b.Nodes[0], "cat >>/root/fleet.toml <<'EOF'"+namedUser+"EOF")
			b.redfleet(ctx, "apply", "/root/fleet.toml", "--yes", "--wait")
			anonymous.WaitMore(t, 20)
			before := anonymous.Stop()
			b.checkProtections(ctx, "with a named user")
			b.backUp(ctx)
			b.redfleet(ctx, "restore", machinetest.GroupName, "--from", "/root/backups", "--overwrite", machinetest.GroupName)
			b.user = "app"
			named := writetest.Start(t, writetest.Unique(), 20*time.Millisecond, writetest.Set(b.application()))
			b.close(ctx)
			named.WaitMore(t, 20)
			after := named.Stop()
			if len(after.Failed) > 0 {
				t.Errorf("the named user had %d errors; the first is %v", len(after.Failed), after.Failed[0])
			}
			b.noPassword = false
			b.replaceDisk(ctx)
			b.checkProtections(ctx, "after a disk was replaced")
			for _, written := range []writetest.Result{before, after} {
				if missing, err := written.Acknowledged.Missing(ctx, b.application()); err != nil || len(missing) > 0 {
					t.Errorf("%d acknowledged writes are lost (%v)", len(missing), err)
				}
			}
		})
	}
}

// redfleet runs a command on the first node, and returns both of its outputs.
func (b built) redfleet(ctx context.Context, args ...string) string {
	b.t.Helper()
	r := b.Redfleet(ctx, b.t, b.Nodes[0], args...)
	if r.Code != 0 {
		b.t.Fatalf("redfleet %s has exit status %d:\n%s%s", strings.Join(args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout + r.Stderr
}

func (b built) expectOutput(out, want string) {
	b.t.Helper()
	if !strings.Contains(out, want) {
		b.t.Errorf("%q is missing from:\n%s", want, out)
	}
}

// useWhileOpen runs the commands that log in without go-redis, and those that an open group refuses.
func (b built) useWhileOpen(ctx context.Context) {
	b.expectOutput(b.redfleet(ctx, "status"), "require no password")
	if out := b.redfleet(ctx, "cli", machinetest.GroupName, "--", "PING"); !strings.HasPrefix(out, "PONG") || strings.Contains(out, "AUTH") {
		b.t.Errorf("redfleet cli prints:\n%s", out)
	}
	b.backUp(ctx)
	r := b.Redfleet(ctx, b.t, b.Nodes[0], "credentials", "rotate", machinetest.GroupName, "--yes", "--wait")
	b.expectOutput(r.Stdout+r.Stderr, "any client could read a new one")
	b.redfleet(ctx, "join", "--proxy", "--key", "/root/fleet.key", "--ignore", "hugepages")
}

func (b built) backUp(ctx context.Context) {
	machinetest.Shell(ctx, b.t, b.Nodes[0], "mkdir -p /root/backups")
	b.redfleet(ctx, "backup", machinetest.GroupName, "--to", "/root/backups", "--spool", "/root/spool")
}

// throughProxy sends PING to the first node's proxy.
func (b built) throughProxy(ctx context.Context, user, secret string) error {
	return b.runAs(ctx, b.Nodes[0], b.ports()[0]+fleet.ProxyOffset, user, secret, "PING")
}

// close removes open from the spec while one client still uses the default user.
func (b built) close(ctx context.Context) {
	if b.throughProxy(ctx, "default", "guessed") == nil {
		b.t.Error("the proxy accepts any password")
	}
	server := b.Connect(b.t, b.Nodes[1], b.ports()[0], "")
	forgotten := server.Conn()
	errtest.Must(b.t, forgotten.Ping(ctx).Err())
	readable := b.Password(ctx, b.t)
	if got := server.ConfigGet(ctx, "requirepass").Val()["requirepass"]; got != readable {
		b.t.Errorf("the test expects any client to be able to read the password")
	}
	machinetest.Shell(ctx, b.t, b.Nodes[0], `cp /root/fleet.toml /root/open.toml && sed -i '/^\[group.default_user\]/,+1d' /root/fleet.toml`)
	b.expectOutput(b.redfleet(ctx, "plan", "/root/fleet.toml"), "connected now: ")
	b.redfleet(ctx, "apply", "/root/fleet.toml", "--yes", "--wait")
	if err := forgotten.Ping(ctx).Err(); err == nil {
		b.t.Error("a client that had connected without a password is still logged in")
	}
	for _, n := range b.Nodes {
		waittest.For(b.t, time.Minute, n.Name+" rejects the password that was readable", func() bool {
			return goredis.HasErrorPrefix(b.runAs(ctx, n, b.ports()[0], "", readable, "PING"), "WRONGPASS")
		})
		if mode := b.Connect(b.t, n, b.ports()[0], b.Password(ctx, b.t)).ConfigGet(ctx, "protected-mode").Val(); mode["protected-mode"] != "yes" {
			b.t.Errorf("%s has %v", n.Name, mode)
		}
	}
	b.WaitServing(ctx, b.t)
	if out := b.redfleet(ctx, "status"); strings.Contains(out, "require no password") {
		b.t.Errorf("the warning remains:\n%s", out)
	}
	waittest.NoError(b.t, time.Minute, func() error { return b.throughProxy(ctx, b.user, userPassword) })
	r := b.Redfleet(ctx, b.t, b.Nodes[0], "apply", "/root/open.toml", "--yes")
	b.expectOutput(r.Stdout+r.Stderr, "only until it is closed")
}
