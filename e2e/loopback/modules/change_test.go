//go:build long

package modules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestAddModuleLong adds a module while a client already sends its commands. Without an AOF, a replica that skipped
// some would otherwise resume from its snapshot.
func TestAddModuleLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, 2)
	const plain = `config = { appendonly = "no" }`
	const module = `modules = ["counter 5"]` + "\n" + `config = { appendonly = "no", "counter.limit" = %s }`
	r.apply(group("main", 6379, plain))
	c := r.proxy("main", 7379)
	r.do(c, "SET", "plain", "kept")

	with := group("main", 6379, fmt.Sprintf(module, "7"))
	r.Fails("n3 does not have the module counter", r.applying(with)...)
	r.Fails("modules = [", r.applying(group("main", 6379, `config = { loadmodule = "counter" }`))...)
	r.Fails("refuses the value: it fails to run with this setting (the engine did not start", "spec", "check", r.WriteSpec("%s", group("main", 6379, fmt.Sprintf(module, "101"))))
	r.withoutLocalModules(func() {
		if got := r.Try("spec", "check", r.WriteSpec("%s", with)); got.Code != 0 || !got.Contains("put counter.so in") {
			t.Errorf("on a host without the module: %s", got)
		}
	})
	buildModule(t, r.modulesDir(3))
	r.WaitState("n3 reports the module", func(state fleet.State) bool {
		return len(fleet.ModulesNotIn([]string{"counter"}, state.Reports["n3"].Report.Modules)) == 0
	})

	check := r.count(c, "early")
	r.apply(with)
	check()
	if r.contents("main")["plain"] == "" || fmt.Sprint(r.do(c, "CONFIG", "GET", "counter.limit")) != "[counter.limit 7]" {
		t.Error("the plain key or the module's setting is missing")
	}
	r.checkProxy(c, r.proxy("main", 8379))

	user := "[[group.user]]\nname = \"app\"\nkeys = [\"~*\"]\ncommands = [\"+%s\"]\n"
	r.Fails("counter.nope", r.applying(with+fmt.Sprintf(user, "counter.nope"))...)
	r.apply(with + fmt.Sprintf(user, "counter.get"))
	app := r.connect(c.Options().Addr, "app", r.Run("credentials", "show", "main", "--user", "app"))
	err := app.Do(t.Context(), "COUNTER.ADD", "awaited", 1).Err()
	if r.do(app, "COUNTER.GET", "awaited") != int64(7) || !goredis.HasErrorPrefix(err, "NOPERM") {
		t.Errorf("a user with one command of the module: %v", err)
	}
	r.Run("verify")
}

// checkProxy checks that the proxy knows which commands of the module write, and which block.
func (r *rig) checkProxy(c, reads *goredis.Client) {
	r.t.Helper()
	ctx, waited := r.t.Context(), make(chan *goredis.Cmd, 1)
	go func() { waited <- c.Do(ctx, "COUNTER.WAIT", "awaited") }()
	// On a shared connection, these commands would be stuck behind the blocked one.
	waittest.For(r.t, limit, "a client is blocked", func() bool { return strings.Contains(c.ClientList(ctx).Val(), "cmd=counter.wait") })
	r.do(c, "COUNTER.ADD", "awaited", 2)
	if got := <-waited; got.Val() != int64(7) {
		r.t.Errorf("the blocked command: %v", got)
	}
	waittest.NoError(r.t, limit, func() error { return reads.Do(ctx, "COUNTER.GET", "awaited").Err() })
	if err := reads.Do(ctx, "COUNTER.ADD", "awaited", 1).Err(); !goredis.HasErrorPrefix(err, "READONLY") {
		r.t.Errorf("a write on the read port: %v", err)
	}
}

// TestRemoveModuleLong removes one of two modules from a group with TLS. A client that starts to use the module during
// the rollout halts it, and loses nothing.
func TestRemoveModuleLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, 3)
	both := group("main", 6379, `tls = "both"`+"\n"+`modules = ["counter", "redisearch"]`+"\n"+`config = { "counter.limit" = 3 }`)
	search := group("main", 6379, `tls = "both"`+"\n"+`modules = ["redisearch"]`)
	r.apply(both)
	c := r.proxy("main", 7379)
	r.index(c)
	r.do(c, "COUNTER.ADD", "visits", 1)
	r.Fails(`cannot remove the module counter: the group has keys of type a-counter (such as "visits");`, r.applying(search)...)
	r.Fails("keys of type ft_index0", r.applying(group("main", 6379, `tls = "both"`))...)
	r.do(c, "DEL", "visits")

	r.Run("apply", r.WriteSpec("%s", search), "--yes", "--soak", "1h", "--skip-gate", "fsync,latency,errors")
	rollout := r.awaitRollout("the canary soaks", soaks)
	canary := r.connect(r.State().Reports[rollout.Canary.Node].Report.Address+":6379", "", r.Password())
	r.do(c, "COUNTER.ADD", "late", 4)
	r.awaitHaltForModule()
	waittest.NoError(t, limit, func() error {
		priority := canary.ConfigGet(t.Context(), "replica-priority").Val()["replica-priority"]
		return fleettest.Expect(priority == "0", "the replica that skipped a write has priority %s", priority)
	})
	r.apply(both)
	if r.contents("main")["late"] == "" {
		t.Error("the late counter is lost")
	}

	r.do(c, "DEL", "late")
	want := r.contents("main")
	r.apply(search)
	r.wantContents("main", "after the removal", want)
	if err := c.Do(t.Context(), "COUNTER.GET", "late").Err(); !goredis.HasErrorPrefix(err, "unknown command") {
		t.Errorf("after the removal: %v", err)
	}
	r.wantSearch(c)
	r.Run("verify")
}

