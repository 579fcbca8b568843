// Package engines finds the node's engines and modules, downloads those that the goal lacks, and passes them to the applier.
package engines

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// engineSearchInterval is the minimum interval between engine searches.
const engineSearchInterval = time.Minute

// Inventory tracks the searches for engines. The engines that it finds are in the applier. Only the agent's main loop may
// use it, except for FindByName.
type Inventory struct {
	Config   specfile.AgentConfig
	Applier  *apply.Applier
	Find     engine.Finder
	Download func(context.Context, fleet.EngineSpec, logrus.FieldLogger) error
	Effects  effect.Runner
	Log      logrus.FieldLogger
	Now      func() time.Time
	Report   func(fleet.Event)
	// Alive is called before each slow query, Changed when the engines have changed, and Wake when a download has ended.
	Alive, Changed, Wake func()

	reports []fleet.EngineReport
	// searchedAt is the time of the last search for missing engines, and versionsCheckedAt of the last version
	// check of all engines.
	searchedAt, versionsCheckedAt time.Time
	extra                         extraEngines
}

// Detect finds the system's engines for the first time.
func (inv *Inventory) Detect(ctx context.Context) {
	inv.Applier.Engines = inv.findEngines(ctx, nil, true)
	inv.searchedAt = inv.Now()
}

// Update looks for new engines and modules when that is due, and downloads those that goal lacks. goal may be nil.
func (inv *Inventory) Update(ctx context.Context, goal *fleet.Goal) {
	if len(inv.Applier.Engines) < len(fleet.Engines()) {
		inv.refreshEngines(ctx, false)
	}
	inv.scanExtraEngines(ctx)
	inv.fetchEngines(ctx, goal)
}

// Recheck queries the versions of the system's engines immediately.
func (inv *Inventory) Recheck(ctx context.Context) {
	inv.versionsCheckedAt = time.Time{}
	inv.refreshEngines(ctx, true)
}

// AddTo adds the engines and modules to a report.
func (inv *Inventory) AddTo(r *fleet.Report) {
	r.Engines, r.OtherEngines, r.Modules = inv.reports, inv.extraEnginesReport(), inv.extra.modules
}

// findEngines detects the installed engines and updates their reports. Detection runs the binary,
// so known engines are rechecked only on request. A known engine that does not respond, as on a
// busy node, is kept.
func (inv *Inventory) findEngines(ctx context.Context, known map[string]engine.Engine, recheck bool) map[string]engine.Engine {
	found := map[string]engine.Engine{}
	inv.reports = nil
	for _, name := range fleet.Engines() {
		was, is := known[name]
		e, err := was, error(nil)
		if !is || recheck {
			e, err = inv.FindByName(ctx, name)
		}
		if is && err != nil && !errors.Is(err, engine.ErrMissing) && !errors.Is(err, engine.ErrOther) && !errors.Is(err, engine.ErrTooOld) {
			e, err = was, nil
		}
		switch {
		case err == nil:
			found[name] = e
			inv.reports = append(inv.reports, fleet.EngineReport{Name: name, Version: e.Version.String()})
		case inv.Config.EnginePaths().Server(name) != "" || !errors.Is(err, engine.ErrMissing):
			inv.reports = append(inv.reports, fleet.EngineReport{Name: name, Problem: err.Error()})
		}
	}
	if len(inv.reports) == 0 {
		inv.reports = append(inv.reports, fleet.EngineReport{Name: fleet.EngineRedis,
			Problem: fmt.Sprintf("neither redis-server nor valkey-server is installed on %s: apt-get install redis-server", inv.Config.Node)})
	}
	return found
}

// FindByName queries the system's engine of that name. It is safe for concurrent use.
func (inv *Inventory) FindByName(ctx context.Context, name string) (engine.Engine, error) {
	return inv.Find(ctx, name, inv.Config.EnginePaths().Server(name))
}

// refreshEngines detects newly installed engines and, if upgraded is set, version changes.
func (inv *Inventory) refreshEngines(ctx context.Context, upgraded bool) {
	last := &inv.searchedAt
	if upgraded {
		last = &inv.versionsCheckedAt
	}
	if inv.Now().Sub(*last) < engineSearchInterval {
		return
	}
	*last = inv.Now()
	found := inv.findEngines(ctx, inv.Applier.Engines, upgraded)
	if maps.EqualFunc(found, inv.Applier.Engines, sameBinary) {
		return
	}
	inv.Applier.Upgraded(found, inv.Applier.Beside)
	inv.Changed()
}

// IsInstalled reports whether a server runs the installed engine version. Its expected settings can
// be computed only in that case.
func (inv *Inventory) IsInstalled(ctx context.Context, g fleet.InstanceGoal, running string) bool {
	same := func() bool {
		e, found := inv.Applier.Engine(g)
		return found && e.Version.String() == running
	}
	if !same() {
		inv.refreshEngines(ctx, true)
	}
	return same()
}
