package metrics

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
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
