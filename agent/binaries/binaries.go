// Package binaries finds redfleet's daemons that were not restarted after an upgrade, and still run a deleted binary.
package binaries

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// binaryCheckInterval is how often the agent checks which binaries the node's daemons run.
const binaryCheckInterval = 5 * time.Second

// Inspector is a supervisor that also runs redfleet's daemons.
type Inspector interface {
	DaemonsWithDeletedBinary(ctx context.Context) ([]string, error)
}

// Deleted tracks the node's daemons that run a deleted binary. It is safe for concurrent use.
type Deleted struct {
	mu sync.Mutex
	// last is the result of the last check. confirmed are the units that the check before it found too: a package
	// upgrade restarts the agent first, and the other daemons a moment later.
	last, confirmed []string
}

// Watch checks the daemons until ctx is canceled.
func (d *Deleted) Watch(ctx context.Context, daemons Inspector) error {
	for {
		if ctxtime.Sleep(ctx, binaryCheckInterval) != nil {
			return nil
		}
		if found, err := daemons.DaemonsWithDeletedBinary(ctx); err == nil { // the agent's loop reports an unreachable systemd
			d.record(found)
		}
	}
}

func (d *Deleted) record(found []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.confirmed = slices.DeleteFunc(slices.Clone(found), func(unit string) bool { return !slices.Contains(d.last, unit) })
	d.last = found
}

// Units returns the units of those daemons.
func (d *Deleted) Units() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.confirmed
}
