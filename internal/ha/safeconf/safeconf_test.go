package safeconf_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/safeconf"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/redact"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func level(d fleet.Durability, config fleet.Directives) fleet.Directives {
	return fleet.GroupSpec{Durability: d, MaxLag: fleet.DefaultMaxLag, Config: config}.WithDurability()
}

// CONFIG GET shows a hidden directive only by its exact name, so the test tries the strings in the engine's binary.
//
//suite:engines
func TestEveryDirectiveIsClassified(t *testing.T) {
	e := enginetest.Installed(t)
	binary, err := os.ReadFile(e.Server)
	errtest.Must(t, err)
	var candidates []string
	name := regexp.MustCompile(`^[a-z][a-z0-9-]{2,80}$`)
	for text := range strings.SplitSeq(string(binary), "\x00") {
		for name.MatchString(text) { // the linker stores a string only once if another ends with it
			candidates = append(candidates, text)
			_, text, _ = strings.Cut(text, "-")
		}
	}
	known, err := e.Directives(t.Context(), slices.Compact(slices.Sorted(slices.Values(candidates)))...)
	errtest.Must(t, err)
	if !known["key-load-delay"] {
		t.Fatalf("the hidden directives of %s were not found", e)
	}
	if unknown := safeconf.Unclassified(level(fleet.Synchronous, nil), slices.Sorted(maps.Keys(known))); len(unknown) > 0 {
		t.Errorf("%s has unclassified directives; add them to allowed.txt or overrides.go: %s", e, unknown)
	}
	for name := range known {
		if redact.DirectiveName(name) != name {
			t.Errorf("a bug report would omit %s of %s; add it to internal/security/redact/directives.txt", name, e)
		}
	}
}

//suite:engines
func TestEngineTakesOverridesWithoutRestart(t *testing.T) {
	e := enginetest.Installed(t)
	server, _ := redistest.Serve(t, t.TempDir(), "")
	for name, o := range safeconf.For(level(fleet.Synchronous, nil), e.Name, e.Version.String()) {
		want := o.Safe[0]
		if name == safeconf.Propagation {
			want = safeconf.PropagationDefault
		}
		if got := server.Client.ConfigGet(t.Context(), name).Val()[name]; got != want {
			t.Errorf("the default of %s is %q, want %q", name, got, want)
		}
		for _, value := range o.Safe {
			server.Do("CONFIG", "SET", name, value)
		}
	}
}

func TestOverrideDependsOnLevelAndEngine(t *testing.T) {
	for _, c := range []struct {
		level                              fleet.Durability
		engine, version, name, value, want string
	}{
		{fleet.Fast, "valkey", "9.1.0", safeconf.DualChannel, "yes", "no"},
		{fleet.Fast, "valkey", "", safeconf.DualChannel, "yes", "no"},
		{fleet.Fast, "valkey", "8.1", safeconf.DualChannel, "yes", "yes"},
		{fleet.Fast, "valkey", "9.2.0", "rdbcompression", "lz4", "yes"},
		{fleet.Fast, "valkey", "9.2.0", "rdbcompression", "no", "no"},
		{fleet.Bounded, "valkey", "9.2.0", "bio-aof-offload-enabled", "yes", "yes"},
		{fleet.Acknowledged, "valkey", "9.2.0", "bio-aof-offload-enabled", "yes", "no"},
		{fleet.Synchronous, "valkey", "10.0.0", "bio-aof-offload-enabled", "yes", "no"},
		{fleet.Bounded, "redis", "7.0.15", "replica-ignore-maxmemory", "no", "no"},
		{fleet.Acknowledged, "redis", "6.2.6", "Slave-Ignore-Maxmemory", `"NO"`, "yes"},
		{fleet.Acknowledged, "redis", "8.8.0", "repl-diskless-load", "flushdb", "disabled"},
		{fleet.Acknowledged, "redis", "8.8.0", "repl-diskless-load", "SwapDB", "SwapDB"},
		{fleet.Acknowledged, "redis", "7.0.15", safeconf.Propagation, "", ""},
		{fleet.Synchronous, "redis", "7.0.15", safeconf.Propagation, "", "panic-on-replicas"},
		{fleet.Synchronous, "redis", "7.0.15", safeconf.Propagation, "ignore", "panic-on-replicas"},
		{fleet.Synchronous, "redis", "7.0.15", safeconf.Propagation, "panic", "panic"},
		{fleet.Synchronous, "redis", "7.0.15", "key-load-delay", "100", "100"},
	} {
		config := level(c.level, fleet.Directives{c.name: {c.value}})
		if c.value == "" {
			delete(config, c.name)
		}
		if got := safeconf.For(config, c.engine, c.version).Apply(config).Value(c.name); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
	if _, unsafe := safeconf.For(fleet.Directives{"appendonly": {"no"}}, "valkey", "9.2.0").Replace("rdbcompression", "zstd"); !unsafe {
		t.Error("a group with only snapshots may compress their headers")
	}
	if got := safeconf.For(fleet.Directives{"appendonly": {"no"}}, "valkey", "9.1.0"); len(got) > 0 {
		t.Errorf("a cache has the overrides %s", got.Names())
	}
}
