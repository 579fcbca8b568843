//go:build long

package modules

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const synchronous, counter = `durability = "synchronous"` + "\n", `modules = ["counter"]`

func newSynchronousRig(t *testing.T, modules string) *rig {
	r := newRig(t, 3, 3)
	r.WaitState("the daemons report", func(s fleet.State) bool { return len(s.Reports) == 3 && s.Proxies["p1"].Alive })
	r.apply(group("main", 6379, synchronous+modules))
	return r
}

// TestSynchronousMasterHasNewModuleLong uses a module that no replica has yet, so that they all exit.
func TestSynchronousMasterHasNewModuleLong(t *testing.T) {
	t.Parallel()
	r := newSynchronousRig(t, "")
	r.Run("apply", r.WriteSpec("%s", group("main", 6379, synchronous+counter)), "--yes", "--soak", "1h",
		"--skip-gate", "fsync,latency,errors")
	canary := r.awaitRollout("the canary soaks", soaks).Canary.Node
	c := r.connect(r.State().Reports[canary].Report.Address+":6379", "", r.Password())
	written := make(chan error, 1)
	go func() {
		written <- waittest.Poll(t.Context(), limit, func() error { return c.Do(t.Context(), "COUNTER.ADD", "n", 1).Err() })
	}()
	t.Log(r.Try("failover", "main", "--to", canary, "--yes")) // the group can be unhealthy when it ends
	errtest.Must(t, <-written)
	r.awaitCounterEverywhere()
}

// TestSynchronousRevertOfRemovalLong uses a module that only the master still has.
func TestSynchronousRevertOfRemovalLong(t *testing.T) {
	t.Parallel()
	r := newSynchronousRig(t, counter)
	master, written := r.connect(r.Shards("main")[0].Master.String(), "", r.Password()), make(chan error, 1)
	r.switching.Store(new(func() { written <- master.Do(t.Context(), "COUNTER.ADD", "n", 1).Err() }))
	r.Run("apply", r.WriteSpec("%s", group("main", 6379, synchronous)), "--yes", "--soak", "1s",
		"--skip-gate", "fsync,latency,errors")
	waittest.For(t, 3*limit, "a replica exits", func() bool {
		return len(written) > 0 && r.Try("events").Contains("could not run a write")
	})
	r.Run("spec", "revert", "--yes", "--wait", "--timeout", "3m", "--soak", "1s", "--skip-gate", "fsync,latency,errors")
	r.awaitCounterEverywhere()
}

func (r *rig) awaitCounterEverywhere() {
	r.t.Helper()
	for i := 1; i <= 3; i++ {
		c := r.connect(r.Host(i)+":6379", "", r.Password())
		waittest.For(r.t, 2*limit, "each server has the counter", func() bool { return c.Exists(r.t.Context(), "n").Val() == 1 })
	}
	r.WaitServing(limit)
	r.do(r.proxy("main", 7379), "COUNTER.ADD", "n", 1)
}
