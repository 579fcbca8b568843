//go:build long

package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// export runs the command with nothing but the store and a key file.
func (r *rig) export(dir string, args ...string) (e restore.Exported) {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), r.Binary, append([]string{"backup", "export", "main", "--from", r.store,
		"--key", r.KeyFile(), "--out", dir, "-o", "json"}, args...)...)
	cmd.Env, cmd.Stderr = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + r.temp}, os.Stderr
	if out, err := cmd.Output(); err != nil || json.Unmarshal(out, &e) != nil {
		r.t.Fatalf("%v\n%s", err, out)
	}
	return e
}

// plainKeys counts the keys that plain servers load from the files.
func plainKeys(t *testing.T, e restore.Exported) (n int64) {
	t.Helper()
	for _, f := range e.Files {
		port := redistest.FreePort(t, "127.0.0.1")
		conf := fmt.Appendf(nil, "bind 127.0.0.1\nport %d\nsave \"\"\ndir %s\ndbfilename %s\n",
			port, filepath.Dir(f.Path), filepath.Base(f.Path))
		file := redistest.Write(t, t.TempDir(), "redis.conf", conf)
		server := redistest.Start(t, file, fmt.Sprint("127.0.0.1:", port), "")
		for _, name := range server.Do("KEYS", "*").([]any) {
			if !isProbe(name.(string)) {
				n++
			}
		}
	}
	return n
}

func TestExportLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, clusterGroup("main", 6379, 3), sentinelGroup("export", 6400))
	r.fill("main", "backup", 100)
	r.Run("backup", "main", "--to", r.store)
	atBackup := r.contents("main")
	ctx, stop := context.WithCancel(t.Context())
	var following sync.WaitGroup
	defer func() { stop(); following.Wait() }()
	repo, servers := r.repoOf("main"), r.Servers("main")
	following.Go(func() {
		_ = repo.Follow(ctx, func(context.Context) (shards.Servers, error) { return servers, nil },
			backup.FollowOptions{Spool: filepath.Join(r.temp, "log"), Every: time.Second})
	})
	r.fill("main", "log", 100)
	inLog, written := r.contents("main"), time.Now()
	var second time.Time
	waittest.For(t, scheduleLimit, "the log has those writes", func() bool {
		if l, _ := repo.List(ctx); len(l.Windows) > 0 {
			second = l.Windows[len(l.Windows)-1].To
		}
		return second.After(written)
	})
	r.fill("main", "later", 100)

	own, logged := filepath.Join(t.TempDir(), "new"), t.TempDir()
	if e := r.export(own); len(e.Files) != 3 || plainKeys(t, e) != int64(len(atBackup)) {
		t.Errorf("the backup has %d keys: %+v", len(atBackup), e)
	}
	r.export(logged, "--to", second.Format(time.RFC3339))
	r.Fails("already exists", "backup", "export", "main", "--from", r.store, "--out", logged)
	r.Run("restore", "export", "--from", logged)
	report(t, "export", countDifferences(t, inLog, r.contents("export")), "keys=%d", len(inLog))

	// Without an argument the command still backs up the group of that name.
	r.Run("backup", "export", "--to", r.store, "--rate", "50MB")
	single := t.TempDir()
	if out := r.Run("backup", "export", "export", "--from", r.store, "--out", single); !strings.Contains(out, "dump.rdb") {
		t.Errorf("a single shard is not named as a server expects it:\n%s", out)
	}

	// Corrupt the last shard. The first two must not be left looking like a complete export.
	pieces, _ := filepath.Glob(filepath.Join(r.store, r.Name, "main", "backups", "*", "2.base.00000"))
	piece, _ := os.ReadFile(pieces[0])
	piece[len(piece)-20] ^= 1
	redistest.Write(t, filepath.Dir(pieces[0]), filepath.Base(pieces[0]), piece)
	failed := t.TempDir()
	r.Fails("checksum", "backup", "export", "main", "--from", r.store, "--out", failed)
	if left, _ := os.ReadDir(failed); len(left) > 0 {
		t.Errorf("a failed export left %v", left)
	}
}
