//go:build long

package modules

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/e2e/harness/testmodule"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const limit = time.Minute

// rig is a fleet with a proxy. Each node, and the CLI as node 0, has its own directory of modules.
type rig struct {
	*fleettest.Rig
	t *testing.T
	// switching is called once, just before the coordinator's next switchover pauses writes.
	switching atomic.Pointer[func()]
}

// buildModule compiles the test module as dir/counter.so, and returns that path.
func buildModule(t *testing.T, dir string) string {
	errtest.Must(t, os.MkdirAll(dir, 0o755))
	path, err := testmodule.Build(t.Context(), dir, "counter")
	errtest.Must(t, err)
	return path
}

// newRig starts the nodes. The CLI and the nodes up to withModule have the test module.
func newRig(t *testing.T, nodes, withModule int, engines ...string) *rig {
	r := &rig{Rig: fleettest.NewRig(t), t: t}
	r.Env = append(r.Env, "REDFLEET_MODULES_DIR="+r.modulesDir(0), "TZ=UTC")
	r.StartCoordinator(1, func(_ context.Context, l effect.Label, at effect.Point) error {
		if at == effect.Before && (l == switchover.LabelPause || l == clusterjobs.LabelFailover) {
			if do := r.switching.Swap(nil); do != nil {
				(*do)()
			}
		}
		return nil
	})
	for i := 0; i <= withModule; i++ {
		buildModule(t, r.modulesDir(i))
	}
	for i := 1; i <= nodes; i++ {
		for _, name := range engines {
			r.PutEngine(i, name)
		}
		r.StartAgent(i, func(o *agent.Options) { o.Config.ModulesDir = r.modulesDir(i) })
	}
	r.StartProxy(r.KeyFile(), func(c *specfile.ProxyConfig) { c.Notice = fleet.Duration(time.Millisecond) })
	r.WaitProxies("p1")
	return r
}

func (r *rig) modulesDir(node int) string { return filepath.Join(r.Dir, fmt.Sprint("modules", node)) }

// withoutLocalModules runs do while the CLI's host lacks the test module.
func (r *rig) withoutLocalModules(do func()) {
	errtest.Must(r.t, os.Rename(r.modulesDir(0), r.modulesDir(0)+".away"))
	do()
	errtest.Must(r.t, os.Rename(r.modulesDir(0)+".away", r.modulesDir(0)))
}

// group returns the spec of a Sentinel group, with more keys and tables.
func group(name string, port int, more string) string {
	return fmt.Sprintf("[[group]]\nname = %q\nnodes = [\"n1\", \"n2\", \"n3\"]\nport = %d\n"+
		"sentinel = { port = %d, down_after = \"10s\", failover_timeout = \"6s\" }\n%s\n",
		name, port, port+20000, fleettest.FastUnlessSet(more))
}

// cluster returns the spec of the cluster main on four nodes, with more keys and tables.
func cluster(shards int, more string) string {
	return fmt.Sprintf("[[group]]\nname = \"main\"\ntopology = \"cluster\"\nnodes = [\"n1\", \"n2\", \"n3\", \"n4\"]\n"+
		"shards = %d\ninstances = 2\ncluster = { node_timeout = \"10s\" }\n%s\n", shards, more)
}

// applying returns the arguments that apply the groups. It skips the gates that depend on the host's load.
func (r *rig) applying(groups ...string) []string {
	return []string{"apply", r.WriteSpec("%s", strings.Join(groups, "\n")), "--yes", "--wait", "--timeout", "3m",
		"--soak", "1s", "--skip-gate", "fsync,latency,errors"}
}

func (r *rig) apply(groups ...string) {
	r.t.Helper()
	r.Run(r.applying(groups...)...)
	r.Run("plan", "spec.toml", "--detailed-exitcode")
}

func (r *rig) connect(addr, user, password string) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr, Username: user, Password: password, Protocol: 2,
		MaxRetries: -1, ReadTimeout: limit})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// proxy connects to a port of the proxy, once that serves the group.
func (r *rig) proxy(group string, port int) *goredis.Client {
	c := r.connect(net.JoinHostPort(r.Host(9), fmt.Sprint(port)), "", r.PasswordOf(group))
	waittest.NoError(r.t, limit, func() error { return c.Exists(r.t.Context(), "any").Err() })
	return c
}

