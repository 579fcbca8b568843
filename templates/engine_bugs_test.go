package templates

import (
	"slices"
	"testing"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDefaultsAvoidEngineBugs checks which features are off, on both sides of each fix (hazard E12).
func TestDefaultsAvoidEngineBugs(t *testing.T) {
	t.Parallel()
	lazy, flushes := RedisData{}.LazyFreeing(), []string{"lazyfree-lazy-user-flush", "replica-lazy-flush"}
	tenacious := fleet.Directives{"maxmemory-eviction-tenacity": {"100"}}
	for _, c := range []struct {
		engine, version string
		config          fleet.Directives
		off             []string
	}{
		{"redis", "6.2.3", nil, []string{"repl-diskless-sync"}},
		{"redis", "6.2.4", nil, nil},
		{"redis", "6.2.7", tenacious, lazy},
		{"redis", "6.2.8", tenacious, nil},
		{"redis", "7.0.0", nil, flushes},
		{"redis", "7.0.4", tenacious, lazy},
		{"redis", "7.0.5", tenacious, flushes},
		{"redis", "7.2.11", nil, flushes},
		{"redis", "7.2.11", fleet.Directives{"lazyfree-lazy-user-flush": {"yes"}}, flushes[1:]},
		{"redis", "7.4.0", nil, nil},
		{"valkey", "8.1.4", nil, flushes},
		{"valkey", "8.1.5", nil, nil},
	} {
		text, err := builtIn(t).Redis(redisData(func(d *RedisData) {
			d.Engine, d.Version, d.Config = c.engine, semver.MustParse(c.version), c.config
		}))
		errtest.Must(t, err)
		f, err := redisconf.Parse(text)
		errtest.Must(t, err)
		off := slices.DeleteFunc(slices.Concat(lazy, []string{"repl-diskless-sync"}), func(name string) bool {
			return f.Get(name)[0][0] == "yes"
		})
		if !slices.Equal(off, c.off) {
			t.Errorf("%s %s with %v turns off %q, want %q", c.engine, c.version, c.config, off, c.off)
		}
	}
}
