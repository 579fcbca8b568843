package apply

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelSetBack labels reverting drift. It is opt-in, and so is not in Labels.
const LabelSetBack effect.Label = "agent: set back what was changed by hand"

// SetBack reverts and persists one setting, unless it has changed again since it was observed. done
// may be true even with an error.
func (a *Applier) SetBack(ctx context.Context, d fleet.Drifted, t Target) (done bool, err error) {
	err = a.Effects.Do(ctx, LabelSetBack, func(ctx context.Context) error {
		if t.Sentinel != nil {
			err := t.Sentinel.SetOption(ctx, t.Goal.Monitor.MasterName, d.Name, d.Want)
			done = err == nil
			return err
		}
		if t.Redis == nil {
			return nil // exited since planning
		}
		live, err := t.Redis.ConfigGet(ctx, d.Name)
		if err != nil || live[d.Name] != d.Is {
			return err
		}
		if err := t.Redis.ConfigSet(ctx, d.Name, d.Want); err != nil {
			return err
		}
		done = true
		return a.rewrite(ctx, t, redisconf.Canonical(d.Name))
	})
	return done, err
}
