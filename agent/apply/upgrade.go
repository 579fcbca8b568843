package apply

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Effect labels of an engine upgrade.
const (
	LabelEngine effect.Label = "agent: have a unit name another engine"
	LabelAside  effect.Label = "agent: put data aside that an older engine cannot read"
)

// Rewriter is a Starter that restarts units automatically, and so must learn of a new binary in
// advance.
type Rewriter interface {
	Rewrite(ctx context.Context, u fleet.Unit) error
}

// Engine returns the installed engine that matches g.
func (a *Applier) Engine(g fleet.InstanceGoal) (engine.Engine, bool) {
	e, found := a.Engines[g.Engine]
	if g.EngineVersion != "" {
		e, found = engine.Choose(g.EngineSpec(), append(slices.Clone(a.Beside), e))
	}
	e.ModulesDir = a.ModulesDir
	return e, found
}

// setEngine makes all future starts of an instance use the goal's engine.
func (a *Applier) setEngine(ctx context.Context, t Target) error {
	if _, err := a.node(t); err != nil {
		return err
	}
	err := a.Effects.Do(ctx, LabelEngine, func(ctx context.Context) error {
		if units, ok := a.Starter.(Rewriter); ok {
			return units.Rewrite(ctx, a.unit(t.Goal))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Upgraded = t.Goal.Upgrade })
}

// prepareDowngrade prepares a replica's downgrade by renaming files that the older engine cannot read, so
// that it syncs from its master (promise data-wins). On a host, it applies only to the restart requested by
// the engine change.
func (a *Applier) prepareDowngrade(ctx context.Context, s converge.Step, t Target) (converge.Step, error) {
	if !a.engineMayDiffer(t.Goal) {
		return s, nil
	}
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil || !a.InContainer && m.Restarted >= t.Goal.Upgrade {
		return s, err
	}
	eng, _ := a.Engine(t.Goal)
	dir, names := Dir(a.DataDir, t.Goal.ID), rdb.DefaultNames()
	if rdb.Format(dir, names) <= fleet.DataFormat(eng.Name, eng.Version.String()) {
		return s, nil
	}
	if !canResync(s) {
		return s, fmt.Errorf("its data was written by a newer engine than %s, and no master is available to resync from; wait for one, "+
			"or go back to the newer engine", eng)
	}
	return a.putDataAside(ctx, s, t)
}

// canResync reports whether s starts a replica whose master responds.
func canResync(s converge.Step) bool { return s.Follow != (fleet.Addr{}) && s.Lineage != "" }

// putDataAside renames a replica's data files, and returns the step that starts it without them.
func (a *Applier) putDataAside(ctx context.Context, s converge.Step, t Target) (converge.Step, error) {
	dir, names := Dir(a.DataDir, t.Goal.ID), rdb.DefaultNames()
	s.Priority, s.SnapshotFirst, s.AOFFirst, s.Resume = 0, false, false, false
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.RaisePriority, m.Corrupt = true, false }); err != nil {
		return s, err
	}
	return s, a.Effects.Do(ctx, LabelAside, func(context.Context) error {
		return errors.Join(putAside(filepath.Join(dir, names.RDB)), putAside(filepath.Join(dir, names.AOF)), putAside(filepath.Join(dir, names.AOFDir)))
	})
}

// engineMayDiffer reports whether another engine may have written the instance's files.
func (a *Applier) engineMayDiffer(g fleet.InstanceGoal) bool { return g.Upgrade > 0 || a.InContainer }

// makePortable removes engine-specific syntax from f.
func (a *Applier) makePortable(g fleet.InstanceGoal, f *redisconf.File) {
	if a.engineMayDiffer(g) {
		f.Portable()
	}
}
