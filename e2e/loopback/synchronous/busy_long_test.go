//go:build long

package synchronous

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// newDefaultRig creates the group with the default lost_after, and an engine of .ci/engines if one is named.
func newDefaultRig(t *testing.T, engine ...string) *rig {
	r := newRig(t, 3, engine...)
	if name, version, named := strings.Cut(strings.Join(engine, ""), "-"); named {
		r.spec["engine"] = fmt.Sprintf("{ name = %q, version = %q }", name, version)
	}
	r.spec["sentinel"] = `{ failover_timeout = "1h" }` // a passive sentinel's attempt must block nothing
	r.spec["config"] = `{ enable-debug-command = "yes", tcp-backlog = 16 }`
	r.create()
	return r
}

func (r *rig) pid(i int) int {
	unit, err := r.Units(i).Status(r.t.Context(), fleet.NewInstanceID(fleet.KindRedis, "main", fleet.DefaultPort))
	if err != nil || unit.PID == 0 {
		r.t.Fatalf("the server on %s is %+v (%v)", node(i), unit, err)
	}
	return unit.PID
}

func TestBusyMasterKeepsItsRoleLong(t *testing.T) {
	t.Parallel()
	r := newDefaultRig(t)
	master, _ := r.roles()
	r.keepsRoles(func() {
		r.planned("slow-command", func() {
			for range 2 {
				errtest.Must(t, r.direct(master, fleet.DefaultPort).Do(t.Context(), "DEBUG", "SLEEP", 3).Err())
			}
		})
		r.fault("full-accept-queue", func() {
			server := r.direct(master, fleet.DefaultPort)
			errtest.Must(t, server.ConfigSet(t.Context(), "lua-time-limit", "60000").Err()) // or it would accept connections
			defer server.ConfigSet(t.Context(), "lua-time-limit", "5000")
			script := make(chan error, 1)
			go func() { script <- spin(t.Context(), server, 15*time.Second) }() // longer than down_after
			time.Sleep(time.Second)
			for range 100 {
				conn, err := net.DialTimeout("tcp", fleet.Addr{Host: r.Host(master), Port: fleet.DefaultPort}.String(), time.Second)
				if err != nil {
					break
				}
				t.Cleanup(func() { _ = conn.Close() })
			}
			waittest.For(t, waitLimit, "status shows a busy master", func() bool { return r.Try("status", "main").Contains("is busy") })
			errtest.Must(t, <-script)
		})
	})
	r.planned("switchover", r.switchover)
	master, replicas := r.roles()
	r.fault("endless-script", func() {
		go r.client().Eval(t.Context(), `redis.call("SET", "partial", 1) while true do end`, nil)
		r.waitMaster(replicas...)
		r.waitInSync(append(replicas, master)...)
	})
}

func TestSlowReplicaIsLeftOutLong(t *testing.T) {
	t.Parallel()
	r := newDefaultRig(t)
	master, replicas := r.roles()
	slow, other := replicas[0], replicas[1]
	pid := r.pid(slow)
	leftOut := func() {
		r.WaitFor(waitLimit, "the slow replica is left out", func(a fleet.Assessment) bool {
			return slices.Equal(a.InSync.Slow, []string{node(slow)}) && len(a.InSync.Members) == 2
		})
	}
	r.planned("slow-replica", func() {
		stalls := writetest.Start(t, "stall", 50*time.Millisecond, func(context.Context, *writetest.Write) error {
			err := syscall.Kill(pid, syscall.SIGSTOP)
			time.Sleep(600 * time.Millisecond)
			return errors.Join(err, syscall.Kill(pid, syscall.SIGCONT))
		})
		leftOut()
		r.Fails("leaves out "+node(slow), "verify")
		r.Run("drain", node(other), "--yes", "--wait", "--timeout", "1m")
		r.PowerOff(other)
		r.waitInSync(master, slow)
		r.load.waitProgress()
		r.powerOn(other)
		r.Run("undrain", node(other))
		leftOut()
		stalls.Stop()
		r.Run("restart", "main", "--yes", "--wait", "--soak", "1s", "--skip-gate", hostGates)
	})
}
