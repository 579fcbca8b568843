package apply

import (
	"context"
	"strconv"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

const replicaPriority = "replica-priority"

// prefer notes first what is to be brought back.
func (a *Applier) prefer(ctx context.Context, s converge.Step, t Target) error {
	if err := a.remember(ctx, t.Goal.ID, func(m *converge.Memory) { m.PriorityBefore = s.Priority }); err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error {
		return t.Redis.ConfigSet(ctx, replicaPriority, strconv.Itoa(fleet.PreferredPriority))
	})
}

// unprefer leaves a priority that is another one by now, as 0 from a step just before. It has the file
// written too: Sentinel had the server write its priority down when it promoted it.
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
	return a.remember(ctx, t.Goal.ID, func(m *converge.Memory) { m.PriorityBefore = 0 })
}
