//go:build integration || long

package fleettest

import (
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// setting returns a directive's live value and its value in redis.conf on node n<i>.
func setting(t *testing.T, f *Fleet, i int, name string) (live, file string) {
	t.Helper()
	values, err := f.Redis(i).ConfigGet(t.Context(), name)
	if err != nil {
		return err.Error(), ""
	}
	b, err := os.ReadFile(confFile(f, i))
	errtest.Must(t, err)
	conf, err := redisconf.Parse(b)
	errtest.Must(t, err)
	for _, args := range conf.Get(name) {
		file += redisconf.Join(args...)
	}
	return values[name], file
}

func changeSettings(t *testing.T, f *Fleet, spec fleet.Spec) string {
	t.Helper()
	return applySpec(t, f, spec, newOperation(fleet.OperationSettings))
}

// TestChangeSettings checks that a new maxmemory is applied live despite interruptions, reaches a
// server that was down, and survives restarts. A manual CONFIG SET lasts until a restart, unless
// saved with CONFIG REWRITE. The next change reverts it either way.
//
//suite:engines
func TestChangeSettings(t *testing.T) {
	t.Parallel()
	limit := func(maxmemory string) func(*fleet.GroupSpec) {
		return withConfig(fleet.Directives{"maxmemory": {maxmemory}, "maxmemory-policy": {"allkeys-lru"}})
	}
	f, ir := startInterruptible(t, 3, limit("32mb"))
	spec := func(maxmemory string) fleet.Spec { return f.Spec(3, limit(maxmemory)) }
	replica := f.master(t)%3 + 1
	before := invocations(t, f, 3)
	everywhere := func(name, want, written string) func() bool {
		return func() bool {
			for i := range 3 {
				if live, file := setting(t, f, i+1, name); live != want || file != written {
					return false
				}
			}
			return true
		}
	}
	ir.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelSettings})
	id := changeSettings(t, f, spec("64mb"))
	has64mb := everywhere("maxmemory", fmt.Sprint(64<<20), "64mb")
	ir.waitUntil(t, 3*servingTimeout, "the check drift holds", func() bool {
		a, err := f.Assessment(t.Context())
		return err == nil && slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return c.Name == assess.CheckDrift && c.OK })
	})
	if !has64mb() {
		t.Error("the check drift holds before each server has its settings")
	}
	ir.waitUntil(t, 2*servingTimeout, "the request is done", isDone(t, f, id))
	ir.waitUntil(t, servingTimeout, "each server has 64mb", has64mb)
	ir.checkAllInterrupted(t)
	if n := countRestarted(before, invocations(t, f, 3)); n > 0 {
		t.Errorf("%d processes were restarted", n)
	}

	// Change maxmemory persistently and hz temporarily.
	cli(t, f, replica, redisPort, "CONFIG SET maxmemory 96mb", "CONFIG REWRITE", "CONFIG SET hz 77")
	var began, rewritten atomic.Bool
	ir.watch(func(node int, l effect.Label, at effect.Point) {
		if node != replica || l != apply.LabelRewrite {
			return
		}
		if at == effect.Before {
			began.Store(true)
		} else {
			rewritten.Store(began.Load())
		}
	})
	errtest.Must(t, os.Chmod(confFile(f, replica), 0o640)) // triggers an immediate rewrite
	waittest.For(t, 2*servingTimeout, "the agent has run CONFIG REWRITE", rewritten.Load)
	if live, file := setting(t, f, replica, "hz"); live != "77" || file == "77" {
		t.Errorf("hz is %s, and %q in redis.conf; want 77 in memory only", live, file)
	}
	kill(t, f, replica, fleet.KindRedis)
	waittest.For(t, servingTimeout, "it runs again with what was written down alone", func() bool {
		maxmemory, _ := setting(t, f, replica, "maxmemory")
		hz, _ := setting(t, f, replica, "hz")
		servesStale, _ := setting(t, f, replica, "replica-serve-stale-data") // the agent's "no" lasts until it has synced
		return maxmemory == fmt.Sprint(96<<20) && hz == "10" && servesStale == "yes"
	})
	cli(t, f, replica, redisPort, "CONFIG SET hz 33", "CONFIG REWRITE", "CONFIG SET replica-serve-stale-data no")
	id = changeSettings(t, f, spec("48mb"))
	ir.waitUntil(t, servingTimeout, "the request is done", isDone(t, f, id))
	ir.waitUntil(t, servingTimeout, "each server has 48mb", everywhere("maxmemory", fmt.Sprint(48<<20), "48mb"))
	if live, file := setting(t, f, replica, "hz"); live != "10" || file == "33" {
		t.Errorf("hz is %s, and %q in its file: what was changed manually is to be taken back", live, file)
	}
	if live, _ := setting(t, f, replica, "replica-serve-stale-data"); live != "yes" {
		t.Errorf("replica-serve-stale-data is %s", live)
	}

	// A directive removed from the spec returns to its default, also after a restart.
	cli(t, f, replica, redisPort, "CONFIG SET maxmemory 0")
	id = changeSettings(t, f, f.Spec(3, nil))
	ir.waitUntil(t, servingTimeout, "the request is done", isDone(t, f, id))
	ir.waitUntil(t, servingTimeout, "no server has a limit", func() bool {
		return !slices.ContainsFunc([]int{1, 2, 3}, func(i int) bool {
			limit, written := setting(t, f, i, "maxmemory")
			policy, _ := setting(t, f, i, "maxmemory-policy")
			backlog, _ := setting(t, f, i, "repl-backlog-size")
			return limit != "0" || written != "" && written != "0" || policy != "noeviction" || backlog != fmt.Sprint(64<<20)
		})
	})
}

// TestSwitchoverKeepsConfigSetTemporary checks that a switchover does not persist a manual CONFIG SET on the master.
func TestSwitchoverKeepsConfigSetTemporary(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	old := f.master(t)
	cli(t, f, old, redisPort, "CONFIG SET hz 77")
	op := newOperation(fleet.OperationFailover)
	op.Node, op.Within, op.Force = node(old), fleet.Duration(servingTimeout), []string{assess.CheckDrift}
	submit(t, f, op)
	waittest.For(t, failoverTimeout, "the old master's new role is in its file, and hz is not", func() bool {
		_, follows := setting(t, f, old, "replicaof")
		live, hz := setting(t, f, old, "hz")
		return follows != "" && live == "77" && hz != "77"
	})
}
