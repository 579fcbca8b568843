package apply

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/rdb"
)

// manifestSince is the first version of Redis whose AOF is a folder with a manifest.
const manifestSince = 7

// ownFormatSince is the first version of Valkey that writes data which Redis cannot read.
const ownFormatSince = 9

// loadNewest says with which appendonly a start loads the newest data in an instance's folder
// (hazard D3), empty where that is the spec's own. Where the engine would pass over it with
// AOF on, it is made the base of the AOF before. That cannot be with Redis 6.2, which has its
// AOF in one file, and with a snapshot that is torn, which is for the engine to judge: these
// are loaded with AOF off.
func (a *Applier) loadNewest(ctx context.Context, s converge.Step, t Target) (appendonly string, err error) {
	dir := Dir(a.DataDir, t.Goal.ID)
	if s.AOFIsVoid {
		if err := a.Effects.Do(ctx, LabelBegin, func(context.Context) error { return putAside(filepath.Join(dir, rdb.DefaultNames().AOFDir)) }); err != nil {
			return "", err
		}
	}
	eng, _ := a.Engine(t.Goal)
	valkey := eng.Name == fleet.EngineValkey
	single := !valkey && (eng.Version == nil || eng.Version.Major() < manifestSince)
	by := rdb.Reader{OneFile: single, Valkey: valkey && (eng.Version == nil || eng.Version.Major() >= ownFormatSince), Synced: s.Synced}
	if err := readable(dir, s, by, t.Goal.Config.Persistent() || t.Goal.Config.Saves()); err != nil {
		return "", err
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
	if errors.Is(err, rdb.ErrTorn) {
		return "no", nil
	}
	if err == nil && mark != "" {
		err = a.remember(ctx, t.Goal.ID, func(m *converge.Memory) { m.Begun = mark })
	}
	return appendonly, err
}

// readable refuses a start over data that another engine wrote and this one would not load (promise
// data-wins).
func readable(dir string, s converge.Step, by rdb.Reader, keeps bool) error {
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
	if why := files.Unread(by); why != "" {
		return errors.New(why)
	}
	return nil
}

// wanted is the group's own appendonly.
func wanted(config fleet.Directives) string {
	if config.Persistent() {
		return "yes"
	}
	return "no"
}

// turnAOF turns AOF on or off on a server that needed it the other way to load its data.
// Where it goes off the files stay: until there is a snapshot that is newer, the next start
// loads them again.
func (a *Applier) turnAOF(ctx context.Context, t Target, to string) error {
	err := a.Effects.Do(ctx, LabelAOF, func(ctx context.Context) error {
		return errors.Join(t.Redis.ConfigSet(ctx, "appendonly", to), a.rewrite(ctx, t, "appendonly"))
	})
	if err != nil {
		return err
	}
	return a.remember(ctx, t.Goal.ID, func(m *converge.Memory) { m.LoadedAOF, m.LoadedRDB = false, false })
}

// renewAOF turns AOF off; the next look turns it on again. A rewrite alone would name the files that
// are gone until it has ended, and cut before that the engine would not start.
func (a *Applier) renewAOF(ctx context.Context, t Target) error {
	if err := a.remember(ctx, t.Goal.ID, func(m *converge.Memory) { m.LoadedRDB = true }); err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelAOF, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, "appendonly", "no") })
}
