//go:build integration || long

package fleettest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	clients "github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/drill/recorder"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// evidenceDownAfter is the shortest down-after that gives an agent the maximum evidence.Patience.
const evidenceDownAfter = fleet.Duration(20 * time.Second)

// withEvidenceTimeouts gives an agent time to request a failover before Sentinel starts its own.
func withEvidenceTimeouts(g *fleet.GroupSpec) {
	g.Sentinel.DownAfter, g.Sentinel.FailoverTimeout = evidenceDownAfter, fleet.Duration(10*time.Second)
}

// crashScenario is a group whose master is about to be killed, with clients.
type crashScenario struct {
	*Fleet
	t      *testing.T
	consul *devconsultest.Server
	// old is the node of the master that dies.
	old int
	rec *recorder.Recorder
	// requests counts the requests to sentinels.
	requests atomic.Int32
	// stall is how long an agent sleeps just before its request.
	stall atomic.Int64
	// freezeSentinels stops all sentinels just before the request.
	freezeSentinels atomic.Bool
}

// newCrash brings up a group that is ready for an evidence-based failover.
func newCrash(t *testing.T, c *crashPoint, edit func(*fleet.GroupSpec)) *crashScenario {
	t.Helper()
	server, addr := StandIn(t)
	s := &crashScenario{Fleet: New(t, &nets, addr), t: t, consul: server}
	s.Apply(fleet.SpecRecord{Spec: s.Spec(3, edit)})
	s.StartCoordinator(1, nil)
	for i := 1; i <= 3; i++ {
		if c != nil {
			s.killableAgent(i, c)
			continue
		}
		s.StartAgent(i, func(o *agent.Options) { o.Hook = s.count })
	}
	s.waitReady()
	s.record()
	return s
}

// waitReady waits for the preconditions of an evidence-based failover.
func (s *crashScenario) waitReady() {
	t := s.t
	t.Helper()
	s.old = s.master(t)
	waittest.For(t, servingTimeout, "the master's agent knows that the group serves", func() bool {
		return strings.Contains(ReadFile(t, stateFile(s.Fleet, s.old)), `"served": true`)
	})
	waittest.For(t, failoverTimeout, "each sentinel could promote a replica", s.promotable)
	waittest.For(t, failoverTimeout, "both replicas are online", func() bool {
		in, err := s.Redis(s.old).Observe(t.Context())
		return err == nil && len(in.Replicas) == 2 && !slices.ContainsFunc(in.Replicas, func(r redis.Replica) bool { return r.State != "online" })
	})
	time.Sleep(masterPollDelay) // let its agent see that too
}

// crashMaster kills the master once its agent can request a failover, and returns the new master.
func crashMaster(t *testing.T, f *Fleet) int {
	t.Helper()
	s := &crashScenario{Fleet: f, t: t}
	s.waitReady()
	kill(t, f, s.old, fleet.KindRedis)
	return waitMaster(t, f, s.old)
}

// waitResponsive waits until all servers reply to PING.
func (s *crashScenario) waitResponsive() {
	s.t.Helper()
	for i := 1; i <= 3; i++ {
		waittest.For(s.t, failoverTimeout, fmt.Sprintf("n%d answers", i), func() bool { return s.Redis(i).Ping(s.t.Context()) == nil })
	}
}

// masterPollDelay exceeds the agent's 1 s poll interval.
const masterPollDelay = 1500 * time.Millisecond

// promotable reports whether the master's agent and every sentinel have seen both replicas in sync.
// No failover is requested until then, and a sentinel that polled during the sync takes 10 s to
// poll again.
func (s *crashScenario) promotable() bool {
	state, err := s.World(s.t.Context())
	if err != nil {
		return false
	}
	rec := state.Reports[node(s.old)]
	master := rec.Report.Instance(redisID)
	if master == nil || master.Redis == nil || len(master.Redis.Replicas) != 2 {
		return false
	}
	for i := 1; i <= 3; i++ {
		rec := state.Reports[fmt.Sprintf("n%d", i)]
		r := rec.Report.Instance(sentinelID)
		if r == nil || r.Sentinel == nil || len(r.Sentinel.Replicas) != 2 ||
			slices.ContainsFunc(r.Sentinel.Replicas, func(x fleet.SeenInstance) bool { return !x.Promotable }) {
			return false
		}
	}
	return true
}

