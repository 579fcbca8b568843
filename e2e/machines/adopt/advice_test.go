//go:build e2e

package adopt

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestAdviceOnRenamedConfig gives CONFIG its name back as the refusal says, and denies it again after the move.
func TestAdviceOnRenamedConfig(t *testing.T) {
	t.Parallel()
	const hidden = "b840fc02d524045429941cc15f59e41c"
	ctx := machinetest.Context(t, 12*time.Minute)
	b := build(ctx, t, deployment{conf: "rename-command CONFIG " + hidden + "\n", denied: []string{"CONFIG GET dir"},
		sentinelConf: "sentinel rename-command mymaster CONFIG " + hidden + "\n"})
	b.checkProtections(ctx, "before the adoption")
	finish := b.startWriter(ctx)
	advice := b.refusalWith(ctx, "rename-command CONFIG", "SENTINEL SET")
	if strings.Contains(advice, hidden) || strings.Contains(advice, "not responding") {
		t.Errorf("the refusal shows the secret name, or a second cause:\n%s", advice)
	}

	master, replicas := b.Nodes[0], b.Nodes[1:]
	for _, n := range b.Nodes {
		machinetest.Shell(ctx, t, n, "sed -i '/^rename-command CONFIG/d' /etc/redis/redis.conf")
	}
	for _, n := range replicas {
		machinetest.Run(ctx, t, n, "systemctl", "restart", server)
		waittest.For(t, time.Minute, n.Name+" is in sync, and the sentinel reaches it", func() bool {
			info, _ := machinetest.Output(ctx, n, "redis-cli", "-a", password, "INFO", "replication")
			seen, err := machinetest.Output(ctx, master, "redis-cli", "-p", "26379", "SENTINEL", "REPLICAS", masterName)
			return strings.Contains(info, "master_link_status:up") && err == nil && !strings.Contains(seen, "disconnected")
		})
	}
	for _, n := range b.Nodes {
		errtest.Must(t, b.runAs(ctx, n, 26379, "", "", find(t, advice, "`(SENTINEL SET .*?)`")))
	}
	machinetest.Run(ctx, t, master, "systemctl", "stop", server)
	errtest.Must(t, b.runAs(ctx, master, 26379, "", "", strings.Replace(find(t, advice, "`(SENTINEL FAILOVER .*?)`"), "NAME", masterName, 1)))
	for _, n := range b.Nodes {
		waittest.For(t, time.Minute, "the sentinel on "+n.Name+" names the new master", func() bool {
			out, err := machinetest.Output(ctx, n, "redis-cli", "-p", "26379", "SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName)
			return err == nil && !strings.HasPrefix(out, master.Address.String()+"\n")
		})
	}
	machinetest.Run(ctx, t, master, "systemctl", "start", server)

	b.adoptAndMove(ctx)
	machinetest.Shell(ctx, t, master, fmt.Sprintf(`sed -i '/own_users = false/d' /root/fleet.toml && `+
		`printf '\n[group.default_user]\ncommands = ["+@all", %s]\n' >>/root/fleet.toml`, find(t, advice, `until you add (".*?")`)))
	b.MustRedfleet(ctx, t, master, "apply", "/root/fleet.toml", "--yes", "--wait")
	b.checkProtections(ctx, "after the rule was added")
	finish()
}

// TestAdviceOnDisabledDefault enables the user default in an aclfile as the refusal says. The application keeps its own user.
func TestAdviceOnDisabledDefault(t *testing.T) {
	t.Parallel()
	const admin = "admin-Secret.4"
	ctx := machinetest.Context(t, 12*time.Minute)
	b := build(ctx, t, deployment{noPassword: true, user: "app", denied: []string{"FLUSHALL", "GET other"},
		conf:         "protected-mode no\naclfile /etc/redis/users.acl\nmasteruser admin\nmasterauth " + admin + "\n",
		sentinelConf: "sentinel auth-user mymaster admin\nsentinel auth-pass mymaster " + admin + "\n",
		files: map[string]string{"/etc/redis/users.acl": "user admin on >" + admin + " ~* &* +@all\n" +
			"user app on >" + userPassword + " ~w:* &* +@all -@dangerous\n"}})
	onServers := func(command string) {
		for _, n := range b.Nodes {
			errtest.Must(t, b.runAs(ctx, n, 6379, "admin", admin, command))
		}
	}
	onServers("ACL SETUSER default reset off") // build needs the user
	onServers("ACL SAVE")
	b.noPassword = false
	b.checkProtections(ctx, "before the adoption")
	finish := b.startWriter(ctx)

	advice := find(t, b.refusalWith(ctx, "default is disabled"), "(On each server.*?`ACL SAVE`)")
	for _, command := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(advice, -1) {
		onServers(strings.ReplaceAll(command[1], "PASSWORD", password))
	}
	b.checkProtections(ctx, "after following the advice")
	b.adoptAndMove(ctx)
	b.checkProtections(ctx, "after the move")
	finish()
}

// startWriter starts the application, and returns a function that stops it and checks its acknowledged writes.
func (b built) startWriter(ctx context.Context) (finish func()) {
	w := writetest.Start(b.t, writetest.Unique(), 20*time.Millisecond, writetest.Set(b.application()))
	w.WaitMoreWithin(b.t, time.Minute, 20)
	w.ForgetFailures()
	return func() {
		w.WaitMore(b.t, 20)
		result := w.Stop()
		missing, err := result.Acknowledged.Missing(ctx, b.application())
		errtest.Must(b.t, err)
		if len(missing) > 0 {
			b.t.Errorf("%d acknowledged writes are lost; the first is %v", len(missing), missing[0])
		}
		b.t.Logf("writes=%d lost=%d errors=%d longest=%v", len(result.Acknowledged), len(missing), len(result.Failed), result.Gap())
	}
}

// refusalWith joins the nodes, and returns the output of the dry run on one line once it has all the parts.
func (b built) refusalWith(ctx context.Context, parts ...string) string {
	b.join(ctx)
	for _, part := range parts {
		b.awaitDryRun(ctx, 1, part)
	}
	r := b.Redfleet(ctx, b.t, b.Nodes[0], append(b.adoptArgs(ctx), "--dry-run")...)
	return strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
}

func (b built) adoptAndMove(ctx context.Context) {
	b.adopt(ctx)
	b.MustRedfleet(ctx, b.t, b.Nodes[0], "restart", machinetest.GroupName, "--yes", "--wait", "--soak", "1s", "--deadline", "2m",
		"--skip-gate", hostGates)
	if a := b.WaitServing(ctx, b.t).Adopted; a.Moved != 6 {
		b.t.Errorf("after the restart, these instances have not moved: %v", a.Waiting)
	}
}

// find returns the first group of the first match of a pattern in the advice.
func find(t *testing.T, advice, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(advice)
	if match == nil {
		t.Fatalf("the advice does not match %s:\n%s", pattern, advice)
	}
	return match[1]
}
