//go:build e2e

package adopt

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// roleFleet is a fleet built by buildLikeAnsible, with redfleet installed.
type roleFleet struct {
	*machinetest.Fleet
	cache, queue masterSpec
}

// TestAdoptAll checks that two masters with shared sentinels are adopted under write load, without
// a restart or a dropped connection. A master that fails under both sets of sentinels must be
// replaced once. The test then leaves the shared sentinels, restarts an old unit and powers off a
// master.
func TestAdoptAll(t *testing.T) {
	ctx := machinetest.Context(t, 8*time.Minute)
	f := roleFleet{Fleet: machinetest.New(ctx, t, machinetest.Options{})}
	f.cache, f.queue = roleMasters()
	buildLikeAnsible(ctx, t, f.Fleet, f.cache, f.queue)
	before, clients := f.asBuilt(ctx, t)
	f.Install(ctx, t)
	f.Join(ctx, t)
	n1, n3 := f.Nodes[0], f.Nodes[2]

	f.dryRun(ctx, t)
	old := []*application{startApplication(ctx, t, f.Fleet, f.cache, sharedPort), startApplication(ctx, t, f.Fleet, f.queue, sharedPort)}
	f.adoptAll(ctx, t)
	if r := f.Redfleet(ctx, t, n1, "adopt", "--all", "--leave-shared", "--yes"); r.Code != 1 || !strings.Contains(r.Stderr, "has clients from") {
		t.Errorf("leaving sentinels that clients ask: exit status %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	moved := startApplication(ctx, t, f.Fleet, f.cache, f.cache.own)
	old[0].stop()
	old[1].stop()
	now, _ := f.asBuilt(ctx, t)
	machinetest.SameRuns(t, before, now)
	clients.same(ctx, t)

	f.failsWhileShared(ctx, t)
	f.leave(ctx, t)
	moved.stop()
	acked, lost, errors, longest := 0, 0, 0, time.Duration(0)
	for a, m := range map[*application]masterSpec{old[0]: f.cache, old[1]: f.queue, moved: f.cache} {
		acked, lost, errors, longest = acked+len(a.acked), lost+a.lost(ctx, t, f.Fleet, m), errors+a.errors, max(longest, a.longest)
	}
	fmt.Printf("change kind=adopt acked=%d lost=%d errors=%d longest_stall_ms=%d\n", acked, lost, errors, longest.Milliseconds())
	if lost+errors > 0 {
		t.Errorf("%d writes are lost, and %d got an error", lost, errors)
	}
	for _, n := range f.Nodes {
		clients.sameOn(ctx, t, n.Name+" "+f.cache.unit())
	}

	f.restart(ctx, t, n3)
	f.loseMaster(ctx, t, n1, moved)
}

// loseMaster powers off the first group's master and checks that the group's own sentinels replace it.
func (f roleFleet) loseMaster(ctx context.Context, t *testing.T, n *machine.Node, wrote *application) {
	t.Helper()
	errtest.Must(t, n.PowerOff(ctx))
	f.Fleet = &machinetest.Fleet{Lab: f.Lab, Nodes: f.Others(n)} // a pending dial would outlast the test
	waittest.For(t, time.Minute, "the own sentinels name another master", func() bool {
		views := f.views(ctx, f.cache, f.cache.own, "ip", "flags")
		return allAre(views, views[0]) && strings.HasSuffix(views[0], " master") && !strings.Contains(views[0], n.Address.String()+" ")
	})
	if lost := wrote.lost(ctx, t, f.Fleet, f.cache); lost > 0 {
		t.Errorf("the new master lacks %d writes", lost)
	}
}

// asBuilt returns the processes of the original units and a connection to each server.
func (f roleFleet) asBuilt(ctx context.Context, t *testing.T) (map[string]machinetest.Instance, connections) {
	t.Helper()
	processes, clients := map[string]machinetest.Instance{}, connections{}
	for _, n := range f.Nodes {
		processes[n.Name+" "+sharedUnit] = machinetest.Unit(ctx, t, n, sharedUnit)
		for _, m := range []masterSpec{f.cache, f.queue} {
			h := &connection{conn: f.Connect(t, n, m.port, m.password).Conn()}
			h.id = h.conn.ClientID(ctx).Val()
			processes[n.Name+" "+m.unit()], clients[n.Name+" "+m.unit()] = machinetest.Unit(ctx, t, n, m.unit()), h
		}
	}
	return processes, clients
}

// dryRun checks that a dry run finds both groups and assigns each a sentinel port.
func (f roleFleet) dryRun(ctx context.Context, t *testing.T) {
	t.Helper()
	var r machine.Result
	defer func() {
		if t.Failed() {
			t.Logf("the last dry run:\n%s", r.Stderr)
		}
	}()
	waittest.For(t, time.Minute, "a dry run finds the groups", func() bool {
		r = f.Redfleet(ctx, t, f.Nodes[0], "adopt", "--all", "--dry-run", "-o", "json")
		return r.Code == 0
	})
	var s adopt.Survey
	if err := json.Unmarshal([]byte(r.Stdout), &s); err != nil || len(s.Groups) != 2 {
		t.Fatalf("%v:\n%s", err, r.Stdout)
	}
	for i, m := range []masterSpec{f.cache, f.queue} {
		if g := s.Groups[i].Spec; g.Name != m.group || g.Sentinel.Port != m.own || strings.Contains(r.Stdout, m.password) {
			t.Errorf("%s is found as %+v", m.name, g)
		}
	}
}

// adoptAll checks that each run adopts the groups whose password it has, and that a third run does
// nothing.
func (f roleFleet) adoptAll(ctx context.Context, t *testing.T) {
	t.Helper()
	n, command := f.Nodes[0], []string{"adopt", "--all", "--yes"}
	with := func(m masterSpec) {
		errtest.Must(t, n.PutFile(ctx, "/root/"+m.group, []byte(m.password+"\n"), 0o600))
		command = append(command, "--password-file", "/root/"+m.group)
	}
	with(f.cache)
	if r := f.Redfleet(ctx, t, n, command...); r.Code != 1 || !strings.Contains(r.Stderr, "group job-queue cannot be adopted") || strings.Contains(r.Stderr, "group cache") {
		t.Fatalf("with one password: exit status %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	with(f.queue)
	start := time.Now()
	r := f.Redfleet(ctx, t, n, append(command, "--wait", "--timeout", "90s")...)
	if t.Logf("adopt --all:\n%s%s", r.Stdout, r.Stderr); r.Code != 0 {
		t.Fatalf("exit status %d", r.Code)
	}
	f.waitVerified(ctx, t)
	t.Logf("both sets of sentinels watch after %.1f s:\n%s", time.Since(start).Seconds(), f.MustRedfleet(ctx, t, n, "status"))
	if output := f.MustRedfleet(ctx, t, n, command...); output != "already adopted: cache, job-queue\n" {
		t.Errorf("once more: %s", output)
	}
}

func (f roleFleet) waitVerified(ctx context.Context, t *testing.T) {
	t.Helper()
	f.MustRedfleet(ctx, t, f.Nodes[0], "verify", "--wait", "--timeout", "60s")
}

// views returns the given fields of master m, one string for each sentinel on port.
func (f roleFleet) views(ctx context.Context, m masterSpec, port int, fields ...string) (out []string) {
	for _, n := range f.Nodes {
		c := goredis.NewSentinelClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, port), Dialer: f.Lab.Dial})
		is, err := c.Master(ctx, m.name).Result()
		_ = c.Close()
		text := fmt.Sprint(err)
		for _, field := range fields {
			text += " " + is[field]
		}
		out = append(out, text)
	}
	return out
}

func allAre(list []string, want string) bool {
	return strings.Join(list, "") == strings.Repeat(want, len(list))
}

// failsWhileShared checks that a client of the shared sentinels loses no write in a switchover. It
// then freezes the new master and checks that the six sentinels promote exactly one server. Its
// agent kills the frozen master, which returns as a replica under redfleet's unit.
func (f roleFleet) failsWhileShared(ctx context.Context, t *testing.T) {
	t.Helper()
	m := f.queue
	a := startApplication(ctx, t, f.Fleet, m, sharedPort)
	f.MustRedfleet(ctx, t, f.Nodes[0], "failover", m.group, "--yes")
	old := f.successor(ctx, t, m, f.Nodes[m.master])
	a.stop()
	if lost := a.lost(ctx, t, f.Fleet, m); lost > 0 {
		t.Errorf("a planned failover lost %d of %d writes", lost, len(a.acked))
	}
	f.waitVerified(ctx, t)
	once := f.promotions(ctx, t)

	machinetest.Run(ctx, t, old, "systemctl", "kill", "--signal=SIGSTOP", m.unit())
	f.successor(ctx, t, m, old)
	f.waitVerified(ctx, t)
	if twice := f.promotions(ctx, t); once == 0 || twice != 2*once {
		t.Errorf("the journals have %d lines of promotions after one failover, and %d after two", once, twice)
	}
}

// successor waits until all six sentinels agree on a new master and its config epoch.
func (f roleFleet) successor(ctx context.Context, t *testing.T, m masterSpec, old *machine.Node) (master *machine.Node) {
	t.Helper()
	waittest.For(t, time.Minute, "both sets of sentinels name one new master", func() bool {
		fields := []string{"ip", "num-other-sentinels", "config-epoch"}
		views := append(f.views(ctx, m, sharedPort, fields...), f.views(ctx, m, m.own, fields...)...)
		for _, master = range f.Others(old) {
			if allAre(views, views[0]) && strings.Contains(views[0], master.Address.String()+" 5 ") {
				return true
			}
		}
		return false
	})
	return master
}

func (f roleFleet) promotions(ctx context.Context, t *testing.T) (lines int) {
	t.Helper()
	for _, n := range f.Nodes {
		lines += strings.Count(machinetest.Run(ctx, t, n, "journalctl", "--no-pager", "--identifier=redis_6380"), "MASTER MODE enabled")
	}
	return lines
}

// leave runs --leave-shared and checks that the shared sentinels monitor nothing and each group's
// sentinels know only each other.
func (f roleFleet) leave(ctx context.Context, t *testing.T) {
	t.Helper()
	n, start := f.Nodes[0], time.Now()
	waittest.For(t, time.Minute, "the shared sentinels have no clients", func() bool {
		return f.Redfleet(ctx, t, n, "adopt", "--all", "--leave-shared", "--dry-run").Code == 0
	})
	r := f.Redfleet(ctx, t, n, "adopt", "--all", "--leave-shared", "--yes", "--wait", "--timeout", "90s")
	if t.Logf("left after %.1f s:\n%s%s", time.Since(start).Seconds(), r.Stdout, r.Stderr); r.Code != 0 {
		t.Fatalf("exit status %d", r.Code)
	}
	for _, m := range []masterSpec{f.cache, f.queue} {
		shared, own := f.views(ctx, m, sharedPort), f.views(ctx, m, m.own, "num-other-sentinels", "num-slaves")
		if !allAre(shared, "ERR No such master with that name") || !allAre(own, "<nil> 2 2") {
			t.Errorf("of %s the shared sentinels report %q, its own %q", m.name, shared, own)
		}
	}
	f.waitVerified(ctx, t)
}

// restart checks that a restarted replica moves, its old unit is disabled, and its socket keeps its
// permissions.
func (f roleFleet) restart(ctx context.Context, t *testing.T, n *machine.Node) {
	t.Helper()
	machinetest.Run(ctx, t, n, "systemctl", "restart", f.cache.unit())
	waittest.For(t, time.Minute, "the old unit is disabled", func() bool {
		r, err := n.Run(ctx, "systemctl", "is-enabled", f.cache.unit())
		return err == nil && r.Stdout == "disabled\n"
	})
	f.waitVerified(ctx, t)
	for user, let := range map[string]bool{"app": true, "nobody": false} {
		r, err := n.Run(ctx, "runuser", "-u", user, "--", "redis-cli", "-s", roleSocket, "-a", f.cache.password, "--no-auth-warning", "CONFIG", "GET", "dir")
		if err != nil || strings.Contains(r.Stdout, "/var/lib/redfleet/redis-cache-6379") != let {
			t.Errorf("over the socket %s gets %s%s, %v", user, r.Stdout, r.Stderr, err)
		}
	}
}
