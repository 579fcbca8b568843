package observe

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

func TestSyncWatch(t *testing.T) {
	const never = -1
	for name, tc := range map[string]struct {
		// second sets the INFO of replica and master at second n.
		second            func(n int, replica, master *redis.Info) error
		suspect, mostAsks int
	}{
		"a sync every second": {func(n int, _, m *redis.Info) error { m.FullSyncs = int64(n); return nil }, 16, 9},
		"a sync that is seen running": {func(n int, r, m *redis.Info) error {
			r.SyncInProgress, m.FullSyncs = true, int64(n)
			return nil
		}, 6, 4},
		"a link that breaks after each sync": {func(n int, r, m *redis.Info) error {
			r.LinkUp, m.FullSyncs = n%20 >= 15, int64(n/20)
			return nil
		}, 100, 60},
		"one long sync": {func(_ int, r, m *redis.Info) error { r.SyncInProgress, m.FullSyncs = true, 70; return nil }, never, 300},
		"a sync after each stable link": {func(n int, r, m *redis.Info) error {
			r.LinkUp, m.FullSyncs = n%80 >= 15, int64(n/80)
			return nil
		}, never, 30},
		"an unreachable master": {func(_ int, r, _ *redis.Info) error { r.SyncInProgress = true; return errors.New("timeout") }, never, 60},
	} {
		var watch syncWatch
		got, asks := never, 0
		for n := 0; n < 600 && got == never; n++ {
			replica, master := redis.Info{Role: fleet.RoleReplica}, redis.Info{Role: fleet.RoleMaster, RunID: "r"}
			err := tc.second(n, &replica, &master)
			if _, suspect := watch.observe(time.Unix(int64(n), 0), &replica, func() (redis.Info, error) { asks++; return master, err }); suspect {
				got = n
			}
		}
		if got != tc.suspect || asks > tc.mostAsks {
			t.Errorf("%s: suspected at second %d after %d queries, want %d after at most %d", name, got, asks, tc.suspect, tc.mostAsks)
		}
	}
}

func TestExplainOverflow(t *testing.T) {
	const limits = "normal 0 0 0 slave 4194304 1048576 60 pubsub 1 1 60"
	for perSync, want := range map[int64]string{1 << 10: "", 1 << 20: "1.0 MiB", 4 << 20: "4.0 MiB"} {
		if _, got, _ := strings.Cut(explainOverflow(limits, perSync), "client-output-buffer-limit above "); got != want {
			t.Errorf("%d bytes for each sync: got %q, want %q", perSync, got, want)
		}
	}
}
