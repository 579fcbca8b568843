//go:build long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestEvidenceInterruptedLong kills the agent before and after each effect.
func TestEvidenceInterruptedLong(t *testing.T) {
	t.Parallel()
	var all []effectPoint
	for _, l := range crashLabels() {
		all = append(all, effectPoint{l, effect.Before}, effectPoint{l, effect.After})
	}
	interruptFailovers(t, all...)
}

// TestEvidenceLong checks the remaining preconditions of a failover request.
func TestEvidenceLong(t *testing.T) {
	t.Parallel()
	t.Run("cannot reach Consul", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		s.consul.SetError(500)
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("(no-claim)")
		s.consul.SetError(0)
		s.checkNoRequest()
		s.waitHealthy()
	})
	t.Run("a minority of the sentinels", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		for _, i := range others(s.old) {
			signal(t, s.Fleet, i, fleet.KindSentinel, syscall.SIGSTOP)
		}
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("(no-majority)")
		s.checkNoRequest()
		s.checkHistory()
	})
	t.Run("it stands still before it asks", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		s.stall.Store(int64(evidence.RequestDeadline(fleet.Monitor{DownAfter: evidenceDownAfter}) + 500*time.Millisecond))
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("(too-late)")
		s.checkNoRequest()
		s.waitHealthy()
	})
	t.Run("no replica in sync", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		for _, i := range others(s.old) {
			signal(t, s.Fleet, i, fleet.KindRedis, syscall.SIGSTOP)
		}
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("(no-synced-replica)")
		s.checkNoRequest()
		s.checkHistory()
	})
}

// TestEvidenceAndRestartsLong restarts the old master through the boot fence around the time of the
// failover request. It must either start as master, with no request made, or return as a replica.
// The same applies if its agent starts it while the fence holds the unit.
func TestEvidenceAndRestartsLong(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{0, 20 * time.Millisecond, 50 * time.Millisecond, 300 * time.Millisecond, time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			s := newCrash(t, nil, withEvidenceTimeouts)
			kill(t, s.Fleet, s.old, fleet.KindRedis)
			time.Sleep(delay) // the timing under test
			asMaster := s.restartOldMaster()
			if asMaster && s.requests.Load() > 0 {
				t.Error("it started as the master although a sentinel was asked for a failover")
			}
			s.waitHealthy()
		})
	}
}

// restartOldMaster starts the old master as its unit would, and reports whether it started as master. If
// the agent started it first, the fence would wait for the port forever, so it is canceled.
func (s *crashScenario) restartOldMaster() (asMaster bool) {
	s.t.Helper()
	ctx, cancel := context.WithCancelCause(s.t.Context())
	defer cancel(nil)
	taken := errors.New("its port is taken")
	start, err := boot.Fence(ctx, boot.Options{
		Config: s.AgentConfig(s.old), Instance: redisID, Wait: failoverTimeout,
		OnHeld: func(h boot.Held) {
			s.Logger("fence").Info(h.Error())
			if h.Rule == "already-running" || h.Rule == "port-in-use" {
				cancel(taken)
			}
		},
	})
	switch {
	case err != nil && errors.Is(context.Cause(ctx), taken):
		return s.startedByAgent()
	case err != nil:
		s.t.Fatal(err)
	}
	startUnit(s.t, s.Fleet, s.old, redisID)
	s.t.Logf("it %v", start)
	return start.Follow == (fleet.Addr{})
}

// startedByAgent waits for the agent to run the old master, and reports whether it is master.
func (s *crashScenario) startedByAgent() (asMaster bool) {
	s.t.Helper()
	units, server := s.Units(s.old), s.Redis(s.old)
	var role redis.Role
	waittest.For(s.t, servingTimeout, "the old master runs, by its agent, and answers", func() bool {
		st, err := units.Status(s.t.Context(), redisID)
		if err != nil || st.State != fleet.UnitActive {
			return false
		}
		role, err = server.Role(s.t.Context())
		return err == nil
	})
	s.t.Logf("its agent has started it: %+v", role)
	return role.Role == fleet.RoleMaster
}

// TestQuickRestartLong checks that with on_crash = "restart" a killed master resumes within
// down-after, with no failover request, and without losing data or reporting a loss.
func TestQuickRestartLong(t *testing.T) {
	t.Parallel()
	const downAfter = 8 * time.Second
	s := newCrash(t, nil, func(g *fleet.GroupSpec) {
		withEvidenceTimeouts(g)
		g.Sentinel.DownAfter, g.OnCrash = fleet.Duration(downAfter), fleet.OnCrashRestart
	})
	for i := 1; i <= 3; i++ { // young sentinels would allow the start anyway
		waittest.For(t, failoverTimeout, fmt.Sprintf("the sentinel on n%d has run for down-after", i), func() bool {
			v, err := s.Sentinel(i).Observe(t.Context(), "main", false)
			return err == nil && v.Uptime > downAfter
		})
	}
	// These advance the replicas' offsets far beyond what the master's AOF shows.
	client := s.client(t, s.old)
	errtest.Must(t, client.Publish(t.Context(), "news", strings.Repeat("x", 100_000)).Err())
	errtest.Must(t, client.Incr(t.Context(), "counter").Err())
	errtest.Must(t, client.Wait(t.Context(), 2, failoverTimeout).Err())
	kill(t, s.Fleet, s.old, fleet.KindRedis)
	s.waitLog("can restart before any sentinel marks it as down (on_crash = restart)")
	s.checkNoRequest()
	if master := s.waitHealthy(); master != s.old {
		t.Errorf("n%d is the master, and n%d was", master, s.old)
	}
	for _, i := range others(s.old) {
		kept := filepath.Join(instanceDir(s.Fleet, i, fleet.KindRedis), "kept")
		waittest.For(t, failoverTimeout, "the replica has compared its old files", func() bool {
			_, err := os.Stat(filepath.Join(kept, "pending"))
			return err != nil
		})
		if sets, _ := filepath.Glob(filepath.Join(kept, "[0-9]*")); len(sets) > 0 {
			t.Errorf("n%d reports a loss:\n%s", i, eventLines(t, s.Fleet))
		}
	}
}

// TestAcknowledgedWritesSurviveLong kills the master twenty times.
func TestAcknowledgedWritesSurviveLong(t *testing.T) {
	t.Parallel()
	killMasters(t, 20)
}
