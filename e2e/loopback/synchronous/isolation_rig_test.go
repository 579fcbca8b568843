//go:build integration || long

package synchronous

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// newIsolationRig prepares a group at a level, without lost_after. Its sentinels leave a busy master alone.
func newIsolationRig(t *testing.T, level fleet.Durability, engines ...string) *rig {
	r := newRig(t, 3, engines...)
	r.spec["durability"] = fmt.Sprintf("%q", level)
	r.spec["sentinel"] = `{ down_after = "30s", failover_timeout = "5s" }`
	return r
}

// writeDirectly sends one write to the server on node n<i>. A synchronous master without replicas refuses SET, so it gets
// a message instead, which only a pause delays.
func (r *rig) writeDirectly(i int, timeout time.Duration) error {
	addr := fleet.Addr{Host: r.Host(i), Port: fleet.DefaultPort}
	c := goredis.NewClient(&goredis.Options{
		Addr: addr.String(), Password: r.password, Protocol: 2, ReadTimeout: timeout, MaxRetries: -1,
	})
	defer func() { _ = c.Close() }()
	if strings.Contains(r.spec["durability"], string(fleet.Synchronous)) {
		return c.Publish(r.t.Context(), "direct", "x").Err()
	}
	return c.Set(r.t.Context(), "direct", "x", 0).Err()
}

func (r *rig) pauses() int { return strings.Count(r.Log.String(), "pausing writes") }

// waitPaused waits until the status shows that the master on n<i> is paused, and returns the command that it advises.
func (r *rig) waitPaused(i int) []string {
	r.t.Helper()
	advice := regexp.MustCompile(`on ` + node(i) + `: redfleet (fence \S+ --force no-majority)`)
	a := r.WaitFor(waitLimit, "the master is paused", func(a fleet.Assessment) bool { return advice.MatchString(a.Reason) })
	r.t.Log(a.Reason)
	waittest.For(r.t, waitLimit, "the log names the command", func() bool { return advice.MatchString(r.Log.String()) })
	// On a busy host, the agent can be late to renew the pause.
	waittest.For(r.t, waitLimit, "a write waits", func() bool { return r.writeDirectly(i, 1500*time.Millisecond) != nil })
	c := r.AgentConfig(i)
	config := r.WriteFile("agent.toml", fmt.Sprintf(
		"fleet = %q\nnode = %q\naddress = %q\nkey_file = %q\ndata_dir = %q\nstate_dir = %q\nsupervisor = %q\n[consul]\naddress = %q\n",
		c.Fleet, c.Node, c.Address, c.KeyFile, c.DataDir, c.StateDir, c.Supervisor, c.Consul.Address))
	return append(strings.Fields(advice.FindStringSubmatch(a.Reason)[1]), "--yes", "--config", config)
}

// staysWritable checks that the master on n<i> is not paused during a step, and for longer than an isolation takes after it.
func (r *rig) staysWritable(i int, name string, step func()) {
	r.t.Helper()
	before := r.pauses()
	step()
	time.Sleep(3 * time.Second)
	if err := r.writeDirectly(i, waitLimit); err != nil || r.pauses() > before {
		r.t.Fatalf("%s: %d pauses, and a write returns %v", name, r.pauses()-before, err)
	}
}

// kill kills an instance on node n<i>.
func (r *rig) kill(i int, kind fleet.Kind) {
	port := fleet.DefaultPort
	if kind == fleet.KindSentinel {
		port = fleet.DefaultSentinelPort
	}
	errtest.Must(r.t, r.Units(i).Kill(r.t.Context(), fleet.NewInstanceID(kind, "main", port)))
}

// testLoneSurvivor checks that a master pauses without the other nodes, until they return or an operator overrides it.
func testLoneSurvivor(r *rig) {
	master, replicas := r.roles()
	r.staysWritable(master, "one node and the other replica are down", func() {
		r.PowerOff(replicas[0])
		errtest.Must(r.t, r.Agents[replicas[1]].Stop())
		r.kill(replicas[1], fleet.KindRedis)
	})
	r.kill(replicas[1], fleet.KindSentinel)
	force := r.waitPaused(master)
	r.staysWritable(master, "the override, and a restart of the agent", func() {
		r.t.Log(r.Try(force...).Must(r.t))
		errtest.Must(r.t, r.writeDirectly(master, waitLimit))
		errtest.Must(r.t, r.Agents[master].Stop())
		r.powerOn(master)
	})
	r.powerOn(replicas...)
	r.WaitServing(waitLimit)
	r.Fails("nothing was changed", force...)

	r.PowerOff(replicas...)
	r.waitPaused(master) // the override has ended
	r.powerOn(replicas[0])
	errtest.Must(r.t, r.writeDirectly(master, waitLimit))
}
