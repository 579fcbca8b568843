package apply

import (
	"cmp"
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/tuning"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelTune labels a change to a setting that the spec leaves to redfleet.
const LabelTune effect.Label = "agent: adjust a default setting"

// Tune gives a running server temporary values, and restores the usual ones. It leaves any value alone that an operator has
// set. Each value is recorded first, so that it is restored after an interruption, even if CONFIG REWRITE has saved it.
func (a *Applier) Tune(ctx context.Context, t Target, m *converge.Memory, wanted tuning.Values) error {
	names, usual := tuning.Names(), tuning.Usual(t.Goal.Config)
	live, err := t.Redis.ConfigGet(ctx, names[:]...)
	if err != nil {
		return err
	}
	isOurs := func(i int) bool {
		is := live[names[i]]
		return usual[i] != "" && is != "" && (is == usual[i] || m.Tuned[i].Has(is))
	}
	if wanted[tuning.MaxMemoryAt] != "" && (!isOurs(tuning.BacklogAt) || !isOurs(tuning.MaxMemoryAt)) {
		wanted[tuning.BacklogAt], wanted[tuning.MaxMemoryAt] = "", "" // one never changes without the other
	}
	for _, i := range tuningOrder(live[tuning.MaxMemory], wanted, t.Goal.Settings > m.Settings) {
		name, is, to := names[i], live[names[i]], cmp.Or(wanted[i], usual[i])
		record := func(values converge.Tuned) error {
			m.Tuned[i] = values
			return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Tuned[i] = values })
		}
		ours := isOurs(i)
		if ours && is != to {
			if err = record(converge.Tuned{From: is, To: to}); err == nil {
				err = a.Effects.Do(ctx, LabelTune, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, name, to) })
			}
		}
		if err != nil {
			return err
		}
		if m.Tuned[i] == (converge.Tuned{}) || ours && wanted[i] != "" {
			continue
		}
		if ours {
			err = a.Effects.Do(ctx, LabelTune, func(ctx context.Context) error { return a.rewrite(ctx, t, name) })
		}
		if err == nil {
			err = record(converge.Tuned{})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tuningOrder returns the positions of the values to set. maxmemory rises before the backlog and falls after it, so that
// the data never has less room. Both are left to a pending change of settings, which orders them with the eviction policy.
func tuningOrder(liveLimit string, wanted tuning.Values, pending bool) (order []int) {
	for i := range wanted {
		if i != tuning.BacklogAt && i != tuning.MaxMemoryAt {
			order = append(order, i)
		}
	}
	switch {
	case pending:
		return order
	case redisconf.LessMemory(wanted[tuning.MaxMemoryAt], liveLimit) && wanted[tuning.MaxMemoryAt] != "":
		return append(order, tuning.MaxMemoryAt, tuning.BacklogAt)
	}
	return append(order, tuning.BacklogAt, tuning.MaxMemoryAt)
}
