package apply

import (
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

// prepareRequestedResync sets a replica's files aside if an operator has requested a full sync. If no master responds,
// the copy may be needed, so the server loads it and the request fails.
func (a *Applier) prepareRequestedResync(ctx context.Context, s converge.Step, t Target) (_ converge.Step, err error) {
	if t.Goal.Resync == "" {
		return s, nil
	}
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil || !converge.ResyncRequested(&t.Goal, m) {
		return s, err
	}
	start := fleet.ResyncStart{Request: t.Goal.Resync, NoMaster: !canResync(s)}
	if !start.NoMaster {
		if s, err = a.putDataAside(ctx, s, t); err != nil {
			return s, err
		}
	}
	return s, a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Resync = start })
}
