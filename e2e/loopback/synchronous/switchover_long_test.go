//go:build long

package synchronous

import (
	"context"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/ha/site"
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