func (s *crashScenario) count(_ context.Context, l effect.Label, at effect.Point) error {
	if l != agent.LabelAsk || at != effect.Before {
		return nil
	}
	if d := time.Duration(s.stall.Load()); d > 0 {
		time.Sleep(d)
		return nil // the log shows whether it still sends the request
	}
	if s.freezeSentinels.Load() {
		s.signalSentinels(syscall.SIGSTOP)
	}
	s.requests.Add(1)
	return nil
}

func (s *crashScenario) signalSentinels(sig syscall.Signal) {
	for i := 1; i <= 3; i++ {
		signal(s.t, s.Fleet, i, fleet.KindSentinel, sig)
	}
}

func (s *crashScenario) record() {
	s.t.Helper()
	o := recorder.Options{Group: "main", Servers: map[string]string{}, Password: s.Password()}
	for i := 1; i <= 3; i++ {
		o.Servers[fmt.Sprintf("n%d", i)] = addrOf(s.Fleet, i).String()
		o.Sentinels = append(o.Sentinels, fmt.Sprintf("%s:%d", s.Host(i), sentinelPort))
	}
	var err error
	if s.rec, err = recorder.Start(s.t.Context(), o); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = s.rec.Clean(context.Background()) })
	waittest.For(s.t, servingTimeout, "clients write", func() bool { n, _ := s.rec.Acknowledged(); return n > 5 })
}

// waitHealthy waits until the group is healthy and the claim is released. Clients must not have seen two
// masters, or lost more than the write in flight.
func (s *crashScenario) waitHealthy() (master int) {
	s.t.Helper()
	s.waitResponsive() // the assessment may still use old reports
	master = nodeNumber(s.t, s.WaitServing(failoverTimeout).Master.Node)
	ctx, cancel := context.WithTimeout(s.t.Context(), failoverTimeout)
	defer cancel()
	if err := s.rec.ReadBack(ctx); err != nil {
		s.t.Error(err)
	}
	waittest.For(s.t, failoverTimeout, "the claim is given up", func() bool {
		e, _, err := s.Client.Get(s.t.Context(), s.Keys.Claim("main"))
		return err == nil && e.Session == ""
	})
	s.checkHistory()
	return master
}

func (s *crashScenario) checkHistory() {
	s.t.Helper()
	group := s.rec.Stop()
	found := clients.Check(clients.History{Length: time.Hour, Groups: []clients.Group{group}}).Rows[0].Groups["main"]
	s.t.Logf("%d acknowledged, %d lost, two masters for %v, asked %d times", found.Acknowledged, found.Lost, found.Dual, s.requests.Load())
	if found.Dual > 0 {
		s.t.Errorf("two servers took writes at once for %v", found.Dual)
	}
	if found.Lost > 1 { // there is one writer, which waits for each answer
		s.t.Errorf("%d acknowledged writes are lost", found.Lost)
	}
	if n := s.requests.Load(); n > 1 {
		s.t.Errorf("%d requests for one crash", n)
	}
}

// waitLog waits until the daemons' log contains text.
func (s *crashScenario) waitLog(text string) {
	s.t.Helper()
	waittest.For(s.t, failoverTimeout, "the log contains "+text, func() bool { return strings.Contains(s.Log.String(), text) })
}

// acquireClaim acquires the group's claim with another session.
func (s *crashScenario) acquireClaim() {
	s.t.Helper()
	session, err := s.Client.CreateSession(s.t.Context(), "another asker", time.Minute, 0)
	errtest.Must(s.t, err)
	if got, err := s.Client.Acquire(s.t.Context(), s.Keys.Claim("main"), nil, session); err != nil || !got {
		s.t.Fatalf("the claim was not taken: %v", err)
	}
	s.t.Cleanup(func() { _ = s.Client.DestroySession(context.Background(), session) })
}

