package apply

import (
	"context"
	"strconv"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

const replicaPriority = "replica-priority"

// prefer records the priority to restore, and then sets the preferred priority.
func (a *Applier) prefer(ctx context.Context, s converge.Step, t Target) error {
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.PriorityBefore = s.Priority }); err != nil {
		return err
	}
	return a.configSet(ctx, LabelPriority, t, replicaPriority, strconv.Itoa(fleet.PreferredPriority))
}

// unprefer restores the priority unless it has changed since, for example to 0. It also rewrites
// the file, because a promotion by Sentinel persists the preferred priority.
func (a *Applier) unprefer(ctx context.Context, s converge.Step, t Target) error {
	err := a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error {
		now, err := t.Redis.ConfigGet(ctx, replicaPriority)
		if err == nil && now[replicaPriority] == strconv.Itoa(fleet.PreferredPriority) {
			err = t.Redis.ConfigSet(ctx, replicaPriority, strconv.Itoa(s.Priority))
		}
		if err != nil {
			return err
		}
		return a.rewrite(ctx, t, replicaPriority)
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.PriorityBefore = 0 })
}
