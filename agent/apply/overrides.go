package apply

import (
	"context"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
)

// levelMarker is the directive that marks a synchronous group. Its line stays in redis.conf when the level is lowered.
const levelMarker = "proc-title-template"

// overrides returns the overrides for the goal's durability level and engine.
func (a *Applier) overrides(g fleet.InstanceGoal) safeconf.Overrides {
	version := ""
	if eng, _ := a.Engine(g); eng.Version != nil {
		version = eng.Version.String()
	}
	return safeconf.ForGoal(&g, g.Engine, version)
}

// overrideFile replaces the unsafe values in redis.conf, whether from the spec, a custom template or a manual change.
func (a *Applier) overrideFile(g fleet.InstanceGoal, f *redisconf.File) {
	overrides := a.overrides(g)
	for _, name := range overrides.Names() {
		lines := f.Get(name)
		if name == safeconf.Propagation && len(lines) == 0 {
			lines = [][]string{{safeconf.PropagationDefault}}
		}
		for _, args := range lines {
			if safe, unsafe := overrides.Replace(name, strings.Join(args, " ")); unsafe {
				f.Set(name, safe)
			}
		}
	}
}

// overrideLive replaces a running server's unsafe values. It need not save them, because each start calls overrideFile.
func (a *Applier) overrideLive(ctx context.Context, s converge.Step, t Target) error {
	return a.Effects.Do(ctx, LabelSettings, func(ctx context.Context) error {
		for _, d := range s.Drift {
			if err := t.Redis.ConfigSet(ctx, d.Name, d.Want); err != nil {
				return fmt.Errorf("cannot replace the unsafe value %q of %s: %w", d.Is, d.Name, err)
			}
		}
		return nil
	})
}
