package templates

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func sprint(format string, args ...any) string {
	return fmt.Sprintf(strings.Repeat(format+" ", len(args)), args...)
}

// override writes an edited built-in template to a new directory.
func override(t *testing.T, name string, edit func(string) string) string {
	t.Helper()
	text, err := embedded.ReadFile(name)
	errtest.Must(t, err)
	dir := t.TempDir()
	errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(edit(string(text))), 0o600))
	return dir
}

func TestOverrideIsUsed(t *testing.T) {
	t.Parallel()
	dir := override(t, RedisTemplate, func(s string) string { return s + "\nslowlog-max-len 512\n" })
	set, err := New(dir)
	errtest.Must(t, err)
	text, err := set.Redis(redisData(nil))
	if err != nil || !strings.Contains(string(text), "\nslowlog-max-len 512\n") {
		t.Errorf("the override is not used: %v", err)
	}
	if _, err := set.Sentinel(sentinelData(nil)); err != nil {
		t.Errorf("the other template is the built-in one: %v", err)
	}
}

// TestOverrideOfTheFirstRelease checks that a copy of the 0.1.0 template still renders.
func TestOverrideOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	first, err := os.ReadFile("testdata/redis.conf.tmpl.first")
	errtest.Must(t, err)
	set, err := New(override(t, RedisTemplate, func(string) string { return string(first) }))
	errtest.Must(t, err)
	if text, err := set.Redis(redisData(nil)); err != nil || !strings.Contains(string(text), "\nappendonly yes\n") {
		t.Errorf("it is not used: %v", err)
	}
}

func TestOverrideIsRefused(t *testing.T) {
	t.Parallel()
	without := func(start string) func(string) string {
		return func(s string) string {
			var kept []string
			for line := range strings.Lines(s) {
				if !strings.HasPrefix(line, start) {
					kept = append(kept, line)
				}
			}
			return strings.Join(kept, "")
		}
	}
	replace := func(old, new string) func(string) string {
		return func(s string) string { return strings.Replace(s, old, new, 1) }
	}
	cases := []struct {
		name, file string
		edit       func(string) string
		message    string
	}{
		{"does not parse", RedisTemplate, replace("{{.Addr.Port}}", "{{.Addr.Port"), "does not parse"},
		{"unknown field", RedisTemplate, replace("{{.Addr.Port}}", "{{.Prt}}"), "Prt"},
		{"loses requirepass", RedisTemplate, without("requirepass"), `"requirepass" is missing`},
		{"loses masterauth", RedisTemplate, without("masterauth"), `"masterauth" is missing`},
		{"loses the port", RedisTemplate, without("port"), `"port" is missing`},
		{"does not quote the password", RedisTemplate, replace("{{quote .Password}}", "{{.Password}} x"), `"requirepass" differs from the value`},
		{"opens protected-mode", RedisTemplate, replace("protected-mode yes", "protected-mode no"), `"protected-mode" differs from the value`},
		{"sets a role", RedisTemplate, func(s string) string { return s + "slaveof h 1\n" }, `"replicaof" appears 1 time `},
		{"adds an aclfile", RedisTemplate, func(s string) string { return s + "aclfile /x\n" }, `sets "aclfile"`},
		{"adds an include", RedisTemplate, func(s string) string { return s + "include /x\n" }, `sets "include"`},
		{"drops the spec's settings", RedisTemplate, replace(".Settings}}\n{{.}}", ".Settings}}"), `"maxmemory" is missing`},
		{"a second monitor line", SentinelTemplate, func(s string) string { return s + "sentinel monitor x h 1 2\n" }, `"sentinel monitor" appears 2 times`},
		{"loses auth-pass", SentinelTemplate, without("sentinel auth-pass"), `"sentinel auth-pass" is missing`},
		{"loses sentinel-pass", SentinelTemplate, without("sentinel sentinel-pass"), `"sentinel sentinel-pass" is missing`},
		{"an open quote", SentinelTemplate, func(s string) string { return s + "dir \"x\n" }, "unbalanced"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			dir := override(t, c.file, c.edit)
			set, err := New(dir)
			if err == nil && c.file == RedisTemplate {
				_, err = set.Redis(redisData(func(d *RedisData) { d.Config = fleet.Directives{"maxmemory": {"1gb"}} }))
			} else if err == nil {
				_, err = set.Sentinel(sentinelData(nil))
			}
			refused(t, err, c.message)
			if err != nil && !strings.Contains(err.Error(), filepath.Join(dir, c.file)) {
				t.Errorf("the error does not name the file: %v", err)
			}
		})
	}
}

func TestNewRefusesADirectoryThatIsNone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := New(filepath.Join(dir, "gone")); err == nil {
		t.Error("a missing directory is accepted")
	}
	file := filepath.Join(dir, "file")
	errtest.Must(t, os.WriteFile(file, nil, 0o600))
	if _, err := New(file); err == nil {
		t.Error("a file is accepted as a directory")
	}
}

// TestMergeOwned checks that redfleet owns no directive that the engine manages.
func TestMergeOwned(t *testing.T) {
	t.Parallel()
	cases := []struct {
		kind fleet.Kind
		name string
		want bool
	}{
		{fleet.KindRedis, "requirepass", true},
		{fleet.KindRedis, "slave-announce-ip", true},
		{fleet.KindRedis, "maxmemory", true}, // the spec sets it
		{fleet.KindRedis, "appendonly", false},
		{fleet.KindRedis, "replicaof", false},
		{fleet.KindRedis, "slaveof", false},
		{fleet.KindRedis, "user", false},
		{fleet.KindRedis, "replica-priority", false},
		{fleet.KindRedis, "tls-port", false},
		{fleet.KindSentinel, "sentinel monitor", true},
		{fleet.KindSentinel, "sentinel auth-pass", true},
		{fleet.KindSentinel, "sentinel known-slave", false},
		{fleet.KindSentinel, "sentinel myid", false},
		{fleet.KindSentinel, "sentinel config-epoch", false},
		{fleet.KindSentinel, "user", false},
		{fleet.KindSentinel, "maxmemory", false},
	}
	config := fleet.Directives{"MaxMemory": {"1gb"}}
	for _, c := range cases {
		if got := MergeOwned(c.kind, config)(c.name); got != c.want {
			t.Errorf("%s %q: %v", c.kind, c.name, got)
		}
	}
	for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
		for _, name := range Owned(kind) {
			if kind == fleet.KindSentinel && redisconf.Canonical(name) != name {
				t.Errorf("%q is not canonical", name)
			}
		}
	}
}
