package observe

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestRefusedForWantOfMemory checks that full memory is detected from the OOM counter, because a
// rejected value is freed immediately.
func TestRefusedForWantOfMemory(t *testing.T) {
	t.Parallel()
	var h history
	now := time.Unix(1e9, 0)
	for n, poll := range []struct {
		after time.Duration
		ooms  int64
		role  fleet.Role
		limit int64
		want  bool
	}{
		{0, 7, fleet.RoleMaster, 100, false}, // predates the agent
		{time.Second, 7, fleet.RoleMaster, 100, false},
		{time.Second, 8, fleet.RoleMaster, 100, true},
		{fullFor - 1, 8, fleet.RoleMaster, 100, true},
		{1, 8, fleet.RoleMaster, 100, false},
		{time.Second, 0, fleet.RoleMaster, 100, false}, // CONFIG RESETSTAT
		{time.Second, 1, fleet.RoleMaster, 100, true},
		{time.Second, 2, fleet.RoleReplica, 100, false},
		{time.Second, 2, fleet.RoleMaster, 100, false},
		{time.Second, 3, fleet.RoleMaster, 0, false}, // a client script returns OOM
	} {
		now = now.Add(poll.after)
		got := h.checkMemory(now, &redis.Info{Role: poll.role, OOMs: poll.ooms, UsedMemory: 90, MaxMemory: poll.limit, Policy: "noeviction"})
		if (got != nil) != poll.want {
			t.Errorf("look %d: full %v", n, got != nil)
		}
	}
}

// TestWasDown checks that a master's outage is remembered after the failover clears Sentinel's
// flags.
func TestWasDown(t *testing.T) {
	t.Parallel()
	old, next := fleet.Addr{Host: "n1", Port: 1}, fleet.Addr{Host: "n2", Port: 1}
	var h history
	now := time.Unix(1e9, 0)
	for n, poll := range []struct {
		after  time.Duration
		report fleet.SentinelReport
		want   []fleet.Addr
	}{
		{0, fleet.SentinelReport{Master: old, MasterFlags: "master"}, nil},
		{time.Second, fleet.SentinelReport{Master: old, MasterFlags: "master,s_down,o_down"}, []fleet.Addr{old}},
		{time.Second, fleet.SentinelReport{Master: next, MasterFlags: "master", Replicas: []fleet.SeenInstance{{Addr: old, Flags: "slave"}}}, []fleet.Addr{old}},
		{downFor - time.Second, fleet.SentinelReport{Master: next, MasterFlags: "master"}, nil},
		{time.Second, fleet.SentinelReport{Master: next, Replicas: []fleet.SeenInstance{{Addr: old, Flags: "slave,s_down"}}}, []fleet.Addr{old}},
		{time.Second, fleet.SentinelReport{Master: old, MasterFlags: "master"}, nil}, // promoted again
	} {
		now = now.Add(poll.after)
		if got := h.wasDown(now, &poll.report); !slices.Equal(got, poll.want) {
			t.Errorf("look %d: %v, want %v", n, got, poll.want)
		}
	}
}

// TestLag checks that lag is reported for a slow replica, but not for writes since the last
// once-per-second acknowledgement.
func TestLag(t *testing.T) {
	t.Parallel()
	const each = 100 * time.Millisecond
	begin := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		has  func(polls int64) int64 // acknowledged offset, with 10 bytes written per poll
		want int64
	}{
		"in sync":          {func(n int64) int64 { return n / 10 * 10 * 10 }, 0},
		"at half the pace": {func(n int64) int64 { return n * 10 / 2 }, 500 - 150 - 250},
		"stands still":     {func(int64) int64 { return 0 }, 500 - 150},
	} {
		var h history
		var i redis.Info
		for n := range int64(51) {
			i = redis.Info{Role: fleet.RoleMaster, Offset: n * 10, Replicas: []redis.Replica{{Offset: c.has(n)}}}
			if h.lag(begin.Add(time.Duration(n)*each), &i); c.want == 0 && i.Replicas[0].LagBytes > 0 {
				t.Errorf("%s: %d behind at look %d", name, i.Replicas[0].LagBytes, n)
			}
		}
		if got := i.Replicas[0].LagBytes; got != c.want {
			t.Errorf("%s: %d behind, want %d", name, got, c.want)
		}
	}
}

// TestRefusedClients checks that rejected connections stay reported for fullFor.
func TestRefusedClients(t *testing.T) {
	t.Parallel()
	var h history
	now := time.Unix(1e9, 0)
	for n, poll := range []struct {
		after    time.Duration
		rejected int64
		want     bool
	}{{0, 3, false}, {time.Second, 3, false}, {time.Second, 4, true}, {fullFor - 1, 4, true}, {1, 4, false}, {time.Second, 9, true}} {
		now = now.Add(poll.after)
		if got := h.refuses(now, &redis.Info{Rejected: poll.rejected}); got != poll.want {
			t.Errorf("look %d: %v", n, got)
		}
	}
}
