//go:build e2e

package adopt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// hostGates are the rollout gates that measure the host, which other tests keep busy.
const hostGates = "fsync,latency,disk,memory"

// TestDeployments adopts and moves each deployment under a writer, and then replaces a disk. The totals count a deployment as
// accepted if none of its files or settings had to be edited.
func TestDeployments(t *testing.T) {
	var tried, accepted, lost atomic.Int64
	t.Cleanup(func() {
		fmt.Printf("adopt deployments=%d accepted=%d lost=%d\n", tried.Load(), accepted.Load(), lost.Load())
	})
	for _, d := range deployments() {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			tried.Add(1)
			if lost.Add(int64(moveIn(t, d))); d.refusal == "" && !t.Failed() {
				accepted.Add(1)
			}
		})
	}
}

// TestTwoDeployments is the part of TestDeployments that covers most: custom units and file names, and disabled commands.
//
//suite:ci
func TestTwoDeployments(t *testing.T) {
	for _, d := range deployments() {
		if d.name == "pigsty" || d.name == "bitnami" {
			t.Run(d.name, func(t *testing.T) {
				t.Parallel()
				moveIn(t, d)
			})
		}
	}
}

// moveIn returns the number of acknowledged writes that were lost.
func moveIn(t *testing.T, d deployment) (lost int) {
	ctx := machinetest.Context(t, 12*time.Minute)
	b := build(ctx, t, d)
	b.checkProtections(ctx, "before the adoption")
	clients := b.startClients()
	b.join(ctx)
	if d.refusal != "" {
		b.awaitDryRun(ctx, 1, d.refusal)
		if d.fix == nil {
			return 0
		}
		d.fix(b, ctx)
		clients.forgetFailures(t)
	}
	b.adopt(ctx)
	began := time.Now()
	b.MustRedfleet(ctx, t, b.Nodes[0], "restart", machinetest.GroupName, "--yes", "--wait", "--soak", "1s", "--deadline", "2m", "--skip-gate", hostGates)
	took := time.Since(began)
	if a := b.WaitServing(ctx, t).Adopted; a.Moved != len(b.servers())+len(b.Nodes) {
		t.Errorf("after the restart, these instances have not moved: %v", a.Waiting)
	}
	result := clients.stop(t)
	b.checkProtections(ctx, "after the move")
	if b.neighbor {
		b.checkNeighbors(ctx)
	}

	b.replaceDisk(ctx)
	b.checkProtections(ctx, "after a disk was replaced")
	missing, err := result.Acknowledged.Missing(ctx, b.application())
	errtest.Must(t, err)
	if len(missing) > 0 {
		t.Errorf("%d acknowledged writes are lost; the first is %v", len(missing), missing[0])
	}
	fmt.Printf("adopt deployment=%s writes=%d lost=%d errors=%d longest_ms=%d move_s=%.0f\n",
		d.name, len(result.Acknowledged), len(missing), len(result.Failed), result.Gap().Milliseconds(), took.Seconds())
	return len(missing)
}

func (b built) join(ctx context.Context) {
	b.Install(ctx, b.t)
	b.Join(ctx, b.t)
}

// adoptArgs returns the command that adopts the deployment, and writes the files that it names.
func (b built) adoptArgs(ctx context.Context) []string {
	args := []string{"adopt", machinetest.GroupName}
	if b.noPassword {
		args = append(args, "--allow-no-password")
	}
	if b.mutualTLS {
		errtest.Must(b.t, b.Nodes[0].PutFile(ctx, "/root/client.pem", []byte(b.app.Chain+b.app.Key), 0o600))
		args = append(args, "--client-cert", "/root/client.pem")
	}
	for i, secret := range slices.DeleteFunc([]string{b.password(), b.sentinelPassword}, func(s string) bool { return s == "" }) {
		file := fmt.Sprintf("/root/%d.password", i)
		errtest.Must(b.t, b.Nodes[0].PutFile(ctx, file, []byte(secret+"\n"), 0o600))
		args = append(args, "--password-file", file)
	}
	return args
}

func (b built) awaitDryRun(ctx context.Context, code int, want string) {
	args := append(b.adoptArgs(ctx), "--dry-run")
	waittest.NoError(b.t, 90*time.Second, func() error {
		if r := b.Redfleet(ctx, b.t, b.Nodes[0], args...); r.Code != code || !strings.Contains(r.Stdout+r.Stderr, want) {
			return fmt.Errorf("the dry run has exit status %d, want %d and %q:\n%s%s", r.Code, code, want, r.Stdout, r.Stderr)
		}
		return nil
	})
}

// adopt returns when the old units have their drop-ins.
func (b built) adopt(ctx context.Context) {
	b.awaitDryRun(ctx, 0, "[[group]]")
	out := b.MustRedfleet(ctx, b.t, b.Nodes[0], append(b.adoptArgs(ctx), "--yes", "--wait")...)
	b.WaitServing(ctx, b.t)
	checkApplyChangesNothing(ctx, b.t, b.Fleet, out)
	for _, n := range b.Nodes {
		waittest.NoError(b.t, time.Minute, func() error {
			return machinetest.Try(ctx, n, "sh", "-c",
				fmt.Sprint(`test "$(ls /etc/systemd/system/*.d/90-redfleet-adopted.conf | wc -l)" = `, b.instancesOn(n)))
		})
	}
}

