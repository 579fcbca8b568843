package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// engineSearchInterval is the minimum interval between engine searches.
const engineSearchInterval = time.Minute

// engineInventory tracks the searches for engines. The engines that were found are in the applier.
type engineInventory struct {
	reports []fleet.EngineReport
	// searchedAt is the time of the last search for missing engines, and versionsCheckedAt of the last version
	// check of all engines.
	searchedAt, versionsCheckedAt time.Time
	extra                         extraEngines
}

// findEngines detects the installed engines and updates their reports. Detection runs the binary,
// so known engines are rechecked only on request. A known engine that does not respond, as on a
// busy node, is kept.
func (a *agent) findEngines(ctx context.Context, known map[string]engine.Engine, recheck bool) map[string]engine.Engine {
	found := map[string]engine.Engine{}
	a.engines.reports = nil
	for _, name := range fleet.Engines() {
		was, is := known[name]
		e, err := was, error(nil)
		if !is || recheck {
			e, err = a.findEngine(ctx, name)
		}
		if is && err != nil && !errors.Is(err, engine.ErrMissing) && !errors.Is(err, engine.ErrOther) && !errors.Is(err, engine.ErrTooOld) {
			e, err = was, nil
		}
		switch {
		case err == nil:
			found[name] = e
			a.engines.reports = append(a.engines.reports, fleet.EngineReport{Name: name, Version: e.Version.String()})
		case a.cfg.EnginePaths().Server(name) != "" || !errors.Is(err, engine.ErrMissing):
			a.engines.reports = append(a.engines.reports, fleet.EngineReport{Name: name, Problem: err.Error()})
		}
	}
	if len(a.engines.reports) == 0 {
		a.engines.reports = append(a.engines.reports, fleet.EngineReport{Name: fleet.EngineRedis,
			Problem: fmt.Sprintf("neither redis-server nor valkey-server is installed on %s: apt-get install redis-server", a.cfg.Node)})
	}
	return found
}

func (a *agent) findEngine(ctx context.Context, name string) (engine.Engine, error) {
	return a.outside.FindEngine(ctx, name, a.cfg.EnginePaths().Server(name))
}

// refreshEngines detects newly installed engines and, if upgraded is set, version changes.
func (a *agent) refreshEngines(ctx context.Context, upgraded bool) {
	last := &a.engines.searchedAt
	if upgraded {
		last = &a.engines.versionsCheckedAt
	}
	if a.now().Sub(*last) < engineSearchInterval {
		return
	}
	*last = a.now()
	found := a.findEngines(ctx, a.applier.Engines, upgraded)
	if maps.EqualFunc(found, a.applier.Engines, sameBinary) {
		return
	}
	a.applier.Upgraded(found, a.applier.Beside)
	a.instances.resetExpected()
}

// sameEngine reports whether a server runs the installed engine version. Its expected settings can
// be computed only in that case.
func (a *agent) sameEngine(ctx context.Context, g fleet.InstanceGoal, running string) bool {
	same := func() bool {
		e, found := a.applier.Engine(g)
		return found && e.Version.String() == running
	}
	if !same() {
		a.refreshEngines(ctx, true)
	}
	return same()
}
