package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/kept"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// LabelReplay labels the replacement of a stopped server's AOF with a snapshot of its data.
const LabelReplay effect.Label = "agent: replace the AOF with a snapshot of its data"

const (
	// replayDir is the directory of the scratch server, in that of the instance.
	replayDir = "replay"
	// A replay that takes longer than replayTimeout, plus a second for each replayRate bytes, counts as hung.
	replayTimeout, replayRate = 2 * time.Minute, 1 << 20
)

// Replay keeps an engine from changing data when it starts from an AOF (hazard E7). It replaces the AOF with the final
// snapshot, or with the result of replaying the AOF as restore does.
type Replay struct {
	converge.Replay
	applier *Applier
	goal    fleet.InstanceGoal
	engine  engine.Engine
	// onLoad is set if the engine has a bug that a replay avoids.
	onLoad bool
}

// ReplayFor returns the Replay that must precede a start, or nil.
func (a *Applier) ReplayFor(s converge.Step, g fleet.InstanceGoal) *Replay {
	eng, _ := a.Engine(g)
	if !s.Replay.Wanted || eng.Version == nil {
		return nil
	}
	onLoad := slices.ContainsFunc(fleet.EngineBugs(), func(b fleet.EngineBug) bool {
		return b.OnLoad && b.Affects(fleet.EngineReport{Name: eng.Name, Version: eng.Version.String()})
	})
	if !onLoad && !(s.Replay.FinalSnapshot && s.Replay.MetEngineBug) {
		return nil
	}
	return &Replay{Replay: s.Replay, applier: a, goal: g, engine: eng, onLoad: onLoad}
}

// Run can take minutes, in which the server must stay down. It may run alongside the steps of other instances. The
// server can start whatever the outcome, which the event describes. The event is zero if there was nothing to do.
func (r *Replay) Run(ctx context.Context) fleet.Event {
	a := r.applier
	dir, server := Dir(a.DataDir, r.goal.ID), fmt.Sprintf("%s on %s", r.goal.ID, a.Node)
	var source, keptIn string
	var failed error
	err := a.Effects.Do(ctx, LabelReplay, func(ctx context.Context) error {
		work := filepath.Join(dir, replayDir)
		if err := os.RemoveAll(work); err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(work) }() // otherwise the start removes it
		source, keptIn, failed = r.replace(ctx, dir, work)
		return nil
	})
	switch err = cmp.Or(failed, err); {
	case ctx.Err() != nil, err == nil && source == "":
		return fleet.Event{}
	case err != nil:
		why := fmt.Sprintf("the replay failed: %v", err)
		if keptIn, err = kept.Preserve(dir, time.Now()); err == nil {
			why += "; the files are kept; " + kept.Advice(keptIn)
		}
		return fleet.Event{Group: r.goal.Group, Why: why,
			What: server + " loads its AOF directly, although a known engine bug can then change its data"}
	}
	return fleet.Event{Group: r.goal.Group, What: server + " starts from " + source,
		Why: "the engine has a known bug that can change data when it loads an AOF; the old files are in " + keptIn}
}

// replace replaces the AOF if that is necessary, and returns what it has used and where the old files are kept.
func (r *Replay) replace(ctx context.Context, dir, work string) (source, keptIn string, _ error) {
	names := rdb.DefaultNames()
	files, err := rdb.Inspect(dir, names)
	if err != nil || !files.Replaceable() {
		return "", "", nil // the start reports the error
	}
	_, _, size := files.AOFExtent()
	size = max(size, files.Dataset().Memory, files.Aux.UsedMem)
	ctx, cancel := context.WithTimeout(ctx, replayTimeout+time.Duration(size/replayRate)*time.Second)
	defer cancel()
	var aof tempserver.Files
	if aof.Base, aof.Increments, err = rdb.Listed(filepath.Join(dir, names.AOFDir, names.AOF+".manifest")); err != nil {
		return "", "", err
	}
	replays := r.onLoad && r.prepareLog(ctx, files, aof.Increments)
	useFinal := r.FinalSnapshot && files.Aux.Complete && (replays || r.MetEngineBug)
	if !replays && !useFinal {
		return "", "", nil
	}
	eng, err := r.prepareScratch(ctx, dir, work)
	if err != nil {
		return "", "", err
	}
	var snapshot string
	if useFinal {
		source = "its final snapshot"
		snapshot, err = tempserver.Compact(ctx, eng, tempserver.Files{Base: filepath.Join(dir, names.RDB)}, work)
	}
	if replays && (!useFinal || err != nil) {
		source = "a replay of its AOF"
		snapshot, err = tempserver.Compact(ctx, eng, aof, work)
	}
	if err == nil {
		files, err = rdb.Inspect(dir, names)
	}
	if err == nil {
		keptIn, err = kept.Preserve(dir, time.Now())
	}
	if err != nil {
		return "", "", err
	}
	return source, keptIn, files.ReplaceAOF(dir, names, snapshot)
}

// prepareLog reports whether the increments need a replay, and then drops what a crash has left at their end, as the
// engine would. It leaves other damage to the engine, which refuses to start.
func (r *Replay) prepareLog(ctx context.Context, files rdb.Files, increments []string) (replays bool) {
	if files.Padded() {
		_ = r.applier.Effects.Do(ctx, LabelBegin, func(context.Context) error { return files.TrimPadding() })
	}
	for i, path := range increments {
		log, err := tempserver.ScanLog(ctx, path)
		if err != nil || log.Torn && (i < len(increments)-1 || r.goal.Config.Value("aof-load-truncated") == "no") {
			return false
		}
		if replays = replays || log.UsesClock; replays && log.Torn {
			_ = r.applier.Effects.Do(ctx, LabelBegin, func(context.Context) error { // if it fails, so does the replay
				return errors.Join(safefile.Truncate(path, log.Intact), safefile.SetModTime(path, files.AOFTime))
			})
		}
	}
	return replays
}

// prepareScratch counts the attempt, and returns the engine of a scratch server that can run in work.
func (r *Replay) prepareScratch(ctx context.Context, dir, work string) (engine.Engine, error) {
	a := r.applier
	err := a.updateMemory(ctx, r.goal.ID, func(m *converge.Memory) { m.Replays++ })
	if err == nil && a.Owner != nil {
		err = a.chownData(dir)
	}
	if err = errors.Join(err, safefile.Mkdir(work, 0o700)); err != nil {
		return r.engine, err
	}
	eng, _ := r.engine.WithModules(r.goal.Config.Modules()) // if the data needs a missing one, the load fails
	eng, err = eng.WithDataSettings(ctx, r.goal.Config)
	if a.Owner != nil { // the instance's user controls the files, so root must not run their commands
		eng.RunAs = &syscall.Credential{Uid: uint32(a.Owner.UID), Gid: uint32(a.Owner.GID)}
	}
	return eng, err
}
