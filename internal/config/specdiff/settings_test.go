package specdiff

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// TestCompareSettings checks how config changes apply to running servers.
func TestCompareSettings(t *testing.T) {
	t.Parallel()
	verdict := func(settings ...engine.Setting) engine.Verdict {
		v := engine.Verdict{Settings: map[string]engine.Setting{}}
		for _, s := range settings {
			v.Settings[s.Name] = s
		}
		return v
	}
	live := func(name, value string) engine.Setting { return engine.Setting{Name: name, Value: value, Live: true} }
	twins := engine.Verdict{Settings: map[string]engine.Setting{
		"slave-lazy-flush": live("replica-lazy-flush", "yes"), "replica-lazy-flush": live("replica-lazy-flush", "no"),
	}}
	fixed := func(name, value string) engine.Setting { return engine.Setting{Name: name, Value: value} }
	for _, tc := range []struct {
		name             string
		was, is          engine.Verdict
		changes, refused string
	}{
		{"the same", verdict(live("maxmemory", "1")), verdict(live("maxmemory", "1")), "", ""},
		{"another value", verdict(live("maxmemory", "1")), verdict(live("maxmemory", "2")), "maxmemory 2, was 1", ""},
		{"taken out", verdict(live("maxmemory", "1")), verdict(), "maxmemory reset to default, was 1", ""},
		{"taken out, with several lines", verdict(live("save", "1 1")), verdict(), "", "save was removed"},
		{"taken out, and fixed at the start", verdict(fixed("databases", "32")), verdict(), "databases reset to default, was 32 by a start", ""},
		{"fixed at the start", verdict(fixed("databases", "16")), verdict(fixed("databases", "32")), "databases 32, was 16 by a start", ""},
		{"fixed, and emptied", verdict(fixed("server_cpulist", "0")), verdict(fixed("server_cpulist", "")), `server_cpulist "", was 0 by a start`, ""},
		{"ignored, and taken out", verdict(fixed("lua-replicate-commands", "")), verdict(), "", ""},
		{"ignored, and new", verdict(), verdict(fixed("list-max-ziplist-entries", "")), "", ""},
		{"an old and a new name", verdict(live("replica-lazy-flush", "no")), twins, "replica-lazy-flush yes, was no", "replica-lazy-flush and slave-lazy-flush are the same directive"},
		{"emptied while it runs", verdict(live("notify-keyspace-events", "Ex")), verdict(live("notify-keyspace-events", "")), `notify-keyspace-events "", was Ex`, ""},
	} {
		changes, refused := compareSettings(tc.was, tc.is, false, nil)
		got := strings.Trim(fmt.Sprint(changes), "[]")
		if needsStart(changes) {
			got += " by a start"
		}
		if got != tc.changes {
			t.Errorf("%s: changes %q, want %q", tc.name, got, tc.changes)
		}
		if got := strings.Join(refused, "; "); !strings.HasPrefix(got, tc.refused) || tc.refused == "" && got != "" {
			t.Errorf("%s: refused %q, want %q", tc.name, got, tc.refused)
		}
	}
	if changes, refused := compareSettings(verdict(live("maxmemory", "1")), verdict(), true, nil); len(changes) > 0 || len(refused) != 1 {
		t.Errorf("taken out of an adopted group's: %q, %q", changes, refused)
	}
	usual := map[string]string{"databases": "16", "save": "3600 1"}
	for name, tc := range map[string][2]engine.Verdict{
		"written down":          {verdict(), verdict(fixed("databases", "16"))},
		"taken out":             {verdict(fixed("databases", "16")), verdict()},
		"of several lines, too": {verdict(live("save", "3600 1")), verdict()},
	} {
		if changes, refused := compareSettings(tc[0], tc[1], false, usual); len(changes)+len(refused) > 0 {
			t.Errorf("a value that the servers have anyhow, %s: %q, %q", name, changes, refused)
		}
	}
	if changes, _ := compareSettings(verdict(), verdict(fixed("databases", "32")), false, usual); !needsStart(changes) {
		t.Errorf("another value than the usual one: %q", changes)
	}
}

// TestValidateSetsQueriesEachEngineOnce also checks that each group gets its own verdicts and errors.
func TestValidateSetsQueriesEachEngineOnce(t *testing.T) {
	t.Parallel()
	set := func(name, was, next string, u *Upgrade) Set {
		g := fleet.GroupSpec{Engine: name, Config: fleet.Directives{"hz": {next}}}
		return Set{Group: g, was: fleet.Directives{"hz": {was}}, Upgrade: u}
	}
	sets := []Set{set("redis", "1", "2", nil), set("valkey", "3", "4", nil), set("redis", "5", "5", &Upgrade{}),
		set("redis", "6", "bad", nil), set("redis", "7", "8", &Upgrade{})}
	var got []string
	validator := func(_ context.Context, name string, configs ...fleet.Directives) (out []engine.Verdict, _ error) {
		if got = append(got, name); name == "valkey" {
			return nil, errors.New("not installed")
		}
		for _, config := range configs {
			v := engine.Verdict{}
			if hz := config.Value("hz"); hz != "bad" {
				v.Settings = map[string]engine.Setting{"hz": {Name: "hz", Value: hz}}
			}
			out = append(out, v)
		}
		return out, nil
	}
	for _, r := range validateSets(t.Context(), validator, sets) {
		if r.err != nil {
			got = append(got, r.err.Error())
		} else {
			got = append(got, valueOf(r.verdicts[0], "hz")+">"+valueOf(r.verdicts[1], "hz"))
		}
	}
	const want = "redis, valkey, 1>2, not installed, >, the engine now rejects hz, 7>8"
	if got := strings.Join(got, ", "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestFailedQueryAffectsOnlyItsGroup uses a validator that fails whenever it is asked about one directive.
func TestFailedQueryAffectsOnlyItsGroup(t *testing.T) {
	sets := []Set{{Group: fleet.GroupSpec{Config: fleet.Directives{"hz": {"20"}}}}, {Group: fleet.GroupSpec{Config: fleet.Directives{"timeout": {"5"}}}}}
	got := validateSets(t.Context(), func(_ context.Context, _ string, configs ...fleet.Directives) ([]engine.Verdict, error) {
		for _, c := range configs {
			if c["hz"] != nil {
				return nil, context.DeadlineExceeded
			}
		}
		return make([]engine.Verdict, len(configs)), nil
	}, sets)
	if got[0].verdicts != nil || len(got[1].verdicts) != 2 {
		t.Errorf("got %+v; want verdicts only for the second group", got)
	}
}
