package apply

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// ClosurePhase returns the phase of a server's cutover. The stored one applies if the goal has none.
func ClosurePhase(g fleet.InstanceGoal, m converge.Memory) fleet.CutoverPhase {
	return cmp.Or(g.Cutover.Phase, m.Closure)
}

// IsClosureDirective reports whether a closure sets the directive.
func IsClosureDirective(name string) bool {
	return slices.Contains([]string{minReplicas, minReplicasLag}, redisconf.Canonical(name))
}

func (a *Applier) isClosed(g fleet.InstanceGoal) bool {
	var m converge.Memory
	_, _ = a.Store.Instance(g.ID, &m) // without it, the goal decides
	return ClosurePhase(g, m).Closes()
}

// keepClosed makes the server of a closed group refuse writes from its start.
func (a *Applier) keepClosed(g fleet.InstanceGoal, f *redisconf.File) {
	if a.isClosed(g) {
		f.Set(minReplicas, redis.FrozenReplicas)
		f.Set(minReplicasLag, redis.FrozenLag)
	}
}

// omitClosure removes the directives that would reopen a closed group from a live change.
func (a *Applier) omitClosure(g fleet.InstanceGoal, config fleet.Directives, usual map[string]string) {
	if a.isClosed(g) {
		maps.DeleteFunc(config, func(name string, _ []string) bool { return IsClosureDirective(name) })
		maps.DeleteFunc(usual, func(name, _ string) bool { return IsClosureDirective(name) })
	}
}

// StoreClosure writes the closure to redis.conf, or the spec's values if closed is false. If live is set, it also
// applies them to the running server. It does not use CONFIG REWRITE, because a master stores the closure while it
// still accepts writes.
func (a *Applier) StoreClosure(ctx context.Context, t Target, closed, live bool) (err error) {
	least, lag := redis.FrozenReplicas, redis.FrozenLag
	if !closed {
		if least, lag, err = a.writeLimits(t); err != nil {
			return err
		}
	}
	if live {
		now, err := t.Redis.ConfigGet(ctx, minReplicas, minReplicasLag)
		if err == nil && (now[minReplicas] != least || now[minReplicasLag] != lag) {
			err = a.configSet(ctx, LabelSettings, t, minReplicasLag, lag, minReplicas, least)
		}
		if err != nil {
			return err
		}
	}
	if unmoved, err := a.unmoved(t); unmoved || err != nil { // its next start moves it, and calls keepClosed
		return err
	}
	path := filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf)
	f, err := ReadConf(path)
	if err != nil || f == nil || lastArg(f, minReplicas) == least && lastArg(f, minReplicasLag) == lag {
		return err
	}
	f.Set(minReplicas, least)
	f.Set(minReplicasLag, lag)
	return a.Effects.Do(ctx, LabelSettings, func(context.Context) error { return safefile.Write(path, f.Bytes(), 0o600) })
}
