//go:build long

package synchronous

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// spinScript keeps a server busy for ARGV[1] seconds.
const spinScript = `local began = redis.call("TIME")[1]
while redis.call("TIME")[1] - began < tonumber(ARGV[1]) do for i = 1, 100000 do end end
return 1`

// freeze stops the instances of some kinds on the nodes for a time. The other nodes see the same of a process that forks
// slowly, waits for its disk, or gets no CPU.
func (r *rig) freeze(d time.Duration, kinds []fleet.Kind, nodes ...int) {
	for _, i := range nodes {
		names, err := r.Units(i).List()
		errtest.Must(r.t, err)
		for _, name := range names {
			for _, kind := range kinds {
				if !strings.HasPrefix(string(name), string(kind)) {
					continue
				}
				unit, err := r.Units(i).Status(r.t.Context(), name)
				if err != nil || unit.PID == 0 {
					r.t.Fatalf("%s on %s is %+v (%v)", name, node(i), unit, err)
				}
				errtest.Must(r.t, syscall.Kill(unit.PID, syscall.SIGSTOP))
				defer syscall.Kill(unit.PID, syscall.SIGCONT)
			}
		}
	}
	time.Sleep(d)
}

// TestIsolationHasNoFalseAlarmLong checks that disturbances other than an isolation cause neither a pause nor a failover.
func TestIsolationHasNoFalseAlarmLong(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"redis-6.2.6", "redis-7.2.11", "redis-8.8.0", "valkey-9.1.0"} {
		for _, level := range []fleet.Durability{fleet.Fast, fleet.Synchronous} {
			if engine == "redis-6.2.6" && level == fleet.Synchronous { // that level needs Redis 7
				continue
			}
			t.Run(engine+"/"+string(level), func(t *testing.T) {
				t.Parallel()
				r := newIsolationRig(t, level, engine)
				name, version, _ := strings.Cut(engine, "-")
				r.spec["engine"] = fmt.Sprintf("{ name = %q, version = %q }", name, version)
				r.create()
				testFalseAlarms(r, level)
			})
		}
	}
}

func testFalseAlarms(r *rig, level fleet.Durability) {
	servers, sentinels := []fleet.Kind{fleet.KindRedis}, []fleet.Kind{fleet.KindSentinel}
	master, replicas := r.roles()
	restart := func(kind fleet.Kind) {
		for _, i := range replicas {
			errtest.Must(r.t, r.Agents[i].Stop())
			r.kill(i, kind)
		}
		time.Sleep(4 * time.Second)
		r.powerOn(replicas...)
		r.WaitServing(waitLimit)
	}
	r.staysWritable(master, "a script of 20 s", func() {
		errtest.Must(r.t, r.direct(master, fleet.DefaultPort).Eval(r.t.Context(), spinScript, nil, 20).Err())
	})
	r.staysWritable(master, "a blocked master", func() { r.freeze(3*time.Second, servers, master) })
	r.staysWritable(master, "blocked replicas", func() { r.freeze(4*time.Second, servers, replicas...) })
	r.staysWritable(master, "restarting replicas", func() { restart(fleet.KindRedis) })
	r.staysWritable(master, "restarting sentinels", func() { restart(fleet.KindSentinel) })
	r.staysWritable(master, "blocked sentinels", func() { r.freeze(1500*time.Millisecond, sentinels, replicas...) })
	r.staysWritable(master, "a Consul outage", func() {
		r.consul.Drop(true)
		defer r.consul.Drop(false)
		time.Sleep(5 * time.Second)
	})
	if now, _ := r.roles(); now != master {
		r.t.Fatalf("the master has moved from %s to %s", node(master), node(now))
	}

	r.switchover()
	master, replicas = r.roles()
	if level == fleet.Fast {
		r.set("sentinel", `{ down_after = "5s", failover_timeout = "30s" }`)
	}
	r.PowerOff(master)
	r.waitMaster(replicas...)
	time.Sleep(5 * time.Second)
	if r.pauses() > 0 {
		r.t.Error("a master was paused during a change of master")
	}
}

// TestExemptMasterKeepsWritingLong stops all other nodes of groups whose master must not pause.
func TestExemptMasterKeepsWritingLong(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ key, value string }{
		"a group of two": {"nodes", `["n1", "n2"]`},
		"on_isolation":   {"on_isolation", `"continue"`},
		"eviction":       {"config", `{ maxmemory = "64mb", maxmemory-policy = "allkeys-lru" }`},
		"no persistence": {"config", `{ appendonly = "no", save = "" }`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newIsolationRig(t, fleet.Fast)
			r.spec[c.key] = c.value
			r.create()
			master, replicas := r.roles()
			r.staysWritable(master, name, func() {
				r.PowerOff(replicas...)
				time.Sleep(2 * time.Second)
			})
		})
	}
}

// TestTLSChangeCausesNoPauseLong passes through every TLS stage, in both directions.
func TestTLSChangeCausesNoPauseLong(t *testing.T) {
	t.Parallel()
	r := newIsolationRig(t, fleet.Fast)
	r.create()
	for _, mode := range []string{`"both"`, `"on"`, `"off"`} {
		if r.set("tls", mode); r.pauses() > 0 {
			t.Fatalf("the master was paused on the way to tls = %s", mode)
		}
	}
}
