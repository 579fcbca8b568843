//go:build long

package modules

import (
	"fmt"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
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
	r.WaitState("n3 reports the module", func(w fleet.State) bool {
		return len(fleet.ModulesNotIn([]string{"counter"}, w.Reports["n3"].Report.Modules)) == 0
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
	var rollout fleet.Operation
	await := func(what string, ok func() bool) {
		r.WaitState(what, func(w fleet.State) bool {
			if s := w.Groups["main"].Settings; s != nil {
				rollout = w.Requests[s.Request]
			}
			return ok()
		})
	}
	await("the canary soaks", func() bool { return rollout.Canary.Node != "" })
	canary := r.connect(r.State().Reports[rollout.Canary.Node].Report.Address+":6379", "", r.Password())
	r.do(c, "COUNTER.ADD", "late", 4)
	await("the rollout halts", func() bool { return rollout.Halted })
	if !strings.Contains(rollout.Waits, "clients still use a module") {
		t.Errorf("it halted with: %s", rollout.Waits)
	}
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

func (r *rig) index(c *goredis.Client) {
	r.do(c, "FT.CREATE", "books", "SCHEMA", "title", "TEXT", "year", "NUMERIC")
	for n := range 20 {
		r.do(c, "FT.ADD", "books", fmt.Sprint("book", n), 1, "FIELDS", "title", []string{"red fleet", "blue sea"}[n%2], "year", 2000+n)
	}
}

func (r *rig) wantSearch(c *goredis.Client) {
	r.t.Helper()
	if got := fmt.Sprint(r.do(c, "FT.SEARCH", "books", "red @year:[2004 2005]", "NOCONTENT")); got != "[1 book4]" {
		r.t.Errorf("the search found %s", got)
	}
}
