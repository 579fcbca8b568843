//go:build integration || long

package fleettest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestPromotedMachineIsGone checks recovery when a promoted replica's node is lost permanently
// before the other replica follows it. The sentinel leading that failover would wait forever, and
// another failover needs its vote (hazard S22).
func TestPromotedMachineIsGone(t *testing.T) {
	t.Parallel()
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, quickDetection)})
	f.StartCoordinator(1, nil)
	agents := map[int]*mortal{}
	for i := range 3 {
		agents[i+1] = f.mortalAgent(i+1, nil)
	}
	old := index(t, f.WaitServing(servingIn).Master.Node)
	gone, stays := old%3+1, (old+1)%3+1

	cli(t, f, stays, redisPort, "CONFIG SET masterauth wrong") // cannot follow a new master
	cli(t, f, gone, redisPort, "CONFIG SET replica-priority 10")
	cli(t, f, old, sentinelPort, "SENTINEL DEBUG info-period 100")
	waittest.For(t, servingIn, "the sentinel would take the one that is to go", func() bool {
		list, err := f.Sentinel(old).Replicas(t.Context(), "main")
		return err == nil && slices.ContainsFunc(list, func(r redis.Instance) bool { return r.Addr.Host == f.Host(gone) && r.Priority == 10 })
	})
	if err := f.Sentinel(old).Failover(t.Context(), "main"); err != nil {
		t.Fatal(err)
	}
	waittest.For(t, failoverIn, "the others name the new master", func() bool {
		view, err := f.Sentinel(stays).Observe(t.Context(), "main", false)
		return err == nil && view.Report.Master.Host == f.Host(gone)
	})
	kill(t, f, old, fleet.KindRedis)
	agents[gone].die()
	kill(t, f, gone, fleet.KindRedis)
	kill(t, f, gone, fleet.KindSentinel)

	waittest.For(t, failoverIn, "another master takes writes", func() bool {
		a, err := f.Assessment(t.Context())
		return err == nil && a.Master != nil && a.Master.Node != fmt.Sprintf("n%d", gone) &&
			f.Redis(index(t, a.Master.Node)).Set(t.Context(), "after", "it") == nil
	})
}
