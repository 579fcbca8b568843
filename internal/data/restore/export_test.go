package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestExportLoadsOnlyChangedKeys starts a plain server from each exported file.
//
//suite:engines
func TestExportLoadsOnlyChangedKeys(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		log      []string
		loadsAll bool
	}{
		"without commands":                  {},
		"with commands":                     {log: []string{"APPEND changed 2", "DEL deleted", "RENAME large renamed", "SET new 1"}},
		"with one that can change all keys": {log: []string{"SWAPDB 5 6"}, loadsAll: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, e := newSnapshotRig(t), enginetest.Installed(t)
			r.fill(1200)
			large := strings.Repeat("x", 5<<20)
			r.source.Do("CONFIG", "SET", "rdbcompression", "no")
			r.source.Do("MSET", "changed", 1, "deleted", 1, "moved", 1, "large", large, "unchanged", large, "redfleet:copy:unfinished", "an import")
			r.source.Do("MOVE", "moved", 5)
			r.source.Do("SAVE")
			r.log(tc.log...)
			source := OfFiles("files", &tempserver.Input{Shards: []tempserver.Files{r.files}}, time.Time{})
			dir, o := t.TempDir(), Options{Temp: t.TempDir(), Engines: []engine.Engine{e}}
			file, err := os.Create(filepath.Join(dir, "dump.rdb"))
			errtest.Must(t, err)
			defer file.Close()
			shard := backup.Shard{Engine: e.Name, Version: e.Version.String()}
			var exported Exported
			errtest.Must(t, exported.addShard(t.Context(), source, 0, shard, file, o))

			plain, _ := redistest.Serve(t, dir, "")
			differing := keytest.Differing(keytest.Read(t, r.source.Client), keytest.Read(t, plain.Client))
			if keys := r.source.Do("DBSIZE").(int64) + 1; len(differing) > 0 || exported.Files[0].Keys != keys || exported.Partial != "an import" {
				t.Errorf("%q differ; the result is %+v, want %d keys", differing, exported, keys)
			}
			if plain.Info("db5") != r.source.Info("db5") || plain.Info("db6") != r.source.Info("db6") {
				t.Errorf("the other databases have %q and %q", plain.Info("db5"), plain.Info("db6"))
			}
			l, err := source.loadShard(t.Context(), 0, shard, o, file)
			errtest.Must(t, err)
			defer l.close()
			if loaded, err := l.Count(t.Context()); err != nil || tc.loadsAll != (loaded.Keys > 20) {
				t.Errorf("the scratch server has %d keys (%v)", loaded.Keys, err)
			}
		})
	}
}
