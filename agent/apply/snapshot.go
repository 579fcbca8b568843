package apply

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// manifestSince is the first Redis major version with a multi-part AOF.
const manifestSince = 7

// ownFormatSince is the first version of Valkey that writes data which Redis cannot read.
const ownFormatSince = 9

// loadNewest prepares a start to load the newest data (hazard D3), and returns the appendonly value
// to use, or "" for the spec's. A snapshot that the engine would ignore becomes the AOF's base. It
// is loaded with AOF off instead on Redis 6.2, which has a single-file AOF, or if it is truncated,
// which is left to the engine to handle.
func (a *Applier) loadNewest(ctx context.Context, s converge.Step, t Target) (appendonly string, err error) {
	dir := Dir(a.DataDir, t.Goal.ID)
	if _, err := os.Lstat(filepath.Join(dir, replayDir)); err == nil { // left by a replay that was killed
		_ = a.Effects.Do(ctx, LabelReplay, func(context.Context) error { return os.RemoveAll(filepath.Join(dir, replayDir)) })
	}
	if s.AOFIsVoid {
		if err := a.Effects.Do(ctx, LabelBegin, func(context.Context) error { return putAside(filepath.Join(dir, rdb.DefaultNames().AOFDir)) }); err != nil {
			return "", err
		}
	}
	if files, _ := rdb.Inspect(dir, rdb.DefaultNames()); files.Padded() {
		if err := a.Effects.Do(ctx, LabelBegin, func(context.Context) error { return files.TrimPadding() }); err != nil {
			return "", err
		}
	}
	eng, _ := a.Engine(t.Goal)
	valkey := eng.Name == fleet.EngineValkey
	single := !valkey && (eng.Version == nil || eng.Version.Major() < manifestSince)
	by := rdb.Reader{OneFile: single, Valkey: valkey && (eng.Version == nil || eng.Version.Major() >= ownFormatSince), Synced: s.Synced}
	if err := checkReadable(dir, s, by, t.Goal.Config.Persistent() || t.Goal.Config.Saves()); err != nil {
		return "", err
	}
	if s.Site.FromSnapshot || s.Resume {
		return "no", nil
	}
	if s.AOFFirst {
		appendonly = "yes"
	}
	if !s.SnapshotFirst {
		return appendonly, nil
	}
	if single || !s.AOFFirst && !t.Goal.Config.Persistent() {
		return "no", nil
	}
	mark := ""
	err = a.Effects.Do(ctx, LabelBegin, func(context.Context) (err error) {
		mark, err = rdb.Begin(dir, rdb.DefaultNames(), s.AOFWasOff, s.AOFIsEmpty, time.Now())
		return err
	})
	if errors.Is(err, rdb.ErrTruncated) {
		return "no", nil
	}
	if err == nil && mark != "" {
		err = a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Begun = mark })
	}
	return appendonly, err
}

// checkReadable returns an error if dir has another engine's data that this engine would not load
// (promise data-wins).
func checkReadable(dir string, s converge.Step, by rdb.Reader, keeps bool) error {
	files, err := rdb.Inspect(dir, rdb.DefaultNames())
	if err != nil {
		return err
	}
	if s.AOFWasOff {
		files.AOFWasOff(keeps)
	}
	if s.AOFIsEmpty {
		files.AOFIsEmpty()
	}
	if why := files.UnreadableBy(by); why != "" {
		return errors.New(why)
	}
	return nil
}

// specAppendOnly returns the spec's appendonly value.
func specAppendOnly(config fleet.Directives) string {
	if config.Persistent() {
		return "yes"
	}
	return "no"
}

// restoreAppendOnly restores appendonly on a server that needed the opposite value to load its data.
// Disabling it keeps the AOF, which later starts load until a newer snapshot exists.
func (a *Applier) restoreAppendOnly(ctx context.Context, t Target, to string) error {
	err := a.Effects.Do(ctx, LabelAOF, func(ctx context.Context) error {
		return errors.Join(t.Redis.ConfigSet(ctx, "appendonly", to), a.rewrite(ctx, t, "appendonly"))
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.LoadedAOF, m.LoadedRDB = false, false })
}

// renewAOF disables AOF, and the next pass enables it again. With a plain rewrite, the manifest
// would list the missing files until completion, so an interruption would prevent the engine from
// starting.
func (a *Applier) renewAOF(ctx context.Context, t Target) error {
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.LoadedRDB = true }); err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelAOF, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, "appendonly", "no") })
}
