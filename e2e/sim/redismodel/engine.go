package redismodel

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// FindEngine is the engine.Finder for a simulated host.
func FindEngine(_ context.Context, name, path string) (engine.Engine, error) {
	if name != fleet.EngineRedis {
		return engine.Engine{}, engine.ErrMissing
	}
	path = cmp.Or(path, "/usr/bin/redis-server")
	return engine.Engine{Name: name, Version: semver.MustParse(versionAt(path)), Server: path, Model: asWritten}, nil
}

// versionAt returns the version in a path like redis-7.2.10/bin/redis-server, or else Version.
func versionAt(path string) string {
	if version, found := strings.CutPrefix(filepath.Base(filepath.Dir(filepath.Dir(path))), "redis-"); found {
		return version
	}
	return Version
}

// Version returns the version that the process reports. All versions behave like Redis 7.0.
func (p *Process) Version() string { return versionAt(p.prog.Path) }

// asWritten accepts every directive and only unquotes it, so values must already be in the engine's
// canonical form. The exception is maxmemory, which the coordinator chooses.
func asWritten(config fleet.Directives) engine.Verdict {
	v := engine.Verdict{Settings: map[string]engine.Setting{}}
	for name, values := range config {
		if words, err := fleet.SplitArgs(strings.Join(values, " ")); err == nil {
			values = words
		}
		value := strings.Join(values, " ")
		if name == "maxmemory" {
			value = normal(value)
		}
		v.Settings[name] = engine.Setting{Name: name, Value: value, Live: true}
	}
	return v
}
