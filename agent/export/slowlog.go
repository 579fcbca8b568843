package export

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
)

// SlowLog returns the newest entries of a target's slow log, without arguments. It returns none for other addresses.
func (e *Exporter) SlowLog(ctx context.Context, addr fleet.Addr) ([]stats.SlowEntry, error) {
	e.mu.Lock()
	targets := e.targets
	e.mu.Unlock()
	i := slices.IndexFunc(targets, func(t Target) bool { return t.Addr == addr })
	if i < 0 {
		return nil, nil
	}
	l := e.takeClient(targets[i])
	defer e.returnClient(l)
	return l.client.SlowCommands(ctx, stats.SlowEntries, false)
}
