package metrics

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

// Target returns the target at an address.
func (e *Exporter) Target(addr fleet.Addr) (_ Target, found bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := slices.IndexFunc(e.targets, func(t Target) bool { return t.Addr == addr }); i >= 0 {
		return e.targets[i], true
	}
	return Target{}, false
}

// Connections lists a target's clients. It uses the idle connection, which also works at maxclients, unless another
// call has taken it.
func (e *Exporter) Connections(ctx context.Context, t Target) (traffic.ServerSample, error) {
	l := e.takeClient(t)
	defer e.returnClient(l)
	return l.client.ListConnections(context.WithoutCancel(ctx)) // a cancellation would close the connection
}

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
