//go:build long

package synchronous

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestOldReplicaCannotRunAWriteLong leaves a master on Redis 8 with one replica on 7.4, while the upgrade is paused.
// Redis 8 replicates HINCRBYFLOAT as a command that 7.4 lacks.
func TestOldReplicaCannotRunAWriteLong(t *testing.T) {
	t.Parallel()
	for _, level := range []string{"synchronous", "fast"} {
		t.Run(level, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3, "redis-7.4.7", "redis-8.8.0")
			r.spec["durability"], r.spec["engine"] = fmt.Sprintf("%q", level), `{ name = "redis", version = "7.4.7" }`
			r.create()
			first, replicas := r.roles()
			rollout := r.pauseUpgrade(`{ name = "redis", version = "8.8.0" }`)
			if node(replicas[0]) != rollout.Canary.Node {
				slices.Reverse(replicas)
			}
			upgraded, old := replicas[0], replicas[1]
			r.Run("failover", "main", "--to", node(upgraded), "--force", "no-return", "--force", "drift", "--yes")
			r.PowerOff(first)

			const increments = 20
			c := r.client()
			for range increments {
				errtest.Must(t, c.HIncrByFloat(t.Context(), "account", "balance", 1).Err())
			}
			hasAll := func() error {
				n, err := r.direct(old, fleet.DefaultPort).HGet(t.Context(), "account", "balance").Int()
				return fleettest.Expect(n == increments, "the replica has %d of %d increments (error: %v)", n, increments, err)
			}
			event := "has skipped a write from its master"
			if level == "synchronous" {
				errtest.Must(t, hasAll())
				event = "exited because it could not run a write from its master (unknown command 'HSETEX')"
			}
			waittest.NoError(t, waitLimit, hasAll)
			waittest.For(t, waitLimit, event, func() bool { return r.Try("events").Contains(event) })

			r.powerOn(first)
			r.Run("operations", "resume", rollout.ID)
			waittest.For(t, 2*waitLimit, "the upgrade finishes", func() bool {
				return r.State().Operations[rollout.ID].Phase == fleet.OperationDone
			})
			if events := r.Try("events"); events.Contains("keeps exiting") || events.Contains("kept requesting full syncs") {
				t.Errorf("a replica was left on the old engine: %s", events)
			}
		})
	}
}

// pauseUpgrade upgrades the canary, and returns the paused rollout.
func (r *rig) pauseUpgrade(engine string) (rollout fleet.Operation) {
	r.spec["engine"] = engine
	r.Run("apply", r.writeSpec(), "--yes", "--soak", "20s", "--skip-gate", hostGates+",errors")
	r.WaitState("the canary soaks", func(s fleet.State) bool {
		if settings := s.Groups["main"].Settings; settings != nil {
			rollout = s.Operations[settings.Request]
		}
		return rollout.Canary.Node != ""
	})
	r.Run("operations", "pause", rollout.ID)
	return rollout
}
