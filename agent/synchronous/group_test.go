package synchronous

import (
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestConnectionsAreReplacedOnlyForNewCredentials(t *testing.T) {
	withRig(t, func(r *rig) {
		r.run(moment)
		r.in.Forced = true
		r.run(moment)
		r.in.Password = errtest.Value(secret.NewPassword("the-second-password"))
		r.run(moment)
		for _, s := range r.servers() {
			r.expectLines("logins on "+s.Node, s.logins, "first", "second")
		}
	})
}

// The peer has answered once at offset 100. It then moves to 200, and the next two polls are timed.
func TestPollOfAPeer(t *testing.T) {
	const short = peerWait / 5
	type seen struct {
		Offset            int64
		Reachable, Exited bool
		// Waits has the duration of each poll.
		Waits [2]time.Duration
	}
	type testCase struct {
		delay   time.Duration
		refusal string
		exited  bool
		want    seen
	}
	eachCase(t, map[string]testCase{
		"a prompt reply is awaited": {delay: short, want: seen{Offset: 200, Reachable: true, Waits: [2]time.Duration{short, short}}},
		"a busy peer delays only one poll": {delay: time.Minute,
			want: seen{Offset: 100, Reachable: true, Waits: [2]time.Duration{peerWait}}},
		"so does a peer that fails":     {delay: short, refusal: "ERR refused", want: seen{Offset: 100, Waits: [2]time.Duration{short}}},
		"a closed port voids its reply": {exited: true, want: seen{Exited: true}},
	}, func(r *rig, tc testCase) {
		var work sync.WaitGroup
		r.Cleanup(work.Wait)
		r.member.Update(r.in)
		g := (*group)(nil).reconnect(r.Context(), r.member, &r.in, &work)
		defer g.close()
		var peers []insync.Server
		poll := func() time.Duration {
			began := time.Now()
			r.await(func() { _, peers, _ = g.poll(r.Context()) })
			return time.Since(began)
		}
		poll()
		r.n2.Offset, r.n2.delay, r.n2.refusal, r.n2.Exited = 200, tc.delay, tc.refusal, tc.exited
		waits := [2]time.Duration{poll(), poll()}
		poll() // returns the reply that the previous one has not waited for
		r.expect("the peer", seen{peers[0].Offset, peers[0].Reachable, peers[0].Exited, waits}, tc.want)
	})
}

// hello names n1 as the master in the epoch after the sentinel's, and comes from the other sentinel.
const hello = "PUBLISH __sentinel__:hello n2,26379,s2,4,main,n1,6379,4"

func TestMasterIsAnnouncedImmediately(t *testing.T) {
	withRig(t, func(r *rig) {
		r.sentinel.names = "n2"
		r.run(0)
		r.expectLines("commands", r.sentinel.commands, hello)
	})
}

// n1 leads until the change. The sentinel then names another server.
func TestOnlyTheLeadingMasterIsAnnounced(t *testing.T) {
	type testCase struct {
		change func(*rig)
		want   []string
	}
	eachCase(t, map[string]testCase{
		"it still leads": {func(*rig) {}, []string{hello}},
		"it cannot store a new version of its own term": {func(r *rig) {
			r.fillDisk()
			r.n3.Note.Record.Version++
		}, []string{hello}},
		"it cannot store its successor's term": {func(r *rig) { r.fillDisk(); r.failOver() }, nil},
		"it is replaced":                       {(*rig).failOver, nil},
		"it exits":                             {func(r *rig) { r.n1.Exited = true }, nil},
		"the sentinel's entry is unreadable":   {func(r *rig) { r.sentinel.refuses, r.sentinel.refusal = "SENTINEL", "ERR refused" }, nil},
	}, func(r *rig, tc testCase) {
		r.run(0)
		tc.change(r)
		r.sentinel.names = "n3"
		r.run(2 * announceInterval)
		r.expectLines("commands", r.sentinel.commands, tc.want...)
	})
}

func TestMasterThatIsReplacedDuringACheckLeavesTheSentinelAlone(t *testing.T) {
	eachCase(t, map[string]string{"the sentinel names it": "n1", "it names the successor": "n2"}, func(r *rig, named string) {
		r.run(0)
		r.sentinel.names, r.sentinel.flags, r.sentinel.delay = named, "master,failover_in_progress", 2*moment
		r.run(announceInterval)
		r.failOver()
		r.run(3 * moment)
		r.expectLines("commands", r.sentinel.commands)
	})
}

func TestSentinelsFailoverAttemptIsEnded(t *testing.T) {
	const lower, restore = "SENTINEL SET main failover-timeout 1501", "SENTINEL SET main failover-timeout 60000"
	type testCase struct {
		flags, timeout string
		want           []string
	}
	eachCase(t, map[string]testCase{
		"the master is back":             {"master,failover_in_progress", "60000", []string{lower}},
		"the master still seems down":    {"master,s_down,failover_in_progress", "60000", nil},
		"the timeout is already lowered": {"master,failover_in_progress", "1501", nil},
		"the attempt is over":            {"master", "1501", []string{restore}},
	}, func(r *rig, tc testCase) {
		r.sentinel.flags, r.sentinel.failoverTimeout = tc.flags, tc.timeout
		r.run(announceInterval)
		r.expectLines("commands", r.sentinel.commands, tc.want...)
	})
}
