//go:build long

package synchronous

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestLateDemotionLong checks a switchover whose master runs REPLICAOF only after the request has timed out.
func TestLateDemotionLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.create()
	master, replicas := r.roles()
	server, detached := r.Redis(master), make(chan error, 1)
	r.demoting.Store(new(func() error {
		time.AfterFunc(2*time.Second, func() { detached <- server.ReplicaOf(t.Context(), site.Nowhere()) })
		return context.DeadlineExceeded
	}))
	r.Run("failover", "main", "--to", node(replicas[1]), "--yes")
	errtest.Must(t, <-detached)
	r.waitMaster(replicas[1])
}

// TestSwitchoverWithoutTakeoverLong checks that the old master is recognized when it resumes in its old term.
func TestSwitchoverWithoutTakeoverLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.create()
	master, replicas := r.roles()
	servers := []*redis.Server{r.Redis(replicas[0]), r.Redis(replicas[1])}
	r.demoting.Store(new(func() (err error) {
		for _, s := range servers { // they still vote, but cannot take over
			err = errors.Join(err, s.ConfigSet(t.Context(), "appendonly", "no"))
		}
		return err
	}))
	r.Fails(node(master)+" is the master again", "failover", "main", "--yes")
}

// TestTargetStoresItsTermLastLong slows the target's disk, so that the other agents store its term first.
func TestTargetStoresItsTermLastLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	const target = 3 // the first master is n1
	var slow atomic.Bool
	errtest.Must(t, r.Agents[target].Stop())
	r.Agents[target] = r.StartAgent(target, func(o *agent.Options) {
		o.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
			if l == "agent: store the in-sync record" && at == effect.Before && slow.Swap(false) {
				time.Sleep(3 * time.Second)
			}
			return nil
		}
	})
	r.create()
	r.waitMaster(1)
	slow.Store(true)
	r.Run("failover", "main", "--to", node(target), "--yes")
	r.waitMaster(target)
}

// TestMasterMovesAgainLong checks that the command does not wait for a new master that has already been replaced.
func TestMasterMovesAgainLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.create()
	_, replicas := r.roles()
	server := r.Redis(replicas[1])
	r.moved.Store(new(func() {
		if err := server.ReplicaOf(t.Context(), site.Nowhere()); err != nil {
			t.Error(err)
		}
		if err := server.ConfigSet(t.Context(), "appendonly", "no"); err != nil { // so that it cannot resume
			t.Error(err)
		}
	}))
	r.Fails("has since replaced it", "failover", "main", "--to", node(replicas[1]), "--yes", "--timeout", "1h")
}