// TestEvidence checks that a killed master is replaced well within down-after, and that no failover
// is requested if a precondition is missing (hazards S18 and S20).
func TestEvidence(t *testing.T) {
	t.Parallel()
	t.Run("a crash is met at once", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		began := time.Now()
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("asked the sentinel on")
		waitNewMasterTag(t, s)
		t.Logf("Consul leads to another master %v after the kill", time.Since(began).Round(time.Millisecond))
		if now := s.waitHealthy(); now == s.old || s.requests.Load() != 1 {
			t.Errorf("the master was n%d and is n%d; asked %d times", s.old, now, s.requests.Load())
		}
	})
	t.Run("so is a shutdown", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		_ = s.Redis(s.old).Shutdown(t.Context(), false)
		s.waitLog("asked the sentinel on")
		if now := s.waitHealthy(); now == s.old {
			t.Errorf("n%d is master again", now)
		}
	})
	t.Run("a second asker is refused", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		s.acquireClaim()
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("(no-claim)")
		s.checkNoRequest()
	})
	t.Run("the request cannot be sent", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		s.freezeSentinels.Store(true)
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("not requesting a failover (refused)")
		s.signalSentinels(syscall.SIGCONT)
		s.waitHealthy()
	})
	t.Run("Consul's answer is lost", func(t *testing.T) {
		t.Parallel()
		s := newCrash(t, nil, withEvidenceTimeouts)
		s.consul.SetFaults(devconsultest.Faults{Path: "/v1/txn", AfterEffect: true, Drop: true})
		kill(t, s.Fleet, s.old, fleet.KindRedis)
		s.waitLog("(no-claim)")
		s.consul.SetFaults(devconsultest.Faults{})
		s.checkNoRequest()
		s.waitHealthy()
	})
}

// checkNoRequest checks that no failover was requested. Callers first wait for a log line that comes
// after any request.
func (s *crashScenario) checkNoRequest() {
	s.t.Helper()
	if n := s.requests.Load(); n > 0 {
		s.t.Errorf("a sentinel was asked %d times", n)
	}
}

// waitNewMasterTag waits until Consul tags a new master.
func waitNewMasterTag(t *testing.T, s *crashScenario) {
	t.Helper()
	waittest.For(t, failoverTimeout, "Consul leads to another master", func() bool {
		entries, err := s.Client.Services(t.Context(), "test-main")
		return err == nil && slices.ContainsFunc(entries, func(e fleet.ServiceEntry) bool {
			return slices.Contains(e.Tags, "master") && e.Addr != addrOf(s.Fleet, s.old)
		})
	})
}

// crashLabels returns the effects of an evidence-based failover, in order.
func crashLabels() []effect.Label {
	return []effect.Label{agent.LabelGiveUp, publish.LabelClaim, agent.LabelAsking, agent.LabelAsk, publish.LabelRelease, agent.LabelTakeUp, agent.LabelFollow, agent.LabelAnnounce}
}

// effectPoint is a point at which an agent is killed.
type effectPoint struct {
	label effect.Label
	at    effect.Point
}

// TestEvidenceInterrupted kills and restarts the crashed master's agent during an evidence-based failover.
// There must never be two masters, and the group must recover automatically (promise resumable). It
// covers the points with the most partial state: a marker without a claim, a recorded but unsent
// request, and a sent but unannounced request. TestEvidenceInterruptedLong covers all.
func TestEvidenceInterrupted(t *testing.T) {
	t.Parallel()
	interruptFailovers(t, effectPoint{agent.LabelGiveUp, effect.After}, effectPoint{agent.LabelAsking, effect.After}, effectPoint{agent.LabelAsk, effect.After})
}

func interruptFailovers(t *testing.T, places ...effectPoint) {
	for _, p := range places {
		t.Run(fmt.Sprintf("%s %s", p.at, p.label), func(t *testing.T) {
			t.Parallel()
			c := newCrashPoint(p.label, p.at)
			s := newCrash(t, c, withEvidenceTimeouts)
			if p.label == agent.LabelTakeUp {
				s.acquireClaim()
			}
			kill(t, s.Fleet, s.old, fleet.KindRedis)
			c.wait(t, s.Fleet, resumeTimeout).restart()
			if p.label == agent.LabelTakeUp { // the other session keeps its claim
				s.WaitServing(failoverTimeout)
				s.checkHistory()
				return
			}
			s.waitHealthy()
		})
	}
}
