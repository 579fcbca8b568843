//go:build long

package synchronous

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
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
