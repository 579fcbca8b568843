package apply

import (
	"context"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// LabelSetBack comes only where a spec asks for it, and is not among Labels.
const LabelSetBack effect.Label = "agent: set back what was changed by hand"

// SetBack gives one setting its value again, and writes that down. It is not done where the setting has changed since it
// was seen, and can be done beside an error.
func (a *Applier) SetBack(ctx context.Context, d fleet.Drifted, t Target) (done bool, err error) {
	err = a.Effects.Do(ctx, LabelSetBack, func(ctx context.Context) error {
		if t.Sentinel != nil {
			err := t.Sentinel.SetOption(ctx, t.Goal.Monitor.MasterName, d.Name, d.Want)
			done = err == nil
			return err
		}
		if t.Redis == nil {
			return nil // it ended since the decision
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
