//go:build long

package fleettest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// waitOperation polls an operation until ok returns true.
func waitOperation(t *testing.T, f *Fleet, id string, limit time.Duration, ok func(fleet.Operation) bool) (op fleet.Operation) {
	t.Helper()
	waittest.NoError(t, limit, func() error {
		e, _, err := f.Client.Get(t.Context(), f.Keys.Operation(id))
		if err == nil {
			op, err = records.Decode[fleet.Operation](e.Key, e.Value)
		}
		if err != nil || ok(op) {
			return err
		}
		return fmt.Errorf("the operation is at %s: %s%s", op.Phase, op.Waits, op.Outcome)
	})
	return op
}

// gatesScenario is a group whose master is on n1, and whose canary is on n2, while an application writes.
type gatesScenario struct {
	*Fleet
	t      *testing.T
	before map[string]string
	done   func() string
}

// newGatesScenario starts the group with hook installed in the canary's agent.
func newGatesScenario(t *testing.T, hook effect.Hook) gatesScenario {
	t.Helper()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, withConfig(nil)), InitialMaster: map[string]string{"main": "n1"}})
	f.StartCoordinator(1, nil)
	f.StartAgent(1, nil)
	f.StartAgent(2, func(o *agent.Options) { o.Hook = hook })
	f.StartAgent(3, nil)
	f.WaitServing(servingTimeout)
	return gatesScenario{Fleet: f, t: t, before: invocations(t, f, 3), done: application(t, f)}
}

// startRollout starts a rollout whose soak outlasts the test.
func (s gatesScenario) startRollout(deadline time.Duration) string {
	return applySpec(s.t, s.Fleet, s.Spec(3, withConfig(fleet.Directives{"databases": {"32"}})), newRollout(time.Hour, deadline))
}

func (s gatesScenario) waitSoaking(id string) {
	s.t.Helper()
	if op := waitOperation(s.t, s.Fleet, id, rolloutTimeout, func(op fleet.Operation) bool { return op.Phase == fleet.OperationSoak || op.Halted }); op.Halted {
		s.t.Fatal(op.Waits)
	}
}

// waitHalted checks that the rollout halts for the given reason, with one server restarted and the
// master writable.
func (s gatesScenario) waitHalted(id, why string) {
	s.t.Helper()
	op := waitOperation(s.t, s.Fleet, id, rolloutTimeout, func(op fleet.Operation) bool { return op.Halted })
	if s.t.Log(op.Waits); !strings.Contains(op.Waits, why) {
		s.t.Errorf("it does not mention %q", why)
	}
	if err := s.Redis(1).Set(s.t.Context(), "after the halt", "it serves"); err != nil {
		s.t.Error(err)
	}
	s.checkStarts(2)
}

// checkStarts checks the canary's total start count, and that no other process was restarted.
func (s gatesScenario) checkStarts(times int) {
	s.t.Helper()
	if n, starts := countRestarted(s.before, invocations(s.t, s.Fleet, 3)), serverStarts(s.t, s.Fleet, 2); n != min(1, times-1) || starts != times {
		s.t.Errorf("%d processes were touched, and the canary was started %d times, want %d", n, starts, times)
	}
}

// rollBack rolls back to the original spec and checks that measurements stop.
func (s gatesScenario) rollBack(kind string) {
	s.t.Helper()
	if op := waitOperation(s.t, s.Fleet, rollOut(s.t, s.Fleet, nil), rolloutTimeout, func(op fleet.Operation) bool { return op.Phase == fleet.OperationDone || op.Halted }); op.Halted {
		s.t.Fatal(op.Waits)
	}
	s.WaitServing(servingTimeout)
	s.t.Log("change kind="+kind, s.done())
	if databases, _ := setting(s.t, s.Fleet, 2, "databases"); databases != "16" {
		s.t.Errorf("the canary has %s databases", databases)
	}
	s.checkStarts(3)
	waittest.For(s.t, servingTimeout, "no report has vitals", func() bool {
		state, err := s.World(s.t.Context())
		for _, r := range state.Reports {
			for _, i := range r.Report.Instances {
				if i.Redis != nil && i.Redis.Measurements != nil {
					return false
				}
			}
		}
		return err == nil
	})
}

