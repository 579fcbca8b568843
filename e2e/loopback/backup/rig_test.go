//go:build long

package backup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/shards"
)

var (
	nets fleettest.Nets
	// program is the path of the redfleet binary.
	program string
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "redfleet-program-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "redfleet")
	if err := prebuilt.Install(program); err != nil {
		panic(err)
	}
	m.Run()
}

// sized returns full under `make e2e-backup`, and small otherwise.
func sized(small, full int) int {
	if os.Getenv("REDFLEET_FULL") != "" {
		return full
	}
	return small
}

// report logs a result line and fails the test if anything was lost.
func report(t *testing.T, name string, lost int, format string, args ...any) {
	t.Helper()
	t.Logf("backup case=%s lost=%d %s", name, lost, fmt.Sprintf(format, args...))
	if lost != 0 {
		t.Fail()
	}
}

// rig is a fleet on n1 to n3, plus n4 if a group needs it, with a backup directory and a CLI.
type rig struct {
	*fleettest.Fleet
	t           *testing.T
	store       string
	coordinator *fleettest.Daemon
	agents      map[int]*fleettest.Daemon
	// temp is the commands' TMPDIR and HOME.
	temp string
}

// sentinelGroup returns a spec entry. Callers can append keys, then tables such as [group.config].
func sentinelGroup(name string, port int) string {
	return fmt.Sprintf("[[group]]\nname = %q\nnodes = [\"n1\", \"n2\", \"n3\"]\nport = %d\nsentinel = { port = %d, down_after = \"2s\", failover_timeout = \"5s\" }\n",
		name, port, port+20000)
}

// clusterGroup returns a spec entry for three or four shards with one replica each, on as many
// nodes. It uses port and port+1.
func clusterGroup(name string, port, shards int) string {
	nodes := strings.Join([]string{`"n1"`, `"n2"`, `"n3"`, `"n4"`}[:shards], ", ")
	return fmt.Sprintf("[[group]]\nname = %q\ntopology = \"cluster\"\nnodes = [%s]\nport = %d\nshards = %d\ninstances = 2\ncluster = { node_timeout = \"2s\" }\n",
		name, nodes, port, shards)
}

// newRig returns once the groups are verified.
func newRig(t *testing.T, groups ...string) *rig {
	t.Helper()
	_, consul := fleettest.StandIn(t)
	r := &rig{Fleet: fleettest.New(t, &nets, consul), t: t, store: t.TempDir(), temp: t.TempDir(), agents: map[int]*fleettest.Daemon{}}
	r.coordinator = r.StartCoordinator(1, nil)
	for i := 1; i <= 4; i++ {
		if i < 4 || strings.Contains(strings.Join(groups, ""), `"n4"`) {
			r.agents[i] = r.StartAgent(i, nil)
		}
	}
	r.apply(groups...)
	return r
}

// apply applies a spec with these groups and waits until they are verified.
func (r *rig) apply(groups ...string) {
	r.t.Helper()
	file := filepath.Join(r.Dir, "spec.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "[fleet]\nname = %q\n%s\n", r.Name, strings.Join(groups, "\n")), 0o600); err != nil {
		r.t.Fatal(err)
	}
	r.run("apply", file, "--yes", "--wait", "--timeout", "2m")
}

// command returns an unstarted command that is killed when the test ends.
func (r *rig) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.t.Context(), program, append(args, "--fleet", r.Name, "--consul", r.Consul)...)
	cmd.Env = append(os.Environ(), "REDFLEET_KEY_FILE="+r.KeyFile(), "TMPDIR="+r.temp, "HOME="+r.temp, "XDG_CACHE_HOME="+r.temp, "TZ=UTC")
	return cmd
}

// try runs a command, and logs it with its output if REDFLEET_BACKUP_SHOW is set.
func (r *rig) try(args ...string) (out, said string, err error) {
	cmd := r.command(args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	b, err := cmd.Output()
	if os.Getenv("REDFLEET_BACKUP_SHOW") != "" && args[0] != "apply" {
		r.t.Logf("$ redfleet %s\n%s%s", strings.Join(args, " "), &stderr, b)
	}
	return string(b), stderr.String(), err
}

// run runs a command that must succeed.
func (r *rig) run(args ...string) string {
	r.t.Helper()
	out, said, err := r.try(args...)
	if err != nil {
		status, _, _ := r.try("status")
		r.t.Fatalf("redfleet %s: %v\n%s%s%s", strings.Join(args, " "), err, out, said, status)
	}
	return out
}

// refused runs a command that must fail and print words.
func (r *rig) refused(words string, args ...string) {
	r.t.Helper()
	if out, said, err := r.try(args...); err == nil || !strings.Contains(out+said, words) {
		r.t.Fatalf("redfleet %s is not refused with %q: %v\n%s%s", strings.Join(args, " "), words, err, out, said)
	}
}

// servers returns a group's addresses and password.
func (r *rig) servers(group string) shards.Servers {
	r.t.Helper()
	w, err := r.World(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return shards.Of(w, group, r.PasswordOf(group))
}

// shards waits until a group's masters and replicas are known and returns them.
func (r *rig) shards(group string) []shards.Shard {
	r.t.Helper()
	for until := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		found, err := r.servers(group).Find(r.t.Context())
		if err == nil {
			return found
		}
		if time.Now().After(until) {
			r.t.Fatal(err)
		}
	}
}
