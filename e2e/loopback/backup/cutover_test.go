//go:build long

package backup

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// cutoverRig has the Sentinel group main and the cluster big, with one password.
type cutoverRig struct {
	*rig
	password, passwordFile string
}

func newCutoverRig(t *testing.T, keys string) cutoverRig {
	r := cutoverRig{password: "cutover-test-password-0123456789", passwordFile: filepath.Join(t.TempDir(), "password")}
	errtest.Must(t, os.WriteFile(r.passwordFile, []byte(r.password), 0o600))
	r.rig = newRig(t, r.groups(keys)...)
	return r
}

// groups returns the spec entries, with further keys for main.
func (r cutoverRig) groups(keys string) []string {
	password := fmt.Sprintf("password = { file = %q }\n", r.passwordFile)
	return []string{sentinelGroup("main", 6379) + password + keys, clusterGroup("big", 6400, 3) + password}
}

func (r cutoverRig) importArgs(flags ...string) []string {
	return append([]string{"import", "big", "--from", "redis://" + r.Host(1) + ":26379/main",
		"--password-file", r.passwordFile, "--cut-over", "--pause", "10s"}, flags...)
}

func (r cutoverRig) connect(host, port int) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", r.Host(host), port), Password: r.password,
		MaxRetries: -1, ReadTimeout: time.Minute})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// accepting returns the nodes whose server of main accepts a write.
func (r cutoverRig) accepting() (nodes []int) {
	for i := 1; i <= 3; i++ {
		c := r.connect(i, 6379)
		if c.Set(r.t.Context(), "direct", i, 0).Err() == nil {
			nodes = append(nodes, i)
		}
		_ = c.Close()
	}
	return nodes
}

func (r cutoverRig) expectClosed(when string) {
	r.t.Helper()
	if nodes := r.accepting(); len(nodes) > 0 {
		r.t.Fatalf("%s, main accepts writes on %v", when, nodes)
	}
}

func TestCutoverKeepsTheOldGroupClosed(t *testing.T) {
	for _, durability := range []string{"fast", "acknowledged", "synchronous"} {
		t.Run(durability, func(t *testing.T) {
			keys := fmt.Sprintf("durability = %q\non_drift = \"revert\"\n", durability)
			r := newCutoverRig(t, "")
			r.StartProxy(r.KeyFile(), func(*specfile.ProxyConfig) {}) // a synchronous group needs one
			r.WaitProxies("p1")
			waittest.NoError(t, waittest.Limit, func() error { return r.connect(9, 7379).Ping(t.Context()).Err() })
			r.apply(r.groups(keys)...)
			master := r.connect(r.accepting()[0], 6379)
			blocked := make(chan error, 1)
			go func() { blocked <- master.BLPop(t.Context(), 0, "queue").Err() }()
			if out := r.Run(r.importArgs()...); strings.Contains(out, "warning") {
				t.Fatal(out)
			}
			waittest.NoError(t, waittest.Limit, func() error {
				return fleettest.Expect(len(blocked) == 1, "a blocked client is still connected")
			})
			r.Run("verify", "main", "--timeout", "1m")
			if status := r.Try("status", "main"); !status.Contains("since its cutover to group big") {
				t.Fatal(status)
			}

			r.apply(r.groups(keys + "[group.config]\nslowlog-max-len = \"77\"\n")...)
			r.expectClosed("after a live change")
			errtest.Must(t, master.ConfigSet(t.Context(), "min-replicas-to-write", "0").Err())
			waittest.NoError(t, waittest.Limit, func() error {
				return fleettest.Expect(len(r.accepting()) == 0, "a manual change has reopened main")
			})
			r.Run("restart", "main", "--yes", "--wait", "--soak", "0s")
			r.expectClosed("after a restart and a switchover")
			r.Fails("redfleet group reopen main", r.importArgs("--overwrite", "big")...)

			if reopened := r.Try("group", "reopen", "main", "--yes"); reopened.Code != 0 || !reopened.Contains("not copied back") {
				t.Fatal(reopened)
			}
			r.Run("verify", "main", "--timeout", "1m")
			if nodes := r.accepting(); len(nodes) != 1 {
				t.Fatalf("after reopening, main accepts writes on %v", nodes)
			}
		})
	}
}

