//go:build long

package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestRestoreMatchLong restores some keys of a cluster into that cluster, and into a Sentinel group whose master is
// killed during the copy.
//
//suite:ci
func TestRestoreMatchLong(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, clusterGroup("three", 7000, 3), withDownAfter("2s", sentinelGroup("main", 6379))), t.Context()
	r.fill("three", "sessions:", 300)
	sessions := r.contents("three")
	r.fill("three", "other:", 50)
	r.Run("backup", "three", "--to", r.store)
	client := r.client("three")
	for name := range sessions {
		client.Del(ctx, name)
	}
	client.Del(ctx, "other:1")
	client.Set(ctx, "sessions:2", "newer", 0)
	before := r.contents("three")

	command := func(more ...string) []string { return append([]string{"restore", "three", "--from", r.store}, more...) }
	r.wantExit(64, "cannot be combined with --match", command("--match", "sessions:*", "--overwrite", "three")...)
	r.wantExit(64, "--replace requires --match", command("--replace")...)
	r.wantExit(64, "--match is empty", command("--match", "")...)
	r.wantExit(64, "one pattern", command("--match", "a", "--match", "b")...)
	r.wantExit(64, "require --match", command("--db", "0")...)
	r.wantExit(64, "unclosed hash tag", command("--match", "*", "--add-prefix", "{old:")...)
	r.wantExit(0, "nothing is missing", command("--match", "other:2", "--dry-run")...)
	r.wantExit(1, "no unexpired key matches", command("--match", "sessions:")...)
	r.wantExit(0, `1 in group three would be replaced, such as "sessions:2"`, command("--match", "sessions:*", "--replace", "--dry-run")...)
	client.Set(ctx, "redfleet:copy:unfinished", "an import", 0)
	r.wantExit(1, "unfinished restore or import", command("--match", "sessions:*")...)
	client.Del(ctx, "redfleet:copy:unfinished")
	countDifferences(t, before, r.contents("three"))

	var doc data.RestoreResult
	r.JSON(&doc, command("--match", "sessions:*")...)
	if doc.Match.Missing.Keys != 299 || *doc.Result.Matched != (restore.Matched{Restored: 299, Kept: 1}) {
		t.Errorf("%+v, %+v", doc.Match, doc.Result.Matched)
	}
	want := maps.Clone(sessions)
	maps.Copy(want, before)
	countDifferences(t, want, r.contents("three"))
	r.wantExit(0, "restored 300 keys", command("--match", "sessions:*", "--replace")...)
	maps.Copy(want, sessions)
	countDifferences(t, want, r.contents("three"))
	// The prefix gives most keys a slot on another shard.
	r.wantExit(0, "restored 300 keys", command("--match", "sessions:*", "--db", "0", "--add-prefix", "old-sessions:")...)
	for name, content := range sessions {
		want["old-sessions:"+name] = content
	}
	countDifferences(t, want, r.contents("three"))
	if logs := r.Run("events", "three") + r.Run("audit", "three"); strings.Contains(logs, "sessions") ||
		!strings.Contains(logs, "restore completed: 299 keys") || !strings.Contains(logs, "--match") {
		t.Errorf("the events and the audit log must show the restore, but no key names:\n%s", logs)
	}

	client = r.client("main")
	r.fill("main", "live:", 50)
	client.Set(ctx, "sessions:2", "newer", 0)
	errtest.Must(t, client.FunctionLoad(ctx, "#!lua name=live\nredis.register_function('one', function() return 1 end)").Err())
	want = maps.Clone(sessions)
	maps.Copy(want, r.contents("main"))
	// The replicas miss the first shard, so the promoted replica lacks keys that the master had accepted.
	old, copies := r.Shards("main")[0].Master, 0
	master := r.server("main", old)
	failover := effect.New(func(ctx context.Context, _ effect.Label, at effect.Point) error {
		if at == effect.After {
			return nil
		}
		switch copies++; copies {
		case 1:
			return errors.Join(master.Do(ctx, "ACL", "SETUSER", "default", "-psync", "-sync").Err(), master.ClientKillByFilter(ctx, "TYPE", "replica").Err())
		case 2:
			r.PowerOff(1 + slices.Index([]string{r.Host(1), r.Host(2), r.Host(3)}, old.Host))
		}
		return nil
	})
	repo := r.repoOf("three")
	run, err := restore.Prepare(ctx, restore.OfBackup(repo, mustFind(t, repo)), r.Servers("main"),
		restore.Options{Temp: r.temp, Effects: failover, Match: "sessions:*"})
	errtest.Must(t, err)
	defer run.Close()
	done, err := run.Run(ctx, false)
	errtest.Must(t, err)
	if now := r.Shards("main")[0].Master; now == old || !done.Matched.Restarted {
		t.Errorf("no failover took place: the master is %s, and the result %+v", now, done.Matched)
	}
	errtest.Must(t, r.client("main").FCall(ctx, "one", nil).Err())
	report(t, "match-over-a-failover", countDifferences(t, want, r.contents("main")), "keys=%d", len(want))
}
