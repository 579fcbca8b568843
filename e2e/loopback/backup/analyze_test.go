//go:build long

package backup

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/data/analysis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func (r *rig) analyze(group string, args ...string) (report analysis.Report) {
	r.t.Helper()
	out := r.Run(append([]string{"backup", "analyze", group, "--from", r.store, "-o", "json"}, args...)...)
	errtest.Must(r.t, json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&report))
	return report
}

//suite:ci
func TestAnalyzeLong(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r := newRig(t, clusterGroup("main", 6379, 3), sentinelGroup("analyze", 6400))
	r.Fails("take one with: redfleet backup main", "backup", "analyze", "main", "--from", r.store)
	r.fill("main", "old:", 200)
	r.Run("backup", "main", "--to", r.store)
	first := r.analyze("main")
	r.fill("main", "new:", 100)
	r.Run("backup", "main", "--to", r.store)
	c := r.client("main")
	errtest.Must(t, c.Set(ctx, "huge:\x1b[2J", strings.Repeat("x", 5<<20), 0).Err())
	r.Run("backup", "main", "--to", r.store)

	usage := map[analysis.Name]int64{}
	contents := r.contents("main")
	for name := range contents {
		prefix, _, _ := strings.Cut(name, ":")
		usage[analysis.Name(prefix+":")] += c.MemoryUsage(ctx, name, 0).Val()
	}
	last := r.analyze("main")
	if first.Since != nil || last.Keys != int64(len(contents)) || len(last.Prefixes) != len(usage) {
		t.Errorf("the shards have %d keys in %v:\n%+v\n%+v", len(contents), usage, first, last)
	}
	for _, p := range last.Prefixes {
		if off := math.Abs(float64(p.Bytes)/float64(usage[p.Prefix]) - 1); off > 0.15 {
			t.Errorf("%s has %d bytes, but MEMORY USAGE adds up to %d", p.Prefix, p.Bytes, usage[p.Prefix])
		}
	}
	for since, want := range map[string]string{"": "huge:", first.Backup: "huge: new:", "0s": "huge:", "none": ""} {
		var grew []string
		for _, g := range r.analyze("main", "--since", since).Growth {
			if g.AddedKeys > 0 { // the tables of other keys may have been rehashed
				grew = append(grew, string(g.Prefix))
			}
		}
		if got := strings.Join(grew, " "); got != want {
			t.Errorf("--since %q: %q grew, want %q", since, got, want)
		}
	}
	out := r.Run("backup", "analyze", "main", "--from", r.store)
	if t.Log(out); strings.Contains(out, "\x1b") || !strings.Contains(out, `"huge:\x1b[2J"`) {
		t.Errorf("the largest key is not shown as text:\n%q", out)
	}
	for words, args := range map[string][]string{
		"is not older":     {"--backup", first.Backup, "--since", last.Backup},
		"no usable backup": {"--since", "7d"},
		"neither the ID":   {"--since", "soon"},
		"--separator":      {"--separator", ""},
		"with --backup":    {"--to", "12:00"},
	} {
		r.Fails(words, append([]string{"backup", "analyze", "main", "--from", r.store}, args...)...)
	}

	// Damage is an error, except in a backup that the user did not ask for.
	path := filepath.Join(r.store, r.Name, "main", "backups", last.Since.Backup, "2.base.00000")
	piece, err := os.ReadFile(path)
	errtest.Must(t, err)
	piece[len(piece)-20] ^= 1
	redistest.Write(t, filepath.Dir(path), filepath.Base(path), piece)
	r.Fails("checksum", "backup", "analyze", "main", "--from", r.store, "--backup", last.Since.Backup)
	r.Fails("checksum", "backup", "analyze", "main", "--from", r.store, "--since", last.Since.Backup)
	if got := r.analyze("main"); got.Since != nil || got.Usage != last.Usage {
		t.Errorf("with a damaged earlier backup: %+v", got)
	}

	// Without an argument the command still backs up the group of that name.
	master := r.server("analyze", r.Shards("analyze")[0].Master)
	errtest.Must(t, master.Eval(ctx, "redis.call('SET', 'a:1', 1); redis.call('SELECT', 5); return redis.call('SET', 'a:1', 'text', 'EX', 9999)", nil).Err())
	r.Run("backup", "analyze", "--to", r.store)
	var got []string
	for _, p := range r.analyze("analyze").Prefixes {
		got = append(got, fmt.Sprint(p.DB, p.Prefix, p.Keys, p.NoExpiryKeys))
	}
	if want := "5a:1 0, 0a:1 1"; strings.Join(got, ", ") != want {
		t.Errorf("two databases: got %q, want %q", got, want)
	}
}