// crash sends SIGKILL to the master of the first shard, and waits until it is a replica of another server.
func (r *rig) crash() {
	r.t.Helper()
	old := r.Shards("main")[0].Master
	info := r.connect(old.String(), "", r.Password()).InfoMap(r.t.Context(), "server")
	pid, err := strconv.Atoi(info.Item("Server", "process_id"))
	errtest.Must(r.t, err)
	errtest.Must(r.t, syscall.Kill(pid, syscall.SIGKILL))
	waittest.For(r.t, limit, "the old master is a replica", func() bool {
		return slices.Contains(r.Shards("main")[0].Replicas, old)
	})
}

// warns runs a command that must succeed, and name the search index of the test module after the given text.
func (r *rig) warns(text string, args ...string) {
	r.t.Helper()
	if got := r.Try(args...); got.Code != 0 || !got.Contains(text+": totals") || got.Contains("not compared") {
		r.t.Fatal(got)
	}
}

// awaitRollout waits until ok accepts the latest rollout of group main, and returns it.
func (r *rig) awaitRollout(what string, ok func(fleet.Operation) bool) (rollout fleet.Operation) {
	r.t.Helper()
	waittest.For(r.t, 3*limit, what, func() bool {
		state := r.State()
		if s := state.Groups["main"].Settings; s != nil {
			rollout = state.Operations[s.Request]
		}
		return ok(rollout)
	})
	return rollout
}

// do sends a command that must succeed.
func (r *rig) do(c *goredis.Client, command ...any) any {
	r.t.Helper()
	reply, err := c.Do(r.t.Context(), command...).Result()
	errtest.Must(r.t, err)
	return reply
}

// dumps returns the DUMP payloads of a server's keys, without their version and checksum.
func (r *rig) dumps(group string, addr fleet.Addr) (map[string]string, error) {
	c, ctx, all := r.connect(addr.String(), "", r.PasswordOf(group)), r.t.Context(), map[string]string{}
	defer c.Close()
	_ = c.ReadOnly(ctx) // for a cluster's replica
	names, err := c.Keys(ctx, "*").Result()
	for _, name := range names {
		payload, err := c.Dump(ctx, name).Result()
		if err != nil {
			return nil, err
		}
		all[name] = payload[:len(payload)-10]
	}
	return all, err
}

// contents returns all keys of a group, once each replica has the same as its master.
func (r *rig) contents(group string) (all map[string]string) {
	r.t.Helper()
	waittest.NoError(r.t, 20*time.Second, func() error {
		all = map[string]string{}
		found, err := r.Servers(group).Find(r.t.Context())
		for _, shard := range found {
			want, err := r.dumps(group, shard.Master)
			if maps.Copy(all, want); err != nil {
				return err
			}
			for _, replica := range shard.Replicas {
				if got, err := r.dumps(group, replica); err != nil {
					return err
				} else if !maps.Equal(got, want) {
					return fmt.Errorf("%s differs from its master:\n%s", replica, differences(got, want))
				}
			}
		}
		return err
	})
	return all
}

func (r *rig) wantContents(group, when string, want map[string]string) {
	r.t.Helper()
	if got := r.contents(group); !maps.Equal(got, want) {
		r.t.Fatalf("%s, %s has other contents:\n%s", when, group, differences(got, want))
	}
}

// differences lists the keys whose payloads differ.
func differences(got, want map[string]string) (text string) {
	all := maps.Clone(got)
	maps.Copy(all, want)
	for key := range all {
		if got[key] != want[key] {
			text += fmt.Sprintf("%s is %q, want %q\n", key, got[key], want[key])
		}
	}
	return text
}

// count adds new counters, also while the module is missing, until the result is called. That checks that each
// acknowledged one exists.
func (r *rig) count(c *goredis.Client, prefix string) (check func()) {
	replies := map[string]int{} // they depend on the module's arguments and settings
	w := writetest.Start(r.t, prefix, 50*time.Millisecond, func(_ context.Context, w *writetest.Write) (err error) {
		replies[w.Key], err = c.Do(r.t.Context(), "COUNTER.ADD", w.Key, w.Number).Int()
		return err
	})
	return func() {
		r.t.Helper()
		added := w.Stop().Acknowledged
		if len(added) == 0 {
			r.t.Fatal("no counter was added")
		}
		for _, counter := range added {
			if got, err := c.Do(r.t.Context(), "COUNTER.GET", counter.Key).Int(); got != replies[counter.Key] || err != nil {
				r.t.Fatalf("counter %s is %d, not %d: %v", counter.Key, got, replies[counter.Key], err)
			}
		}
	}
}
