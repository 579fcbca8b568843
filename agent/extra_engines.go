package agent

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
func (a *agent) scanExtraEngines(ctx context.Context) {
	b := &a.engines.extra
	if a.now().Sub(b.scannedAt) < engineScanInterval {
		return
	}
	b.scannedAt, b.modules = a.now(), engine.InstalledModules(a.cfg.ModulesDir)
	programs := engine.Programs(a.cfg.EnginesDir)
	if slices.Equal(programs, b.binaries) && (len(b.unusable) == 0 || a.now().Sub(b.probedAt) < engineSearchInterval) {
		return
	}
	found, unusable := engine.Installed(ctx, func(ctx context.Context, name, path string) (engine.Engine, error) {
		a.notify.Alive()
		return a.outside.FindEngine(ctx, name, path)
	}, programs)
	b.binaries, b.unusable, b.probedAt = programs, unusable, a.now()
	if !slices.EqualFunc(found, a.applier.Beside, sameBinary) {
		a.applier.Upgraded(a.applier.Engines, found)
		a.instances.resetExpected()
	}
}

func sameBinary(x, y engine.Engine) bool { return x.Server == y.Server && x.Version.Equal(y.Version) }

// fetchEngines downloads the goal's missing engines with apt, one at a time, in the background.
func (a *agent) fetchEngines(ctx context.Context) {
	b := &a.engines.extra
	if b.fetched != nil {
		select {
		case err := <-b.fetched:
			a.afterFetch(ctx, err)
		default:
			return
		}
	}
	lacking := a.missingEngines()
	maps.DeleteFunc(b.failed, func(e fleet.EngineSpec, _ failedFetch) bool { return !slices.Contains(lacking, e) })
	i := slices.IndexFunc(lacking, func(e fleet.EngineSpec) bool {
		return a.now().Sub(b.failed[e].at) >= b.failed[e].backoff
	})
	if i < 0 {
		return
	}
	want, done := lacking[i], make(chan error, 1)
	b.fetching, b.fetched = want, done
	go func() {
		done <- a.effects.Do(ctx, LabelFetch, func(ctx context.Context) error { return a.fetchEngine(ctx, want) })
		a.updates.wakeUp()
	}()
}

func (a *agent) missingEngines() (engines []fleet.EngineSpec) {
	if a.goal == nil {
		return nil
	}
	for _, g := range a.goal.Instances {
		if g.Fetch.Install != fleet.InstallApt || g.Assigned != fleet.Running {
			continue
		}
		if _, there := a.applier.Engine(fleet.InstanceGoal{Engine: g.Fetch.Name, EngineVersion: g.Fetch.Version}); !there {
			engines = append(engines, g.Fetch)
		}
	}
	return engines
}

func (a *agent) fetchEngine(ctx context.Context, e fleet.EngineSpec) error {
	if !e.Valid() { // e is used in paths that root writes to
		return errors.New("invalid engine name or version")
	}
	return a.platform.DownloadEngine(ctx, e, a.log)
}

// afterFetch records the result of a download. A failure produces one event per reason.
func (a *agent) afterFetch(ctx context.Context, err error) {
	b := &a.engines.extra
	b.fetched, b.scannedAt = nil, time.Time{}
	a.scanExtraEngines(ctx)
	if err == nil && !slices.Contains(a.missingEngines(), b.fetching) {
		a.pub.RecordEvent(fleet.Event{What: a.cfg.Node + " installed " + b.fetching.String(), Why: "downloaded with apt, as requested by the spec"})
		return
	}
	why := "apt downloaded an unusable binary"
	if err != nil {
		why = cmp.Or(errors.Unwrap(err), err).Error() // without the label
	}
	was := b.failed[b.fetching]
	if was.reason != why {
		a.pub.RecordEvent(fleet.Event{What: a.cfg.Node + " could not download " + b.fetching.String(), Why: why})
	}
	if b.failed == nil {
		b.failed = map[fleet.EngineSpec]failedFetch{}
	}
	b.failed[b.fetching] = failedFetch{reason: why, at: a.now(),
		backoff: min(max(fetchBackoffMin, 2*was.backoff), fetchBackoffMax)}
}

// extraEnginesReport lists the usable engines, newest first, followed by the others and their errors.
func (a *agent) extraEnginesReport() (out []fleet.EngineReport) {
	for _, e := range a.applier.Beside {
		out = append(out, fleet.EngineReport{Name: e.Name, Version: e.Version.String()})
	}
	out = append(out, a.engines.extra.unusable...)
	for _, e := range slices.SortedFunc(maps.Keys(a.engines.extra.failed), func(x, y fleet.EngineSpec) int {
		return strings.Compare(x.String(), y.String())
	}) {
		out = append(out, fleet.EngineReport{Name: e.Name, Version: e.Version, Problem: a.engines.extra.failed[e].reason})
	}
	return out
}