// TestChangeCanarySlowDiskLong adds 1.5 s to each fsync probe from the canary's restart on,
// including during the rollback. A hook injects the delay, because slowing a device needs root.
func TestChangeCanarySlowDiskLong(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	s := newGatesScenario(t, func(ctx context.Context, l effect.Label, at effect.Point) error {
		if l == apply.LabelRestart {
			slow.Store(true)
		}
		if l == metrics.LabelFsync && at == effect.Before && slow.Load() {
			select {
			case <-time.After(1500 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		return nil
	})
	s.waitHalted(s.startRollout(20*time.Second), "the fsync gate is closed: the server on n2")
	s.rollBack("canary-slow-disk")
}

// TestChangeCanaryUnreachableLong checks that nothing restarts while the master writes a snapshot. It
// then stops the canary's agent and freezes its instances during the soak.
func TestChangeCanaryUnreachableLong(t *testing.T) {
	t.Parallel()
	s := newGatesScenario(t, nil)
	cli(t, s.Fleet, 1, redisPort, "MSET a 1 b 2", "CONFIG SET rdb-key-save-delay 60000000", "BGSAVE", "CONFIG SET rdb-key-save-delay 0")
	id := s.startRollout(rolloutTimeout)
	waitOperation(t, s.Fleet, id, rolloutTimeout/3, func(op fleet.Operation) bool {
		return containsAll(op.Waits, "the save gate is closed: the server on n1")
	})
	s.checkStarts(1)
	s.done()
	cli(t, s.Fleet, 1, redisPort, "FLUSHALL")
	s.done = application(t, s.Fleet)
	s.waitSoaking(id)

	send := func(sig syscall.Signal) {
		signal(t, s.Fleet, 2, fleet.KindRedis, sig)
		signal(t, s.Fleet, 2, fleet.KindSentinel, sig)
	}
	stopAgent(t, s.Fleet, 2)
	send(syscall.SIGSTOP)
	s.waitHalted(id, "there is no report for the server on n2")
	send(syscall.SIGCONT)
	s.StartAgent(2, nil)
	s.rollBack("canary-cut-off")
}

// TestChangeCanaryDegradedLong checks that the canary's latency halts the soak, and that its errors do
// if the latency gate is skipped.
func TestChangeCanaryDegradedLong(t *testing.T) {
	t.Parallel()
	s := newGatesScenario(t, nil)
	id := s.startRollout(rolloutTimeout)
	s.waitSoaking(id)
	c := goredis.NewClient(&goredis.Options{Addr: fleet.Addr{Host: s.Host(2), Port: redisPort}.String(), Password: s.Password(), DisableIdentity: true})
	defer func() { _ = c.Close() }()
	meanwhile := func(pause time.Duration, why string, command ...any) {
		ctx, stop := context.WithCancel(t.Context())
		var work sync.WaitGroup
		defer func() { stop(); work.Wait() }()
		work.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				_ = c.Do(ctx, command...).Err() // the gate observes the result
			}
		})
		s.waitHalted(id, why)
	}
	meanwhile(0, "the latency gate is closed: the server on n2", "CLIENT", "PAUSE", 200)
	op, err := rollout.Resume(waitOperation(t, s.Fleet, id, rolloutTimeout, func(fleet.Operation) bool { return true }), []fleet.Gate{fleet.GateLatency})
	errtest.Must(t, err)
	putRecord(t, s.Fleet, s.Keys.Operation(id), op)
	meanwhile(10*time.Millisecond, "the errors gate is closed: the server on n2", "NOSUCHCOMMAND")
	t.Log("change kind=canary-worse", s.done())
}