func soaks(rollout fleet.Operation) bool { return rollout.Canary.Node != "" }

func (r *rig) awaitHaltForModule() {
	r.t.Helper()
	rollout := r.awaitRollout("the rollout halts", func(o fleet.Operation) bool { return o.Halted })
	if !strings.Contains(rollout.Waits, "clients still use a module") {
		r.t.Errorf("it halted with: %s", rollout.Waits)
	}
}

// topologies returns, by name, a function that makes a spec of group main with more keys.
func topologies() map[string]func(more string) string {
	return map[string]func(string) string{
		"sentinel": func(more string) string { return group("main", 6379, more) },
		"cluster":  func(more string) string { return cluster(3, more) },
	}
}

// TestRevertAddedModuleLong checks that the servers without a new module are ineligible while the canary has it, and
// eligible after a revert.
func TestRevertAddedModuleLong(t *testing.T) {
	for name, spec := range topologies() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 4, 4)
			r.apply(spec(""))
			r.do(r.proxy("main", 7379), "SET", "plain", "kept")
			want := r.contents("main")
			r.Run("apply", r.WriteSpec("%s", spec(`modules = ["counter"]`)), "--yes", "--soak", "1h",
				"--skip-gate", "fsync,latency,errors")
			canary := r.State().Reports[r.awaitRollout("the canary soaks", soaks).Canary.Node].Report.Address
			found, err := r.Servers("main").Find(t.Context())
			errtest.Must(t, err)
			var barred []*goredis.Client
			onCanary := func(a fleet.Addr) bool { return a.Host == canary }
			for _, shard := range found {
				for _, addr := range append(shard.Replicas, shard.Master) {
					if !onCanary(addr) && slices.ContainsFunc(shard.Replicas, onCanary) {
						barred = append(barred, r.connect(addr.String(), "", r.Password()))
					}
				}
			}
			eligible := func(want bool) {
				t.Helper()
				waittest.NoError(t, limit, func() error {
					for _, c := range barred {
						live := c.ConfigGet(t.Context(), "*").Val()
						if (live["replica-priority"] != "0") != want ||
							name == "cluster" && (live["cluster-replica-no-failover"] == "no") != want {
							return fmt.Errorf("%s: eligible is not %t", c.Options().Addr, want)
						}
					}
					return fleettest.Expect(len(barred) > 0, "no server shares a shard with the canary")
				})
			}
			eligible(false)
			r.Run("spec", "revert", "--yes", "--wait", "--soak", "1s", "--skip-gate", "fsync,latency,errors")
			eligible(true)
			r.wantContents("main", "after the revert", want)
			r.WaitServing(limit)
		})
	}
}

// TestWriteBeforeSwitchoverLong uses a module that is being removed at the last moment before a switchover, when no
// agent has noticed that yet.
func TestWriteBeforeSwitchoverLong(t *testing.T) {
	for name, spec := range topologies() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 4, 4)
			r.apply(spec(`modules = ["counter"]`))
			servers, written := r.Servers("main"), make(chan string, 100)
			var write func()
			write = func() {
				master, found := r.masterOfRestartedReplica(servers)
				if !found {
					r.switching.Store(&write)
					return
				}
				defer close(written)
				c := r.connect(master.String(), "", servers.Password)
				for n := range 20 { // some are in its slots
					if key := fmt.Sprint("late", n); c.Do(t.Context(), "COUNTER.ADD", key, 1).Err() == nil {
						written <- key
					}
				}
			}
			r.switching.Store(&write)
			r.Run("apply", r.WriteSpec("%s", spec("")), "--yes", "--soak", "1s", "--skip-gate", "fsync,latency,errors")
			r.awaitHaltForModule()
			r.apply(spec(`modules = ["counter"]`))
			got := r.contents("main")
			if len(written) == 0 {
				t.Fatal("no counter was added")
			}
			for key := range written {
				if got[key] == "" {
					t.Errorf("the counter %s is lost", key)
				}
			}
		})
	}
}

// masterOfRestartedReplica returns a master that is being switched over, and has a replica with changed modules.
func (r *rig) masterOfRestartedReplica(servers shards.Servers) (_ fleet.Addr, found bool) {
	state := r.State()
	all, _ := servers.Find(r.t.Context()) // the test fails if no master is ever found
	for _, op := range state.Operations {
		for _, shard := range all {
			if op.Phase != fleet.OperationDone && shard.Master.Host == state.Reports[op.Node].Report.Address &&
				slices.Contains(state.RestartedForModules("main"), shard.Replicas[0]) {
				return shard.Master, true
			}
		}
	}
	return fleet.Addr{}, false
}

// index creates a search index. Each title is one word, because the order in which RediSearch stores a document's
// words differs between processes.
func (r *rig) index(c *goredis.Client) {
	r.do(c, "FT.CREATE", "books", "SCHEMA", "title", "TEXT", "year", "NUMERIC")
	for n := range 20 {
		r.do(c, "FT.ADD", "books", fmt.Sprint("book", n), 1, "FIELDS", "title", []string{"red", "blue"}[n%2], "year", 2000+n)
	}
}

func (r *rig) wantSearch(c *goredis.Client) {
	r.t.Helper()
	if got := fmt.Sprint(r.do(c, "FT.SEARCH", "books", "red @year:[2004 2005]", "NOCONTENT")); got != "[1 book4]" {
		r.t.Errorf("the search found %s", got)
	}
}
