package apply

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// rewrite runs CONFIG REWRITE but keeps only the changes to the role and the named directives.
// redfleet rewrites at each start, at each change of master and every minute (hazard S15), and must
// not persist a manual CONFIG SET as a side effect. Sentinel's rewrite after a failover still does.
func (a *Applier) rewrite(ctx context.Context, t Target, names ...string) error {
	if unmoved, err := a.unmoved(t); unmoved || err != nil { // its files must not change, and the move applies the spec
		return err
	}
	path := filepath.Join(Dir(a.DataDir, t.Goal.ID), redisConf)
	before, errBefore := ReadConf(path)
	if err := t.Redis.ConfigRewrite(ctx); err != nil {
		return err
	}
	if errBefore != nil || before == nil {
		return nil // nothing to preserve
	}
	after, err := ReadConf(path)
	if err != nil || after == nil {
		return errors.Join(err, errNoConf)
	}
	kept, others := redisconf.KeepOthers(before, after, func(name string) bool {
		return engineWrites(name, before, after) || slices.Contains(names, name)
	})
	if len(others) == 0 {
		return nil
	}
	return safefile.Write(path, kept.Bytes(), 0o600)
}

var errNoConf = errors.New("redis.conf is missing right after a successful CONFIG REWRITE")

// engineWrites reports whether the engine's change to a directive is always kept: the role assigned
// by Sentinel, and lines that the engine adds automatically.
func engineWrites(name string, before, after *redisconf.File) bool {
	switch name {
	case "replicaof", "supervised", "pidfile":
		return true
	case "user": // the default user's line would persist a changed password
		return slices.EqualFunc(before.Get("requirepass"), after.Get("requirepass"), slices.Equal)
	case "latency-tracking-info-percentiles":
		return len(before.Get(name)) == 0 && slices.EqualFunc(after.Get(name), [][]string{{"50", "99", "99.9"}}, slices.Equal)
	}
	return false
}
