package agent

import (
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
	// besideAgain is the interval between scans of the engines directory.
	besideAgain = 10 * time.Second
	// fetchAgain is the initial backoff after apt fails. It doubles up to fetchAtLeast.
	fetchAgain   = 30 * time.Second
	fetchAtLeast = 30 * time.Minute
)

// beside tracks the engines installed alongside the system's, and their downloads.
type beside struct {
	at, askedAt time.Time
	programs    []engine.Program
	unusable    []fleet.EngineReport
	// fetching is the engine being downloaded while fetched is non-nil.
	fetching fleet.EngineSpec
	fetched  chan error
	failed   map[fleet.EngineSpec]failedFetch
}

type failedFetch struct {
	why   string
	at    time.Time
	pause time.Duration
}

// lookBeside scans the engines directory. It runs the binaries only if they changed or were
// unusable.
func (a *agent) lookBeside(ctx context.Context) {
	b := &a.engines.beside
	if a.now().Sub(b.at) < besideAgain {
		return
	}
	b.at = a.now()
	programs := engine.Programs(a.cfg.EnginesDir)
	if slices.Equal(programs, b.programs) && (len(b.unusable) == 0 || a.now().Sub(b.askedAt) < enginesAgain) {
		return
	}
	found, unusable := engine.Beside(ctx, func(ctx context.Context, name, path string) (engine.Engine, error) {
		a.notify.Alive()
		return a.outside.FindEngine(ctx, name, path)
	}, programs)
	b.programs, b.unusable, b.askedAt = programs, unusable, a.now()
	if !slices.EqualFunc(found, a.applier.Beside, sameProgram) {
		a.applier.Upgraded(a.applier.Engines, found)
		a.instances.resetExpected()
	}
}

func sameProgram(x, y engine.Engine) bool { return x.Server == y.Server && x.Version.Equal(y.Version) }

// fetchEngines downloads the goal's missing engines with apt, one at a time, in the background.
func (a *agent) fetchEngines(ctx context.Context) {
	b := &a.engines.beside
	if b.fetched != nil {
		select {
		case err := <-b.fetched:
			a.afterFetch(ctx, err)
		default:
			return
		}
	}
	lacking := a.lacking()
	maps.DeleteFunc(b.failed, func(e fleet.EngineSpec, _ failedFetch) bool { return !slices.Contains(lacking, e) })
	i := slices.IndexFunc(lacking, func(e fleet.EngineSpec) bool { return a.now().Sub(b.failed[e].at) >= b.failed[e].pause })
	if i < 0 {
		return
	}
	want, done := lacking[i], make(chan error, 1)
	b.fetching, b.fetched = want, done
	go func() {
		done <- a.effects.Do(ctx, LabelFetch, func(ctx context.Context) error { return a.fetch(ctx, want) })
		a.offers.wakeUp()
	}()
}

func (a *agent) lacking() (engines []fleet.EngineSpec) {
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

func (a *agent) fetch(ctx context.Context, e fleet.EngineSpec) error {
	if !e.Valid() { // e is used in paths that root writes to
		return errors.New("invalid engine name or version")
	}
	return a.platform.DownloadEngine(ctx, e, a.log)
}

// afterFetch records the result of a download. A failure produces one event per reason.
func (a *agent) afterFetch(ctx context.Context, err error) {
	b := &a.engines.beside
	b.fetched, b.at = nil, time.Time{}
	a.lookBeside(ctx)
	if err == nil && !slices.Contains(a.lacking(), b.fetching) {
		a.pub.Tell(fleet.Event{What: a.cfg.Node + " installed " + b.fetching.String(), Why: "downloaded with apt, as requested by the spec"})
		return
	}
	why := "apt downloaded an unusable binary"
	if err != nil {
		why = strings.TrimPrefix(err.Error(), string(LabelFetch)+": ")
	}
	was := b.failed[b.fetching]
	if was.why != why {
		a.pub.Tell(fleet.Event{What: a.cfg.Node + " could not download " + b.fetching.String(), Why: why})
	}
	if b.failed == nil {
		b.failed = map[fleet.EngineSpec]failedFetch{}
	}
	b.failed[b.fetching] = failedFetch{why: why, at: a.now(), pause: min(max(fetchAgain, 2*was.pause), fetchAtLeast)}
}

// besideReport lists the usable engines, newest first, followed by the others and their errors.
func (a *agent) besideReport() (out []fleet.EngineReport) {
	for _, e := range a.applier.Beside {
		out = append(out, fleet.EngineReport{Name: e.Name, Version: e.Version.String()})
	}
	out = append(out, a.engines.beside.unusable...)
	for _, e := range slices.SortedFunc(maps.Keys(a.engines.beside.failed), func(x, y fleet.EngineSpec) int { return strings.Compare(x.String(), y.String()) }) {
		out = append(out, fleet.EngineReport{Name: e.Name, Version: e.Version, Problem: a.engines.beside.failed[e].why})
	}
	return out
}
