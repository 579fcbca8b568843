package engines

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelFetch labels an engine download, which occurs only if the spec requests it.
const LabelFetch effect.Label = "agent: have apt fetch an engine"

const (
	// engineScanInterval is the interval between scans of the engines directory.
	engineScanInterval = 10 * time.Second
	// fetchBackoffMin is the initial backoff after apt fails. It doubles up to fetchBackoffMax.
	fetchBackoffMin = 30 * time.Second
	fetchBackoffMax = 30 * time.Minute
)

// extraEngines tracks the engines installed alongside the system's, and their downloads.
type extraEngines struct {
	scannedAt, probedAt time.Time
	binaries            []engine.Program
	unusable            []fleet.EngineReport
	// modules lists the modules that the node has.
	modules []string
	// fetching is the engine being downloaded while fetched is non-nil.
	fetching fleet.EngineSpec
	fetched  chan error
	failed   map[fleet.EngineSpec]failedFetch
}

type failedFetch struct {
	reason  string
	at      time.Time
	backoff time.Duration
}

// scanExtraEngines scans the directories of engines and modules. It runs the binaries only if they changed or were
// unusable.
func (inv *Inventory) scanExtraEngines(ctx context.Context) {
	b := &inv.extra
	if inv.Now().Sub(b.scannedAt) < engineScanInterval {
		return
	}
	b.scannedAt, b.modules = inv.Now(), engine.InstalledModules(inv.Config.ModulesDir)
	programs := engine.Programs(inv.Config.EnginesDir)
	if slices.Equal(programs, b.binaries) && (len(b.unusable) == 0 || inv.Now().Sub(b.probedAt) < engineSearchInterval) {
		return
	}
	found, unusable := engine.Installed(ctx, func(ctx context.Context, name, path string) (engine.Engine, error) {
		inv.Alive()
		return inv.Find(ctx, name, path)
	}, programs)
	b.binaries, b.unusable, b.probedAt = programs, unusable, inv.Now()
	if !slices.EqualFunc(found, inv.Applier.Beside, sameBinary) {
		inv.Applier.Upgraded(inv.Applier.Engines, found)
		inv.Changed()
	}
}

func sameBinary(x, y engine.Engine) bool { return x.Server == y.Server && x.Version.Equal(y.Version) }

// fetchEngines downloads the goal's missing engines with apt, one at a time, in the background.
func (inv *Inventory) fetchEngines(ctx context.Context, goal *fleet.Goal) {
	b := &inv.extra
	if b.fetched != nil {
		select {
		case err := <-b.fetched:
			inv.afterFetch(ctx, goal, err)
		default:
			return
		}
	}
	lacking := inv.missingEngines(goal)
	maps.DeleteFunc(b.failed, func(e fleet.EngineSpec, _ failedFetch) bool { return !slices.Contains(lacking, e) })
	i := slices.IndexFunc(lacking, func(e fleet.EngineSpec) bool {
		return inv.Now().Sub(b.failed[e].at) >= b.failed[e].backoff
	})
	if i < 0 {
		return
	}
	want, done := lacking[i], make(chan error, 1)
	b.fetching, b.fetched = want, done
	go func() {
		done <- inv.Effects.Do(ctx, LabelFetch, func(ctx context.Context) error { return inv.fetchEngine(ctx, want) })
		inv.Wake()
	}()
}

func (inv *Inventory) missingEngines(goal *fleet.Goal) (engines []fleet.EngineSpec) {
	if goal == nil {
		return nil
	}
	for _, g := range goal.Instances {
		if g.Fetch.Install != fleet.InstallApt || g.Assigned != fleet.Running {
			continue
		}
		if _, there := inv.Applier.Engine(fleet.InstanceGoal{Engine: g.Fetch.Name, EngineVersion: g.Fetch.Version}); !there {
			engines = append(engines, g.Fetch)
		}
	}
	return engines
}

func (inv *Inventory) fetchEngine(ctx context.Context, e fleet.EngineSpec) error {
	if !e.Valid() { // e is used in paths that root writes to
		return errors.New("invalid engine name or version")
	}
	return inv.Download(ctx, e, inv.Log)
}

// afterFetch records the result of a download. A failure produces one event per reason.
func (inv *Inventory) afterFetch(ctx context.Context, goal *fleet.Goal, err error) {
	b := &inv.extra
	b.fetched, b.scannedAt = nil, time.Time{}
	inv.scanExtraEngines(ctx)
	if err == nil && !slices.Contains(inv.missingEngines(goal), b.fetching) {
		inv.Report(fleet.Event{What: inv.Config.Node + " installed " + b.fetching.String(), Why: "downloaded with apt, as requested by the spec"})
		return
	}
	why := "apt downloaded an unusable binary"
	if err != nil {
		why = cmp.Or(errors.Unwrap(err), err).Error() // without the label
	}
	was := b.failed[b.fetching]
	if was.reason != why {
		inv.Report(fleet.Event{What: inv.Config.Node + " could not download " + b.fetching.String(), Why: why})
	}
	if b.failed == nil {
		b.failed = map[fleet.EngineSpec]failedFetch{}
	}
	b.failed[b.fetching] = failedFetch{reason: why, at: inv.Now(),
		backoff: min(max(fetchBackoffMin, 2*was.backoff), fetchBackoffMax)}
}

// extraEnginesReport lists the usable engines, newest first, followed by the others and their errors.
func (inv *Inventory) extraEnginesReport() (out []fleet.EngineReport) {
	for _, e := range inv.Applier.Beside {
		out = append(out, fleet.EngineReport{Name: e.Name, Version: e.Version.String()})
	}
	out = append(out, inv.extra.unusable...)
	for _, e := range slices.SortedFunc(maps.Keys(inv.extra.failed), func(x, y fleet.EngineSpec) int {
		return strings.Compare(x.String(), y.String())
	}) {
		out = append(out, fleet.EngineReport{Name: e.Name, Version: e.Version, Problem: inv.extra.failed[e].reason})
	}
	return out
}
