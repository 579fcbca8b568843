package apply

import (
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/templates"
)

// IsNewDefault reports whether a setting differs only because the server's redis.conf predates its default.
func (a *Applier) IsNewDefault(g *fleet.InstanceGoal, d fleet.Drifted) bool {
	changed := append(templates.RedisData{}.LazyFreeing(), "repl-diskless-sync")
	if !slices.Contains(changed, d.Name) || g.Config.Value(d.Name) != "" {
		return false
	}
	f, _ := ReadConf(filepath.Join(Dir(a.DataDir, g.ID), redisConf))
	if f == nil {
		return false
	}
	// Earlier versions wrote "yes" even for engines that can crash with it (hazard E12).
	lines := f.Get(d.Name)
	return len(lines) == 0 || d.Want == "no" && slices.Equal(lines[len(lines)-1], []string{"yes"})
}
