//go:build long

package restart

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	orders = "{b}orders"
	// restricted denies the default user what the agents and the gate need.
	restricted = `default_user = { commands = ["+@all", "-scan", "-xinfo", "-client"] }` + "\n"
)

func (r *rig) rollOut(command, arg string) fleettest.Result {
	return r.Try(command, arg, "--yes", "--wait", "--soak", "1s", "--skip-gate", "fsync,errors,latency,disk,memory", "--timeout", "5m")
}

// awaitWarning waits until verify passes and warns of a command.
func (r *rig) awaitWarning(command string) {
	r.t.Helper()
	waittest.NoError(r.t, limit, func() error {
		result := r.Try("verify")
		return fleettest.Expect(result.Code == 0 && result.Contains(command), "verify: %s", result)
	})
}

// run sends commands that are separated by semicolons to the master.
func (r *rig) run(commands string) {
	r.t.Helper()
	for line := range strings.SplitSeq(commands, ";") {
		var command []any
		for word := range strings.FieldsSeq(line) {
			command = append(command, word)
		}
		r.do(r.master, command...)
	}
}

// TestRestartKeepsPersistedFieldsLong makes the replicas lose a field to a late HPERSIST.
//
//suite:ci
func TestRestartKeepsPersistedFieldsLong(t *testing.T) {
	for name, c := range map[string]struct{ spec, engine, persist string }{
		"hpersist": {sentinel, "redis-7.4.7", `'HPERSIST', KEYS[1]`},
		"cluster":  {cluster, "redis-8.8.0", `'HGETEX', KEYS[1], 'PERSIST'`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, c.spec, c.engine)
			r.run(fmt.Sprintf("HSET %s a paid b paid; HEXPIRE %[1]s 1000 FIELDS 1 b", orders))
			if result := r.Try("verify"); result.Contains("HPERSIST") {
				t.Errorf("verify warns too early: %s", result)
			}
			for _, replica := range r.replicas {
				r.do(replica, "CLIENT", "PAUSE", limit.Milliseconds(), "WRITE")
			}
			r.do(r.master, "EVAL", "redis.call('HPEXPIRE', KEYS[1], 100, 'FIELDS', 1, 'a'); "+
				"return redis.call("+c.persist+", 'FIELDS', 1, 'a')", 1, orders)
			time.Sleep(200 * time.Millisecond) // until the expiry has passed
			for _, replica := range r.replicas {
				r.do(replica, "CLIENT", "UNPAUSE")
			}
			r.awaitWarning("HPERSIST")
			if result := r.rollOut("restart", "main"); result.Code == 0 || !result.Contains("differs from its master in 1 of its hash keys") {
				t.Fatalf("restart: %s", result)
			}
			r.Run("compare", "main", "--repair", "--yes")
			r.Run("operations", "resume")
			r.WaitState("the rollout ends", func(s fleet.State) bool { return !s.InRollout("main") })
			r.awaitWarning("HPERSIST") // no running server has run it
			if value := r.do(r.Shards("main")[0].Master, "HGET", orders, "a"); value != "paid" {
				t.Errorf("the field is %q", value)
			}
		})
	}
}

// TestUpgradePassesWithAHashThatAlwaysChangesLong needs the gate's write pause to compare that hash.
func TestUpgradePassesWithAHashThatAlwaysChangesLong(t *testing.T) {
	r := newRig(t, synchronous+restricted, "redis-7.4.7", "redis-8.8.0")
	r.run(fmt.Sprintf("HSET %s a paid; HEXPIRE %[1]s 1000 FIELDS 1 a; HPERSIST %[1]s FIELDS 1 a", orders))
	r.awaitWarning("HPERSIST")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	client := goredis.NewClient(&goredis.Options{Addr: r.master.String(), Password: r.Password(), Protocol: 2, MaxRetries: -1})
	defer client.Close()
	r.do(r.master, "EVAL", "for i = 1, 3000 do redis.call('HSET', KEYS[1], i, i) end return 1", 1, orders) // slow to read
	for range 8 {
		go func() {
			for err := error(nil); ctx.Err() == nil && !goredis.HasErrorPrefix(err, "READONLY"); { // until the switchover
				err = client.HIncrBy(ctx, orders, "count", 1).Err()
			}
		}()
	}
	spec := r.WriteSpec("[[group]]\nname = \"main\"\nengine = { version = \"8.8.0\" }\nnodes = [\"n1\", \"n2\", \"n3\"]\n%s",
		synchronous+restricted)
	if result := r.rollOut("apply", spec); result.Code != 0 || !result.Contains("HPERSIST") {
		t.Errorf("apply: %s", result)
	}
}

// TestOnlyIdempotentEntriesCauseAWarningLong hides a stream among other keys, in another database.
func TestOnlyIdempotentEntriesCauseAWarningLong(t *testing.T) {
	r := newRig(t, sentinel+restricted, "redis-8.8.0")
	r.run("XADD plain * f 1; VADD vectors VALUES 2 1 0 a")
	r.awaitWarning("VADD")
	if result := r.Try("verify"); result.Contains("IDMP") {
		t.Errorf("verify warns of a plain XADD: %s", result)
	}
	r.do(r.master, "EVAL", `redis.call('SELECT', 3)
		for i = 1, 600 do redis.call('SET', i, i) end
		return redis.call('XADD', 'jobs', 'IDMPAUTO', 'producer', '*', 'f', 1)`, 0)
	r.awaitWarning("IDMP")
	r.run("VADD vectors VALUES 2 0 1 a") // not replicated; a restart from a snapshot does not repair that
	if result := r.rollOut("restart", "main"); result.Code == 0 || !result.Contains("differs from its master in 1 of its stream and vectorset keys") {
		t.Errorf("restart: %s", result)
	}
}
