package settings

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
)

// warningInterval is the minimum time between two equal warnings about an instance's directives.
const warningInterval = time.Hour

// checkSettings adds a running instance's drift and unsafe settings to the facts. An unsafe value is about to be
// replaced, so it does not count as drift.
func (k *Checker) checkSettings(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen, drift []fleet.Drifted) {
	server, _ := k.Observer.Connections(g.ID)
	if server == nil || s.Info == nil || s.Info.Loading || s.Unmoved {
		k.checkDrift(g, s, drift)
		return
	}
	overrides := safeconf.ForGoal(&g, s.Info.Engine, s.Info.Version)
	k.checkDrift(g, s, slices.DeleteFunc(slices.Clone(drift), func(d fleet.Drifted) bool {
		_, unsafe := overrides.Replace(d.Name, d.Is)
		return unsafe
	}))
	if _, affected := overrides[safeconf.DualChannel]; affected {
		k.checkAOFGap(g, s)
	}
	if g.Settings > s.Facts.Memory.Settings && g.Restart <= s.Facts.Memory.Restarted {
		return // the change that is being applied includes the overrides
	}
	live, _ := server.ConfigGet(ctx, overrides.Names()...) // the next poll repeats it
	for _, name := range slices.Sorted(maps.Keys(live)) {
		if safe, unsafe := overrides.Replace(name, live[name]); unsafe {
			s.Facts.Drift.Unsafe = append(s.Facts.Drift.Unsafe, fleet.Drifted{Name: name, Is: live[name], Want: safe})
			k.Warn(g, fmt.Sprintf("overriding %s with %q", name, safe),
				fmt.Sprintf("with %q, %s", live[name], overrides[name].Risk))
		}
	}
}

// warnOfUnclassified reports the directives of a newer engine. Those of modules are left to the spec's check.
func (k *Checker) warnOfUnclassified(g fleet.InstanceGoal, expected map[string]string) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(expected)), func(name string) bool {
		return g.Config.Value(name) != ""
	})
	if unknown := safeconf.Unclassified(g.Config, names); len(unknown) > 0 {
		k.Warn(g, "the engine has directives that redfleet does not know: "+strings.Join(unknown, ", "),
			"they may affect the group's durability; upgrade redfleet, or use a tested engine version")
	}
}

// Warn logs a warning about an instance's settings and records it as an event, at most once per warningInterval.
func (k *Checker) Warn(g fleet.InstanceGoal, what, why string) {
	state := k.drift.Of(g.ID)
	if k.Now().Sub(state.warnedAt[what]) < warningInterval {
		return
	}
	if state.warnedAt == nil {
		state.warnedAt = map[string]time.Time{}
	}
	state.warnedAt[what] = k.Now()
	k.Log.WithField("instance", g.ID).Warnf("%s: %s", what, why)
	k.Report(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s: %s", g.ID, k.Node, what), Why: why})
}
