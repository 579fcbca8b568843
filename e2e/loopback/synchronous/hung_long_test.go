//go:build long

package synchronous

import (
	"context"
	"net/http"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	reportedHung = " is hung: "
	killed       = "killed the replaced master"
	// pastDownAfter is long enough for a false alarm with the default down_after.
	pastDownAfter = 8 * time.Second
)

// spin runs a script that works for d. It writes first, because the sentinels would otherwise kill it.
func spin(ctx context.Context, c *goredis.Client, d time.Duration) error {
	const script = `redis.call('SET', 'spin', 1) local last = redis.call('TIME')[1] + ARGV[1]
		while redis.call('TIME')[1] + 0 <= last do end return 1`
	return c.Eval(ctx, script, nil, d.Seconds()).Err()
}

// spares checks that a step changes no role, and that no agent reports a hang or kills a server.
func (r *rig) spares(name string, step func(master int)) {
	r.t.Helper()
	master, _ := r.roles()
	pid, logged := r.pid(master), len(r.Log.String())
	r.fault(name, func() { step(master) })
	log := r.Log.String()[logged:]
	if now, _ := r.roles(); now != master || r.pid(master) != pid {
		r.t.Errorf("%s: the master on %s was replaced or restarted", name, node(master))
	}
	if strings.Contains(log, reportedHung) || strings.Contains(log, killed) {
		r.t.Errorf("%s: an agent took the master for hung, or killed it", name)
	}
}

// replacesHung checks that the master's agent reports the hang, and kills the master after a replica has taken over.
func (r *rig) replacesHung(name, cause string, hang func(master int)) {
	r.t.Helper()
	master, replicas := r.roles()
	pid, logged := r.pid(master), len(r.Log.String())
	r.fault(name, func() {
		r.load.waitProgress()
		hang(master)
		r.waitMaster(replicas...)
		waittest.For(r.t, waitLimit, "the old master is killed", func() bool { return syscall.Kill(pid, 0) != nil })
		r.waitInSync(append(replicas, master)...)
	})
	if _, after, _ := strings.Cut(r.Log.String()[logged:], reportedHung+cause); !strings.Contains(after, killed) {
		r.t.Errorf("%s: the log lacks %q, followed by %q", name, reportedHung+cause, killed)
	}
}

// TestHungMasterIsReplacedLong stops the master, which a script of more than down_after must not have replaced.
//
//suite:ci
func TestHungMasterIsReplacedLong(t *testing.T) {
	t.Parallel()
	r := newDefaultRig(t)
	r.spares("script", func(master int) {
		errtest.Must(t, spin(t.Context(), r.direct(master, fleet.DefaultPort), pastDownAfter))
	})
	r.replacesHung("sigstop", "its process was stopped", func(master int) {
		errtest.Must(t, syscall.Kill(r.pid(master), syscall.SIGSTOP))
	})
}

// TestSleepingMasterIsReplacedLong also restarts the master's agent, which then never gets a reply.
func TestSleepingMasterIsReplacedLong(t *testing.T) {
	t.Parallel()
	r := newDefaultRig(t)
	r.replacesHung("sleep", "its main thread is asleep", func(master int) {
		errtest.Must(t, r.Agents[master].Stop())
		go r.direct(master, fleet.DefaultPort).Do(t.Context(), "DEBUG", "SLEEP", 600)
		r.waitStalled()
		r.powerOn(master)
	})
}

// TestWorkingMasterIsNotHungLong shows that the detection of hangs costs nothing in the events that resemble one.
func TestWorkingMasterIsNotHungLong(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"redis-7.2.11", "redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			sparesWorkingMaster(t, newDefaultRig(t, engine))
		})
	}
}

func sparesWorkingMaster(t *testing.T, r *rig) {
	ctx := t.Context()
	run := func(command ...string) { errtest.Must(t, exec.Command(command[0], command[1:]...).Run()) }
	r.planned("switchover", r.switchover)
	r.spares("script-after-failover", func(master int) {
		errtest.Must(t, spin(ctx, r.direct(master, fleet.DefaultPort), 20*time.Second))
	})
	r.spares("stalled-disk", func(master int) {
		defer redistest.SlowDisk(t, r.pid(master), pastDownAfter)()
		errtest.Must(t, r.direct(master, fleet.DefaultPort).Set(ctx, "stalled", 1, 0).Err())
	})
	r.spares("slow-fork", func(master int) {
		defer redistest.SlowFork(t, r.pid(master), pastDownAfter)()
		errtest.Must(t, r.direct(master, fleet.DefaultPort).BgSave(ctx).Err())
	})
	r.spares("busy-host", func(master int) {
		pid := strconv.Itoa(r.pid(master))
		run("chrt", "--idle", "--pid", "0", pid)
		defer run("chrt", "--other", "--pid", "0", pid)
		busy, cancel := context.WithTimeout(ctx, pastDownAfter)
		defer cancel()
		for range runtime.NumCPU() * 2 {
			hog := exec.CommandContext(busy, "sh", "-c", "while :; do :; done")
			errtest.Must(t, hog.Start())
			defer hog.Wait()
		}
	})
	for kind, port := range map[fleet.Kind]int{fleet.KindRedis: fleet.DefaultPort, fleet.KindSentinel: fleet.DefaultSentinelPort} {
		r.spares("restart-"+string(kind), func(master int) {
			for i := 1; i <= 3; i++ {
				if i != master || kind == fleet.KindSentinel {
					errtest.Must(t, r.Units(i).Kill(ctx, fleet.NewInstanceID(kind, "main", port)))
				}
			}
			time.Sleep(pastDownAfter)
		})
	}
	r.spares("consul-outage", func(master int) {
		server := r.direct(master, fleet.DefaultPort) // this reads the password from Consul
		r.consul.SetError(http.StatusInternalServerError)
		defer r.consul.SetError(0)
		errtest.Must(t, spin(ctx, server, pastDownAfter))
	})
}
