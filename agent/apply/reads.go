package apply

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
)

// prepareRefusal returns the edit of redis.conf that makes a server without its group's data refuse reads from its first
// moment. The data files must be final. It leaves an operator's value alone, also in the file or in a custom template.
func (a *Applier) prepareRefusal(
	ctx context.Context, s converge.Step, g *fleet.InstanceGoal, rendered []byte,
) (func(*redisconf.File), error) {
	unchanged := func(*redisconf.File) {}
	if mayReplicate := s.Follow != (fleet.Addr{}) || g.Cluster != nil; !mayReplicate || converge.SpecSetsStaleReads(g) {
		return unchanged, nil
	}
	dir := Dir(a.DataDir, g.ID)
	files, _ := rdb.Dataset(dir) // they may have been set aside since planning
	lacks := s.LacksData || !files.Present
	if !a.awaitsData(g.ID) {
		conf, err := ReadConf(filepath.Join(dir, redisConf))
		if err == nil && conf == nil {
			conf, err = redisconf.Parse(rendered)
		}
		if err != nil || !lacks || refusesReads(conf) {
			return unchanged, err
		}
		if err := a.setAwaitsData(ctx, g.ID, true); err != nil {
			return nil, err
		}
	}
	value := "yes" // it has synced unobserved
	if lacks {
		value = "no"
	}
	return func(f *redisconf.File) { f.Set(redis.ServeStale, value) }, nil
}

func refusesReads(f *redisconf.File) bool {
	return f != nil && strings.EqualFold(lastArg(f, redis.ServeStale), "no")
}

// RefuseReads makes a running server refuse reads while it is a replica that has not synced, and reports whether that
// is a change. It records the value first, so that it is restored after an interruption.
func (a *Applier) RefuseReads(ctx context.Context, t Target) (changed bool, err error) {
	if converge.SpecSetsStaleReads(&t.Goal) {
		return false, nil
	}
	live, err := t.Redis.ConfigGet(ctx, redis.ServeStale)
	if err != nil || live[redis.ServeStale] != "yes" {
		return false, err
	}
	if err := a.setAwaitsData(ctx, t.Goal.ID, true); err != nil {
		return false, err
	}
	return true, a.configSet(ctx, LabelSettings, t, redis.ServeStale, "no")
}

// AllowReads reverts RefuseReads and prepareRefusal. If the spec has since got a value, SetConfig applies that.
func (a *Applier) AllowReads(ctx context.Context, t Target) error {
	if !converge.SpecSetsStaleReads(&t.Goal) {
		err := a.Effects.Do(ctx, LabelSettings, func(ctx context.Context) error {
			if err := t.Redis.ConfigSet(ctx, redis.ServeStale, "yes"); err != nil {
				return err
			}
			f, err := ReadConf(filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf))
			if err != nil || !refusesReads(f) {
				return err
			}
			return a.rewrite(ctx, t, redis.ServeStale)
		})
		if err != nil {
			return err
		}
	}
	return a.setAwaitsData(ctx, t.Goal.ID, false)
}

func (a *Applier) awaitsData(id fleet.InstanceID) bool {
	var m converge.Memory
	_, _ = a.Store.Instance(id, &m) // an unreadable state blocks all steps
	return m.AwaitsData
}

func (a *Applier) setAwaitsData(ctx context.Context, id fleet.InstanceID, awaits bool) error {
	return a.updateMemory(ctx, id, func(m *converge.Memory) { m.AwaitsData = awaits })
}
