package snapshot

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestOnlyRunningCoordinatorsAreListed also checks that a running coordinator does not rewrite its key.
func TestOnlyRunningCoordinatorsAreListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, prefix := devconsultest.InProcess(t, devconsul.Options{}), announcements(fleet.KeysOf("shop"))
		ctx, cancel := context.WithCancel(t.Context())
		second, stopSecond := context.WithCancel(ctx)
		var running sync.WaitGroup
		defer func() { cancel(); running.Wait() }()
		f := Follow(client, "shop")
		running.Go(func() { f.Run(ctx) })
		running.Go(func() { Announce(ctx, client, "shop", "c1") })
		running.Go(func() { Announce(second, client, "shop", "c2") })
		session, err := client.CreateSession(ctx, "never renewed", announceTTL, 0)
		if err == nil {
			_, err = client.Txn(ctx, consul.Lock(prefix+"crashed", nil, session))
		}
		errtest.Must(t, err)
		listedAfter := func(wait time.Duration, want ...string) []consul.Entry {
			t.Helper()
			time.Sleep(wait)
			if p, err := f.Now(ctx); err != nil || !slices.Equal(p.Coordinators, want) || len(p.State.Problems) > 0 {
				t.Errorf("want %v, got %+v, %v", want, p, err)
			}
			entries, err := client.List(ctx, prefix)
			errtest.Must(t, err)
			return entries
		}
		before := listedAfter(2*time.Second, "c1", "c2", "crashed")
		if after := listedAfter(2*announceTTL+2*time.Second, "c1", "c2"); after[0].Index != before[0].Index {
			t.Errorf("%s was rewritten", after[0].Key)
		}
		stopSecond()
		if left := listedAfter(2*time.Second, "c1"); len(left) != 2 {
			t.Errorf("the key of the stopped coordinator remains: %v", left)
		}
	})
}
