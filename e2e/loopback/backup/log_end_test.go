//go:build long

package backup

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestRestoreAsksWhichPointLong restores a cluster whose log continues after its backup.
//
//suite:ci
func TestRestoreAsksWhichPointLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, clusterGroup("main", 6379, 3), sentinelGroup("copy", 6390))
	restore := func(more ...string) []string {
		return append([]string{"restore", "copy", "--of", "main", "--from", r.store, "--overwrite", "copy"}, more...)
	}
	r.fill("main", "old", 100)
	atBackup := r.contents("main")
	r.Run("backup", "main", "--to", r.store)
	r.Run(restore("--to", "latest")...)
	report(t, "latest-without-log", countDifferences(t, atBackup, r.contents("copy")), "keys=%d", len(atBackup))

	ctx, stop := context.WithCancel(t.Context())
	var following sync.WaitGroup
	defer func() { stop(); following.Wait() }()
	repo, servers := r.repoOf("main"), r.Servers("main")
	following.Go(func() {
		_ = repo.Follow(ctx, func(context.Context) (shards.Servers, error) { return servers, nil },
			backup.FollowOptions{Spool: filepath.Join(r.temp, "log"), Every: time.Second})
	})
	r.fill("main", "new", 900)
	all, written := r.contents("main"), time.Now()
	waittest.For(t, scheduleLimit, "the log has those writes", func() bool {
		l, _ := repo.List(ctx)
		return len(l.Windows) > 0 && l.Windows[len(l.Windows)-1].To.After(written)
	})

	for _, flags := range [][]string{nil, {"--dry-run"}} {
		r.wantExit(64, "--to latest", restore(flags...)...)
	}
	r.wantExit(64, "--to latest", "restore", "main", "--from", r.store, "--match", "new*")
	r.wantExit(64, "--to latest", "restore", "new", "--of", "main", "--from", r.store, "--nodes", "n1,n2,n3", "--yes")
	if _, created := r.State().Spec.Spec.Group("new"); created {
		t.Error("a refused restore created its group")
	}
	r.Run(restore("--to", "latest")...)
	report(t, "latest", countDifferences(t, all, r.contents("copy")), "keys=%d", len(all))
	r.Run(restore("--backup", "latest")...)
	report(t, "backup-without-log", countDifferences(t, atBackup, r.contents("copy")), "keys=%d", len(atBackup))
	if keys := plainKeys(t, r.export(t.TempDir(), "--to", "latest")); keys != int64(len(all)) {
		t.Errorf("the export has %d of %d keys", keys, len(all))
	}
}
