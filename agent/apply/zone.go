package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// ErrZoneName is returned for a zone that Valkey would accept, and then write unescaped to INFO or nodes.conf.
var ErrZoneName = errors.New("the node's zone is not announced")

// announcedZone returns the value for the directive, which is empty if the goal has no usable zone.
func announcedZone(g fleet.InstanceGoal) (string, error) {
	switch {
	case strings.ContainsFunc(g.Zone, unicode.IsControl):
		return "", fmt.Errorf("%w: it contains a line break or another control character; correct zone in agent.toml",
			ErrZoneName)
	case g.Cluster != nil && !nodesconf.ValidZone(g.Zone):
		return "", fmt.Errorf("%w: Valkey cannot store %q in nodes.conf; for zone in agent.toml, %s",
			ErrZoneName, g.Zone, nodesconf.ZoneRule)
	}
	return g.Zone, nil
}

// specSetsZone reports whether [group.config] has the directive. It then applies, which matters while a group changes
// from that to announce_zone.
func specSetsZone(g fleet.InstanceGoal) bool { return g.Config.Value(fleet.ZoneDirective) != "" }

// setZone makes a server announce its zone from the start, because clients read it only when they connect. It removes
// the directive, which any CONFIG REWRITE saves, if the engine might reject it or the zone is unusable. The binary is
// queried without a cache, because a package upgrade can replace it at any time.
func (a *Applier) setZone(ctx context.Context, g fleet.InstanceGoal, f *redisconf.File) {
	zone, unusable := announcedZone(g)
	if specSetsZone(g) || zone == "" && len(f.Get(fleet.ZoneDirective)) == 0 {
		return
	}
	var defaults map[string]string
	if eng, _ := a.Engine(g); g.Engine == fleet.EngineValkey {
		defaults, _ = eng.Defaults(ctx) // after an error, AnnounceZone sets it live
	}
	if _, known := defaults[fleet.ZoneDirective]; !known || unusable != nil {
		f.Remove(fleet.ZoneDirective)
	} else if zone != "" {
		f.Set(fleet.ZoneDirective, zone)
	}
}

// AnnounceZone sets a running server's zone if its engine has the directive, or clears it once the goal has none.
func (a *Applier) AnnounceZone(ctx context.Context, t Target, m *converge.Memory) (changed bool, err error) {
	record := func(announces bool) error {
		if m.AnnouncesZone == announces {
			return nil
		}
		m.AnnouncesZone = announces
		return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.AnnouncesZone = announces })
	}
	live, err := t.Redis.ConfigGet(ctx, fleet.ZoneDirective)
	if err != nil {
		return false, err
	}
	is, known := live[fleet.ZoneDirective]
	if !known || specSetsZone(t.Goal) {
		return false, record(false)
	}
	zone, unusable := announcedZone(t.Goal)
	if err := record(true); err != nil {
		return false, err
	}
	if changed = is != zone; changed {
		err = a.Effects.Do(ctx, LabelSettings, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, fleet.ZoneDirective, zone) })
	}
	if err != nil || zone != "" || unusable != nil && !changed {
		return changed, errors.Join(err, unusable)
	}
	// The next start would otherwise load the old zone from redis.conf.
	if err = a.Effects.Do(ctx, LabelSettings, func(ctx context.Context) error { return a.rewrite(ctx, t, fleet.ZoneDirective) }); err != nil {
		return changed, err
	}
	return changed, errors.Join(record(unusable != nil), unusable)
}
