package main

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/data/analysis"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestErrorsEscapeControlCharacters(t *testing.T) {
	t.Parallel()
	redfleet(t, "spec", "check", "/missing/\x1b[2J.toml").want(t, exitOther, "", `/missing/\x1b[2J.toml`)
}

// TestInitAdviceCanBePasted lets a shell split each suggested command that names the directory.
func TestInitAdviceCanBePasted(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Ann's $fleets", "red\x1b[31m\n"} {
		parent := t.TempDir()
		dir := filepath.Join(parent, name)
		got := redfleet(t, "init", "--fleet", "shop", "--nodes", shopNodes, "--dir", dir)
		if got.code != exitGood || strings.Contains(got.stdout, "\x1b") {
			t.Fatalf("exit code %d: %q %q", got.code, got.stdout, got.stderr)
		}
		for _, command := range []string{"redfleet deploy ", "redfleet apply ", "scp ", "mkdir ", "consul acl policy create "} {
			_, rest, _ := strings.Cut(got.stdout, " "+command)
			arguments, _, _ := strings.Cut(rest, "\n")
			words, err := exec.Command("bash", "-c", `printf '%s\0' `+arguments).Output()
			whole := strings.Count(string(words), dir)
			if err != nil || whole == 0 || whole != strings.Count(arguments, parent) {
				t.Errorf("%s%s has the arguments %q: %v", command, arguments, words, err)
			}
		}
	}
}

func TestJSONKeepsTheBytesOfKeyNames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"é:1":    `"é:1"`,
		"a\xff":  `"\"a\\xff\""`,
		`"\xff"`: `"\"\\\"\\\\xff\\\"\""`,
	} {
		var sampler traffic.KeySampler
		sampler.Count(0, []byte(name))
		for command, document := range map[string]any{
			"slowlog":              stats.SlowEntry{Arguments: []string{name}},
			"clients":              sampler.Hottest(1, 1),
			"compare":              keycopy.Diff{Keys: []keycopy.Difference{{Key: keycopy.Key{Name: name}}}},
			"backup analyze":       analysis.Key{Name: analysis.Name(name)},
			"restore --match":      &restore.Match{Selection: keycopy.Selection{Pattern: name}},
			"restore --add-prefix": &restore.Match{Selection: keycopy.Selection{Prefix: name}},
		} {
			got, err := json.Marshal(document)
			if errtest.Must(t, err); !strings.Contains(string(got), want) {
				t.Errorf("%s: want %s in %s", command, want, got)
			}
		}
	}
}
