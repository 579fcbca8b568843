package metrics

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
)

// SlowLog returns the newest entries of a target's slow log, without arguments. It returns none for other addresses.
func (e *Exporter) SlowLog(ctx context.Context, addr fleet.Addr) ([]stats.SlowEntry, error) {
	t, found := e.Target(addr)
	if !found {
		return nil, nil
	}
	l := e.takeClient(t)
	defer e.returnClient(l)
	return l.client.SlowCommands(ctx, stats.SlowEntries, false)
}
