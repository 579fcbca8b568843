package apply

import (
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelSyncLoop labels stopping a replica that keeps requesting full syncs.
const LabelSyncLoop effect.Label = "agent: stop a replica in a sync loop"

// endSyncLoop records the loop first, so that the fence holds the replica once it has stopped. The replica
// stops without a last snapshot: its master has the data, and it would refuse to stop if its disk is the cause (hazard D2).
func (a *Applier) endSyncLoop(ctx context.Context, s converge.Step, t Target) error {
	if t.Redis == nil {
		return nil // exited since planning
	}
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.SyncLoop = s.SyncLoop }); err != nil {
		return err
	}
	if err := a.Effects.Do(ctx, LabelSyncLoop, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, "save", "") }); err != nil {
		return err
	}
	return a.stopForRestart(ctx, LabelSyncLoop, t)
}
