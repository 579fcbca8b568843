package operator

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/sirupsen/logrus"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const leaseDuration = 15 * time.Second

// candidate is an operator in a modelled election, with its connection to the API server.
type candidate struct {
	resourcelock.Interface
	identity string
	lock     *leaseLock
	lease    *atomic.Pointer[resourcelock.LeaderElectionRecord]
	read     *resourcelock.LeaderElectionRecord
	writes   atomic.Int32

	readsStall, writesStall, repliesStall, probesFail, leads atomic.Bool
}

func (c *candidate) Identity() string { return c.identity }
func (*candidate) Describe() string   { return "" }
func (*candidate) RecordEvent(string) {}

func waitWhile(ctx context.Context, stalled *atomic.Bool, timeout time.Duration) error {
	for began := time.Now(); stalled.Load(); {
		if ctxtime.Sleep(ctx, 10*time.Millisecond) != nil || time.Since(began) >= timeout {
			return os.ErrDeadlineExceeded
		}
	}
	return nil
}

func (c *candidate) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if err := waitWhile(ctx, &c.readsStall, renewDeadline/2); err != nil {
		return nil, nil, err
	}
	c.read = c.lease.Load()
	raw, err := json.Marshal(c.read)
	return new(*c.read), raw, err
}

func (c *candidate) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	if err := waitWhile(ctx, &c.writesStall, renewDeadline/2); err != nil {
		return err
	}
	if !c.lease.CompareAndSwap(c.read, &record) {
		return errors.New("conflict")
	}
	c.read = &record
	c.writes.Add(1)
	return waitWhile(ctx, &c.repliesStall, renewDeadline/2)
}

func (c *candidate) run(t *testing.T) {
	ctx, stop := context.WithCancel(logr.NewContext(t.Context(), logr.Discard()))
	c.lock = &leaseLock{Interface: c, log: &logrus.Logger{}, stop: stop}
	c.lock.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, _ := net.Pipe()
		return conn, waitWhile(ctx, &c.probesFail, leaderProbeTimeout)
	}
	go leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: c.lock, LeaseDuration: leaseDuration, RenewDeadline: renewDeadline, RetryPeriod: leasePollInterval,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { c.leads.Store(true) },
			OnStoppedLeading: func() { c.leads.Store(false) },
		},
	})
	synctest.Wait()
}

// during sets the faults for d.
func during(d time.Duration, faults ...*atomic.Bool) {
	for _, fault := range faults {
		fault.Store(true)
		defer fault.Store(false)
	}
	time.Sleep(d)
}

// inElection runs test at many points between two renewals.
func inElection(t *testing.T, identity string, test func(t *testing.T, leader, standby *candidate)) {
	for offset := time.Duration(0); offset < renewInterval; offset += 230 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			var lease atomic.Pointer[resourcelock.LeaderElectionRecord]
			lease.Store(&resourcelock.LeaderElectionRecord{})
			leader, standby := &candidate{identity: identity, lease: &lease}, &candidate{identity: "b_1@", lease: &lease}
			leader.run(t)
			standby.run(t)
			time.Sleep(renewInterval + offset)
			test(t, leader, standby)
		})
	}
}

const probedLeader = "a_1@192.0.2.1"

func TestAnUnreachableLeaderIsReplacedAndStopsWhenItReturns(t *testing.T) {
	for _, absence := range []time.Duration{5 * time.Second, 13 * time.Second} { // it is renewing, or releasing
		inElection(t, probedLeader, func(t *testing.T, leader, standby *candidate) {
			expiry := leader.lease.Load().RenewTime.Add(leaseDuration)
			during(absence, &leader.readsStall, &leader.writesStall, &standby.probesFail)
			if !standby.leads.Load() || standby.lock.exclusiveAt.Before(expiry) {
				t.Fatal("want a takeover, with coordinators that wait for the end of the old Lease")
			}
			time.Sleep(2 * leasePollInterval)
			if holder := leader.lease.Load().HolderIdentity; leader.leads.Load() || holder != standby.identity {
				t.Errorf("the old leader leads: %t; the holder is %q", leader.leads.Load(), holder)
			}
		})
	}
}

func TestARunningLeaderKeepsItsLease(t *testing.T) {
	const stall = 5 * time.Second
	for name, disturb := range map[string]func(l, s *candidate){
		"the API server stalls": func(l, s *candidate) {
			during(stall, &l.readsStall, &l.writesStall, &s.readsStall, &s.writesStall)
		},
		"only writes stall":             func(l, s *candidate) { during(stall, &l.writesStall, &s.writesStall) },
		"only the leader's calls stall": func(l, _ *candidate) { during(stall, &l.readsStall, &l.writesStall) },
		"the standby is partitioned": func(_, s *candidate) {
			during(stall, &s.readsStall, &s.writesStall, &s.probesFail)
		},
		"a probe is lost in a stall": func(l, s *candidate) {
			l.writesStall.Store(true)
			time.Sleep(stall - time.Second)
			during(time.Second, &l.writesStall, &s.probesFail)
		},
		"probes are blocked before a stall": func(l, s *candidate) {
			s.probesFail.Store(true)
			time.Sleep(time.Minute)
			during(stall, &l.writesStall)
		},
	} {
		inElection(t, probedLeader, func(t *testing.T, leader, standby *candidate) {
			disturb(leader, standby)
			if time.Sleep(2 * leaseDuration); !leader.leads.Load() || standby.leads.Load() {
				t.Errorf("%s: the leader has changed", name)
			}
		})
	}
}

func TestALeaderOfAnEarlierReleaseHasItsFullLease(t *testing.T) {
	inElection(t, "a_1", func(t *testing.T, leader, standby *candidate) {
		time.AfterFunc(leaseDuration-renewInterval, func() {
			if standby.leads.Load() {
				t.Error("the standby took over early")
			}
		})
		during(leaseDuration+2*time.Second, &leader.readsStall, &leader.writesStall, &standby.probesFail)
		if !standby.leads.Load() {
			t.Error("the standby did not take over")
		}
	})
}

func TestAStandbyThatStopsWhileTakingTheLeaseReleasesIt(t *testing.T) {
	inElection(t, probedLeader, func(t *testing.T, leader, standby *candidate) {
		leader.lock.stop()
		time.AfterFunc(time.Second, standby.lock.stop)
		during(2*time.Second, &standby.repliesStall)
		if time.Sleep(time.Second); leader.lease.Load().HolderIdentity != "" {
			t.Error("the next operator has to wait for the Lease to expire")
		}
	})
}

func TestALeaderRenewsEveryTwoSecondsAndReleasesImmediately(t *testing.T) {
	inElection(t, probedLeader, func(t *testing.T, leader, standby *candidate) {
		leader.writes.Store(0)
		if time.Sleep(time.Minute); leader.writes.Load() > 31 {
			t.Errorf("%d renewals in a minute", leader.writes.Load())
		}
		leader.lock.stop()
		if time.Sleep(time.Second); !standby.leads.Load() || !standby.lock.exclusiveAt.IsZero() {
			t.Error("the standby waits for a released Lease")
		}
	})
}
