package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// binaryCheckInterval is how often the agent checks which binaries the node's daemons run.
const binaryCheckInterval = 5 * time.Second

// daemonInspector is a Supervisor that also runs redfleet's daemons.
type daemonInspector interface {
	DaemonsWithDeletedBinary(ctx context.Context) ([]string, error)
}

// deletedBinaries tracks the node's daemons that run a deleted binary. It is safe for concurrent use.
type deletedBinaries struct {
	mu sync.Mutex
	// last is the result of the last check. confirmed are the units that the check before it found too: a package
	// upgrade restarts the agent first, and the other daemons a moment later.
	last, confirmed []string
}

// watch checks the daemons until ctx is canceled.
func (d *deletedBinaries) watch(ctx context.Context, units Supervisor) error {
	daemons, ok := units.(daemonInspector)
	if !ok {
		return nil
	}
	for {
		if ctxtime.Sleep(ctx, binaryCheckInterval) != nil {
			return nil
		}
		if found, err := daemons.DaemonsWithDeletedBinary(ctx); err == nil { // the agent's loop reports an unreachable systemd
			d.record(found)
		}
	}
}

func (d *deletedBinaries) record(found []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.confirmed = slices.DeleteFunc(slices.Clone(found), func(unit string) bool { return !slices.Contains(d.last, unit) })
	d.last = found
}

func (d *deletedBinaries) units() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.confirmed
}