func TestCutoverWithoutALeaderWarns(t *testing.T) {
	r := newCutoverRig(t, "")
	errtest.Must(t, r.coordinator.Stop())
	if out := r.Run(r.importArgs()...); !strings.Contains(out, "no coordinator is leader") {
		t.Fatal(out)
	}
	r.expectClosed("after the cutover")
	r.StartCoordinator(1, nil)
	waittest.NoError(t, waittest.Limit, func() error {
		status := r.Try("status", "main")
		return fleettest.Expect(status.Contains("since its cutover to group big"), "%s", status)
	})

	r.Run("group", "remove", "main", "--yes", "--wait")
	r.apply(r.groups("")...)
	if nodes := r.accepting(); len(nodes) != 1 {
		t.Fatalf("a new group with the files of the closed one accepts writes on %v", nodes)
	}
}

// interrupt runs a command, calls the action of each line of progress that begins with its key, and kills the command
// at the line that begins with last.
func (r cutoverRig) interrupt(args []string, last string, actions map[string]func()) {
	r.t.Helper()
	cmd := r.Command(r.t.Context(), args...)
	output, err := cmd.StderrPipe()
	errtest.Must(r.t, err)
	errtest.Must(r.t, cmd.Start())
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	var all []string
	for lines := bufio.NewScanner(output); lines.Scan(); {
		all = append(all, lines.Text())
		for prefix, do := range actions {
			if strings.HasPrefix(lines.Text(), prefix) {
				do()
			}
		}
		if strings.HasPrefix(lines.Text(), last) {
			return
		}
	}
	r.t.Fatalf("the import has ended without %q: %q", last, all)
}

func TestInterruptedCutoverLosesNothing(t *testing.T) {
	r := newCutoverRig(t, "on_drift = \"revert\"\n")
	r.StartProxy(r.KeyFile(), func(*specfile.ProxyConfig) {})
	old, target := r.connect(9, 7379), r.connect(9, 7400)
	args := r.importArgs("--move-proxies", "--yes", "--overwrite", "big")
	// Without a leader, the command is killed while its commit is pending. Any other moment must be safe too.
	submitted := func() { time.Sleep(time.Second) }
	for _, c := range []struct {
		step    string
		actions map[string]func()
	}{
		{step: "storing the closure"},
		{step: "pausing writes"},
		{step: "switching the proxies"},
		{step: "disconnecting"},
		{"switching the proxies", map[string]func(){"pausing writes": func() { _ = r.coordinator.Stop() }, "switching": submitted}},
	} {
		waittest.NoError(t, waittest.Limit, func() error { return old.Set(t.Context(), "ready", 1, 0).Err() })
		w := writetest.Start(t, writetest.Unique(), time.Millisecond, writetest.Set(old), writetest.Set(old))
		w.WaitMore(t, 20)
		r.interrupt(args, c.step, c.actions)
		if c.actions != nil {
			r.coordinator = r.StartCoordinator(1, nil)
		}
		r.Run(args...)
		w.WaitMore(t, 20)
		written := w.Stop().Acknowledged
		r.expectClosed("after the cutover")
		missing, err := written.Missing(t.Context(), target)
		errtest.Must(t, err)
		report(t, "interrupted-cutover", len(missing), "step=%q written=%d", c.step, len(written))
		if target.Exists(t.Context(), "redfleet:copy:unfinished").Val() != 0 {
			t.Fatal("the target is still marked as incomplete")
		}
		r.Run("group", "reopen", "main", "--yes")
	}
}
