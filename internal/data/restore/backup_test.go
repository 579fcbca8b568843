package restore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestBackupOfAMasterWithAnUnreplicatedKey(t *testing.T) {
	t.Parallel()
	ctx, o := t.Context(), Options{Temp: t.TempDir(), Engines: []engine.Engine{enginetest.Installed(t)}}
	master, first := redistest.Serve(t, t.TempDir(), "pw")
	replica, second := redistest.Serve(t, t.TempDir(), "pw", fmt.Sprintf("replicaof %s %d", first.Host, first.Port))
	waittest.For(t, waittest.Limit, "the link is up", func() bool { return replica.Info("master_link_status") == "up" })
	master.Do("EVAL", "redis.call('SET', 'a', 1) redis.set_repl(redis.REPL_NONE) return redis.call('SET', 'local', 1)", 0)
	master.Do("WAIT", 1, 0)
	store, err := storage.Open(ctx, t.TempDir(), storage.Access{})
	errtest.Must(t, err)
	defer store.Close()
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	repo := backup.Open(store, "shop", "main", key)
	servers := shards.Servers{Network: redis.Network{Timeout: waittest.Limit}, Addrs: []fleet.Addr{first, second}, Password: "pw"}
	_, err = repo.Take(ctx, backup.Group{Servers: servers}, backup.TakeOptions{Spool: t.TempDir()})
	errtest.Must(t, err)

	const words = "have 1 key, 0 with an expiry; expected 2 and 0"
	if proof, err := Verify(ctx, repo, "", o); err != nil || proof.OK || !strings.Contains(proof.Problem, words) {
		t.Fatalf("%+v, %v", proof, err)
	}
	found, err := repo.Find(ctx, "", time.Time{})
	errtest.Must(t, err)
	e, err := Export(ctx, repo, found, t.TempDir(), o)
	if err != nil || e.Files[0].Keys != 1 || !strings.Contains(fmt.Sprint(e.Warnings), words) {
		t.Errorf("%+v, %v", e, err)
	}
	master.Do("FLUSHALL")
	r, err := Prepare(ctx, OfBackup(repo, found), servers, o)
	errtest.Must(t, err)
	defer r.Close()
	if _, err := r.Run(ctx, false); err != nil || master.Do("GET", "a") != "1" || !strings.Contains(fmt.Sprint(r.Warnings), words) {
		t.Errorf("%+v, %v", r.Plan, err)
	}
}
