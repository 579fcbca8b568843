package apply

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// moduleDirective matches the directives of modules: MODULE.NAME, and those that Redis 8's modules have without a dot.
// CONFIG REWRITE can add them, and a server does not start with one whose module is missing.
var moduleDirective = regexp.MustCompile(`\.|^(search|bf|cf|ts)-`)

// prepareModules returns the edit that gives redis.conf the modules for a start, and adjusts s and t to them.
//
// A replica whose modules change sets its files aside and syncs in full. They can contain data or commands of a removed
// module even if it has no keys, and can lack the writes of a new one. If no master is available for that, the server
// keeps its modules and its restart stays due. A replica that such a rollout restarts with the same modules syncs in
// full too, since it may have skipped writes before a revert.
func (a *Applier) prepareModules(ctx context.Context, s *converge.Step, t *Target) (edit func(*redisconf.File), _ error) {
	want := t.Goal.Config.Modules()
	if len(want) == 0 && !slices.Contains(t.Goal.Unset, fleet.LoadModule) && !t.Goal.ModulesChange {
		return func(*redisconf.File) {}, nil
	}
	eng, _ := a.Engine(t.Goal)
	eng, err := eng.WithModules(want)
	if err != nil {
		return nil, err
	}
	onDisk, err := ReadConf(filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf))
	if err != nil {
		return nil, err
	}
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil {
		return nil, err
	}
	due := t.Goal.Restart > m.Restarted
	switch resyncs := t.Goal.ModulesChange && due && canResync(*s); {
	case onDisk == nil || fleet.SameNames(loadedModules(onDisk), fleet.ModuleNames(want)) && !resyncs:
		return setModules(eng.Modules, func(string) bool { return true }), nil
	case canResync(*s):
		*s, err = a.putDataAside(ctx, *s, *t)
	case t.Goal.Synchronous > 0 && len(fleet.ModulesNotIn(loadedModules(onDisk), want)) == 0:
		// It only gains modules, so it can load its files. Its master may confirm nothing until it has them.
	case due:
		t.Goal.Restart = m.Restarted
		return setModules(onDisk.Get(fleet.LoadModule), func(name string) bool { return len(onDisk.Get(name)) > 0 }), nil
	}
	inGoal := func(name string) bool {
		return slices.ContainsFunc(t.Goal.Config.Names(), func(set string) bool { return redisconf.Canonical(set) == name })
	}
	return setModules(eng.Modules, inGoal), err
}

func loadedModules(f *redisconf.File) (names []string) {
	for _, args := range f.Get(fleet.LoadModule) {
		if len(args) > 0 {
			names = append(names, engine.ModuleName(args[0]))
		}
	}
	return names
}

// setModules returns an edit that replaces the loadmodule lines, and removes the modules' directives that keep rejects.
func setModules(lines [][]string, keep func(directive string) bool) func(*redisconf.File) {
	return func(f *redisconf.File) {
		for _, name := range f.Names() {
			if name == fleet.LoadModule || moduleDirective.MatchString(name) && !keep(name) {
				f.Remove(name)
			}
		}
		for _, args := range lines {
			f.Add(fleet.LoadModule, args...)
		}
	}
}

// noFailover keeps a cluster's replica out of elections, which ignore its priority. It is not written to redis.conf.
const noFailover = "cluster-replica-no-failover"

// barElections sets noFailover if s asks for that, after recording that it must be reset.
func (a *Applier) barElections(ctx context.Context, s converge.Step, t Target) error {
	if !s.Elections {
		return nil
	}
	record := func(m *converge.Memory) { m.RaisePriority, m.NoElections = true, true }
	if err := a.updateMemory(ctx, t.Goal.ID, record); err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error {
		return t.Redis.ConfigSet(ctx, noFailover, "yes")
	})
}

// allowElections undoes barElections if s asks for that.
func (a *Applier) allowElections(ctx context.Context, s converge.Step, t Target) error {
	if !s.Elections {
		return nil
	}
	err := a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error {
		return t.Redis.ConfigSet(ctx, noFailover, "no")
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.NoElections = false })
}