// replaceDisk deletes everything that the agent and the instances have stored on a node.
func (b built) replaceDisk(ctx context.Context) {
	n := b.Nodes[2]
	if !b.cluster {
		n = b.replica(ctx)
	}
	machinetest.Shell(ctx, b.t, n, "systemctl stop redfleet-agent && systemctl stop 'redfleet-redis@*' 'redfleet-sentinel@*' && "+
		"rm -rf /var/lib/redfleet/* /var/lib/redis/* && systemctl start redfleet-agent")
	for _, port := range b.ports() {
		waittest.NoError(b.t, 2*time.Minute, func() error { return b.run(ctx, n, port, "PING") })
	}
	b.WaitServing(ctx, b.t)
}

func (b built) replica(ctx context.Context) *machine.Node {
	return b.Node(b.t, b.WaitServing(ctx, b.t).Replicas[0].Node)
}

// run sends a command to one server, with the application's login.
func (b built) run(ctx context.Context, n *machine.Node, port int, command string) error {
	user, secret := b.login()
	return b.runAs(ctx, n, port, user, secret, command)
}

func (b built) runAs(ctx context.Context, n *machine.Node, port int, user, secret, command string) error {
	c := goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, port), Username: user, Password: secret, Dialer: b.dial, Protocol: 2})
	defer func() { _ = c.Close() }()
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	return c.Do(ctx, args...).Err()
}

// checkProtections checks on every instance what the deployment allowed and denied.
func (b built) checkProtections(ctx context.Context, when string) {
	expect := func(n *machine.Node, what string, err error, refusals ...string) {
		refused := slices.ContainsFunc(refusals, func(prefix string) bool { return goredis.HasErrorPrefix(err, prefix) })
		if len(refusals) > 0 && !refused || len(refusals) == 0 && err != nil && !errors.Is(err, goredis.Nil) {
			b.t.Errorf("%s, %s on %s gives %v, want %q", when, what, n.Name, err, refusals)
		}
	}
	for _, n := range b.servers() {
		for _, port := range b.ports() {
			if !b.noPassword {
				expect(n, "PING without a password", b.runAs(ctx, n, port, "", "", "PING"), "NOAUTH")
			}
			for _, command := range b.denied {
				expect(n, command, b.run(ctx, n, port, command), "NOPERM", "unknown command")
			}
			for _, command := range append([]string{"PING"}, b.works...) {
				expect(n, command, b.run(ctx, n, port, command))
			}
		}
	}
	for _, n := range b.Nodes {
		user, secret := b.sentinelLogin()
		if !b.cluster {
			expect(n, "a sentinel's query", b.runAs(ctx, n, 26379, user, secret, "SENTINEL GET-MASTER-ADDR-BY-NAME "+masterName))
		}
		if b.localCheck != "" {
			expect(n, "the local check", machinetest.Try(ctx, n, "sh", "-c", b.localCheck))
		}
		if secret != "" {
			expect(n, "a sentinel's query without a password", b.runAs(ctx, n, 26379, "", "", "SENTINEL MASTERS"), "NOAUTH")
		}
		if b.socket != "" {
			expect(n, "the socket", machinetest.Try(ctx, n, "redis-cli", "-e", "-s", b.socket, "-a", password, "PING"))
		}
	}
}

// TestSafeBeforeTheMove checks that servers under their old units get live settings, and do not lose the writes of a master
// that was shut down last.
func TestSafeBeforeTheMove(t *testing.T) {
	ctx := machinetest.Context(t, 10*time.Minute)
	b := build(ctx, t, deployment{conf: "save 900 1\nmaxmemory 100mb\n"})
	b.join(ctx)
	b.adopt(ctx)
	master, replicas := b.Nodes[0], b.Nodes[1:]
	machinetest.Shell(ctx, t, master, `sed -i 's/^ *maxmemory = .*/maxmemory = "200mb"/' /root/fleet.toml`)
	b.MustRedfleet(ctx, t, master, "apply", "/root/fleet.toml", "--yes", "--wait")
	checkMaxmemory := func(when string) {
		for _, n := range b.Nodes {
			if got := b.Connect(t, n, 6379, password).ConfigGet(ctx, "maxmemory").Val()["maxmemory"]; got != "209715200" {
				t.Errorf("%s, maxmemory on %s is %q", when, n.Name, got)
			}
		}
	}
	checkMaxmemory("before the move")

	for _, n := range replicas {
		errtest.Must(t, n.Shutdown(ctx))
	}
	c := b.Connect(t, master, 6379, password)
	for i := range keys {
		errtest.Must(t, c.Set(ctx, fmt.Sprint("last:", i), i, 0).Err())
	}
	errtest.Must(t, master.Shutdown(ctx))
	b.Each(t, replicas, func(n *machine.Node) error { return n.Boot(ctx) })
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Second) { // Sentinel needs 10 s
		for _, n := range replicas {
			if b.run(ctx, n, 6379, "SET early 1") == nil {
				t.Fatalf("%s became master without the last writes", n.Name)
			}
		}
	}
	errtest.Must(t, master.Boot(ctx))
	b.WaitServing(ctx, t)
	for _, n := range b.Nodes {
		if got := count(ctx, b.Fleet, t, n); got != keys {
			t.Errorf("%s has %d keys, want %d", n.Name, got, keys)
		}
	}
	checkMaxmemory("after the move")
}
