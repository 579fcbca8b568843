package assess_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

func TestBoundsOfChecks(t *testing.T) {
	t.Parallel()
	behind := func(bytes map[string]int64) func(state fleet.State) {
		return func(state fleet.State) {
			at.Redis(state, "n1").Redis.Behind = map[string]int64{}
			for node, n := range bytes {
				at.Redis(state, "n1").Redis.Behind[at.Server(node).String()] = n
			}
		}
	}
	for _, c := range []struct {
		name, check string
		do          func(state fleet.State)
		seen        string
	}{
		{"a report of four minutes", assess.CheckReports, func(state fleet.State) { reported(state, "n2", 4*time.Minute) }, "3 nodes reporting"},
		{"a report older than four minutes", assess.CheckReports, func(state fleet.State) { reported(state, "n2", 4*time.Minute+1) },
			"n2: its agent is connected, but its report is 4m0s old; check the agent and the clocks"},
		{"a clock half a minute ahead", assess.CheckReports, func(state fleet.State) { reported(state, "n2", -30*time.Second) }, "3 nodes reporting"},
		{"a clock more than half a minute ahead", assess.CheckReports, func(state fleet.State) { reported(state, "n2", -30*time.Second-1) },
			"n2: its clock is 30s ahead of this host's"},
		{"16 MiB behind follow", assess.CheckOffsets, behind(map[string]int64{"n2": 16 << 20}), "at most 16 MiB behind"},
		{"16 MiB and a byte do not", assess.CheckOffsets, behind(map[string]int64{"n2": 16<<20 + 1}), "n2 is 16 MiB behind"},
		{"the one that is furthest behind counts", assess.CheckOffsets, behind(map[string]int64{"n2": 2 << 20, "n3": 64 << 10}),
			"at most 2.0 MiB behind"},
		{"one MiB", assess.CheckOffsets, behind(map[string]int64{"n3": 1 << 20}), "at most 1.0 MiB behind"},
		{"less than a MiB", assess.CheckOffsets, behind(map[string]int64{"n3": 1<<20 - 1<<10}), "at most 1023 KiB behind"},
		{"one GiB", assess.CheckOffsets, behind(map[string]int64{"n3": 1 << 30}), "n3 is 1.0 GiB behind"},
		{"less than a GiB", assess.CheckOffsets, behind(map[string]int64{"n3": 1<<30 - 1<<20}), "n3 is 1023 MiB behind"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			c.do(state)
			if got := check(t, assess.Group(state, at.Group), c.check).Seen; got != c.seen {
				t.Errorf("seen is %q,\nwant    %q", got, c.seen)
			}
		})
	}
}

// TestTheLargerOfQuorumAndMajorityCounts checks that a failover needs both the quorum, to declare
// the master down, and a majority, to authorise it.
func TestTheLargerOfQuorumAndMajorityCounts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		quorum  int
		ok      bool
		message string
	}{
		{"a quorum below the majority", 1, true, "redis-main-6379 on n1, the last master, is held; waiting for the sentinels to promote a replica."},
		{"a quorum above it", 3, false, "redis-main-6379 on n1, the last master, is held; " +
			"failover is not possible (2 of 3 sentinels reachable, 3 needed): bring the missing sentinels' nodes back."},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			state.Spec.Spec.Groups[0].Sentinel.Quorum = c.quorum
			at.Redis(state, "n1").State, at.SentinelOn(state, "n1").State = fleet.Held, fleet.Held
			a := assess.Group(state, at.Group)
			if a.Quorum.OK != c.ok || a.Reason != c.message {
				t.Errorf("quorum %+v: %s", *a.Quorum, a.Reason)
			}
		})
	}
	state := at.Healthy(fleet.Sentinel, 3)
	state.Spec.Spec.Groups[0].Sentinel.Quorum = 1
	for _, node := range []string{"n1", "n2"} {
		at.SentinelOn(state, node).State = fleet.Held
	}
	at.Redis(state, "n1").State = fleet.Held
	a := assess.Group(state, at.Group)
	want := "redis-main-6379 on n1, the last master, is held; failover is not possible (1 of 3 sentinels reachable, 2 needed): bring the missing sentinels' nodes back."
	if a.Quorum.OK || a.Reason != want {
		t.Errorf("quorum 1 without a majority: %+v: %s", *a.Quorum, a.Reason)
	}
	at.SentinelOn(state, "n2").Reason = "it refuses a directive"
	want = strings.Replace(want, "bring the missing sentinels' nodes back", "sentinel-main-26379 on n2 is held (it refuses a directive)", 1)
	if a := assess.Group(state, at.Group); a.Reason != want {
		t.Errorf("with the machines up: %s", a.Reason)
	}
}

// TestPlacement checks the note about too few sentinels.
func TestPlacement(t *testing.T) {
	t.Parallel()
	for nodes, want := range map[int]string{
		1: "1 of 1 reachable (note: 1 sentinel cannot keep a majority if one fails; use 3)",
		2: "2 of 2 reachable (note: 2 sentinels cannot keep a majority if one fails; use 3)",
		3: "3 of 3 reachable",
	} {
		if got := check(t, assess.Group(at.Healthy(fleet.Sentinel, nodes), at.Group), sentinel.CheckMajority).Seen; got != want {
			t.Errorf("%d sentinels: seen is %q, want %q", nodes, got, want)
		}
	}
}
