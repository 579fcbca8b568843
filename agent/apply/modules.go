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
// keeps its modules and its restart stays due.
func (a *Applier) prepareModules(ctx context.Context, s *converge.Step, t *Target) (edit func(*redisconf.File), _ error) {
	want := t.Goal.Config.Modules()
	if len(want) == 0 && !slices.Contains(t.Goal.Unset, fleet.LoadModule) {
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
	if onDisk == nil || fleet.SameNames(loadedModules(onDisk), fleet.ModuleNames(want)) {
		return setModules(eng.Modules, func(string) bool { return true }), nil
	}
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil {
		return nil, err
	}
	switch {
	case canResync(*s):
		*s, err = a.putDataAside(ctx, *s, *t)
	case t.Goal.Restart > m.Restarted:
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

// barClusterReplica keeps a cluster replica that has skipped a write out of elections, which ignore its priority. This
// lasts until it restarts.
func (a *Applier) barClusterReplica(ctx context.Context, s converge.Step, t Target) error {
	if !s.Skipped || t.Goal.Cluster == nil {
		return nil
	}
	return a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error {
		return t.Redis.ConfigSet(ctx, "cluster-replica-no-failover", "yes")
	})
}
