package snapshot

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestNoStaleSnapshotAfterIdleTime checks that records cached while the follower was idle are
// refreshed before they are served.
func TestNoStaleSnapshotAfterIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := devconsultest.InProcess(t, devconsul.Options{})
		f := Follow(client, "shop")
		f.linger, f.idleInterval = 100*time.Millisecond, 10*time.Millisecond
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { f.Run(ctx) })
		defer func() { cancel(); running.Wait() }()

		for _, id := range []string{"first", "second"} {
			waittest.For(t, waittest.Limit, "the follower is idle", func() bool {
				f.mu.Lock()
				defer f.mu.Unlock()
				return f.newest == nil
			})
			if _, err := client.Txn(ctx, consul.Set(fleet.KeysOf("shop").Control(), []byte(`{"format":1,"fleet_id":"`+id+`"}`))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * f.idleInterval)
			p, err := f.Now(ctx)
			if err != nil || p.State.Control == nil || p.State.Control.FleetID != id {
				t.Fatalf("the snapshot lacks the %s write: %+v, %v", id, p, err)
			}
		}
	})
}
