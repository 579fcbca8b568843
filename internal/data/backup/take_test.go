package backup

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestTake checks that a backup equals the master's data at the pause, with or without diskless
// sync.
func TestTake(t *testing.T) {
	t.Parallel()
	for _, diskless := range []string{"yes", "no"} {
		t.Run("diskless "+diskless, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1, "repl-diskless-sync "+diskless, "enable-debug-command yes")
			master, forks := r.servers[0], r.servers[0].Info("total_forks")
			if empty := r.takePieces(); empty.Keys() != 0 || r.load(r.unpacked(r.find("", time.Time{}), 0)).Do("DBSIZE") != int64(0) {
				t.Errorf("the backup of an empty group has keys: %+v", empty)
			}

			master.fill(500)
			master.Do("SELECT", 3) // so the stream after the snapshot does not name its database
			master.Do("SET", "expires", 1, "EX", 1000)
			var digest any
			m := r.with(func(_ context.Context, l effect.Label, at effect.Point) error {
				if l == LabelPause && at == effect.Before {
					master.Do("PUBLISH", "news", "nothing of the data")
					master.Do("EVAL", "redis.call('INCR', 'a') return redis.call('SET', 'long', string.rep('x\\r\\n', 300000))", 0)
					master.Do("PUBLISH", "news", "nor is this")
					digest = master.Do("DEBUG", "DIGEST")
				} else if l == LabelPause {
					master.Do("FLUSHALL")
				}
				return nil
			}).takePieces()

			dir := r.unpacked(r.find(strings.ToUpper(m.ID), time.Time{}), 0)
			if got := r.load(dir).Do("DEBUG", "DIGEST"); got != digest {
				t.Errorf("the digest is %v, and was %v at the moment", got, digest)
			}
			if s := m.Shards[0]; s.Keys != 503 || s.Expiring != 1 || s.DB != 3 || s.RDB < 9 || len(s.Base) < 2 || len(s.Tail) < 2 || s.Source != r.servers[1].addr {
				t.Errorf("the manifest has %+v", s)
			}
			if strings.Contains(commandsIn(t, dir), "news") {
				t.Error("messages are in the backup")
			}
			if now := master.Info("total_forks"); now != forks {
				t.Errorf("the master had forked %s times, and now %s", forks, now)
			}
			if left, _ := filepath.Glob(r.spool + "/*/*"); len(left) > 0 {
				t.Errorf("the spool still has %v", left)
			}
		})
	}
}

func TestOnlyFromAReplicaInSync(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	master, replica := r.servers[0], r.servers[1]
	forks := master.Info("total_forks")
	replica.Do("REPLICAOF", "127.0.0.1", redistest.FreePort(t, "127.0.0.1"))
	_, err := r.try(TakeOptions{})
	refused(t, err, ErrNoReplica.Error(), replica.addr.String()+" has no link to its master")
	replica.Stop(syscall.SIGKILL)
	_, err = r.try(TakeOptions{})
	refused(t, err, ErrNoReplica.Error(), "has no reachable replica")
	if now := master.Info("total_forks"); now != forks || len(r.list().Backups) > 0 {
		t.Errorf("the master had forked %s times, and now %s; the store has %+v", forks, now, r.list())
	}
}

// before is a dialer that calls do just before command is sent.
type before struct {
	command string
	do      func()
}

func (b before) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	return beforeConn{conn, b}, err
}

type beforeConn struct {
	net.Conn
	f before
}

func (c beforeConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.f.command)) {
		c.f.do()
	}
	return c.Conn.Write(b)
}

func TestTheSourceIsLost(t *testing.T) {
	t.Parallel()
	promote := func(s server) { s.Do("REPLICAOF", "NO", "ONE") }
	for name, c := range map[string]struct {
		at    effect.Point // relative to the sync; "" is between the last check and PSYNC
		do    func(server)
		words string
	}{
		"promoted before":        {effect.Before, promote, errPromoted.Error()},
		"promoted in the moment": {"", promote, errPromoted.Error()},
		"promoted after":         {effect.After, promote, errPromoted.Error()},
		"killed":                 {effect.After, func(s server) { s.Stop(syscall.SIGKILL) }, "the replica at"},
		// On shutdown the source would wait 10 s for the backup, as for any replica.
		"stopped": {effect.After, func(s server) { s.Do("CONFIG", "SET", "shutdown-timeout", 60); s.Stop(syscall.SIGTERM) }, "it is being stopped"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1)
			r.servers[0].fill(5000)
			good, source := r.takePieces(), r.servers[1]
			source.Do("CONFIG", "SET", "rdb-key-save-delay", 1000)
			syncs, servers := source.Info("sync_full"), r.way()
			if c.at == "" {
				servers.Network.Dialer = before{"PSYNC", func() { c.do(source) }}
			}
			_, err := r.at(LabelSync, c.at, func() { c.do(source) }).Take(t.Context(), Group{Servers: servers}, TakeOptions{Spool: r.spool})
			refused(t, err, c.words, source.addr.String())
			if strings.HasPrefix(name, "promoted") {
				waittest.For(t, waittest.Limit, "it is left", func() bool { return source.Info("connected_slaves") == "0" })
			}
			if c.at == effect.Before && source.Info("sync_full") != syncs {
				t.Error("a master was asked for a sync")
			}
			r.only(good)
		})
	}
}

// only checks that m is the only backup and the spool is empty.
func (r *rig) only(m Manifest) {
	r.t.Helper()
	left, _ := filepath.Glob(r.spool + "/*/*")
	if l := r.list(); len(l.Backups) != 1 || l.Backups[0].ID != m.ID || !l.Backups[0].Good() || len(left) > 0 {
		r.t.Errorf("the store has %+v, and the spool %v", l.Backups, left)
	}
}

func TestTheDiskIsFull(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(500)
	good := r.takePieces()
	spools, _ := filepath.Glob(r.spool + "/*")
	for _, file := range []string{"0.base.00000", manifestFile} {
		_, err := r.at(LabelSpool, effect.Before, func() { _ = os.Symlink("/dev/full", filepath.Join(spools[0], file)) }).try(TakeOptions{})
		refused(t, err, errLocal.Error(), "no space left")
		r.only(good)
	}
}

var errKilled = errors.New("killed")

// killedAt returns a hook that fails after the given number of steps.
func killedAt(steps int64, seen *sync.Map) effect.Hook {
	var n atomic.Int64
	return func(_ context.Context, l effect.Label, _ effect.Point) error {
		if n.Add(1) <= steps {
			return nil
		}
		if n.Load() == steps+1 {
			seen.Store(l, true)
		}
		return errKilled
	}
}

// TestKilledAtEachStep checks that listed backups stay restorable and that the next run uploads
// only the missing pieces of a complete spool.
func TestKilledAtEachStep(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(200)
	first := r.takePieces()
	var seen sync.Map
	whole := func() int {
		backups := r.list().Backups
		for _, e := range backups[max(0, len(backups)-2):] {
			r.unpacked(Found{Manifest: *e.Manifest}, 0)
		}
		return len(backups)
	}
	for steps := int64(0); ; steps++ {
		had := len(r.list().Backups)
		_, err := r.with(killedAt(steps, &seen)).try(TakeOptions{PieceSize: 4 << 10})
		if err == nil {
			break
		}
		refused(t, err, errKilled.Error())
		whole()
		ready, _ := filepath.Glob(r.spool + "/*/" + manifestFile)
		files := func() int { all, _ := filepath.Glob(r.directory + "/shop/main/backups/*/0.*"); return len(all) }
		there, sent := files(), 0
		m := r.at(LabelPiece, effect.After, func() { sent++ }).takePieces()
		if has := whole(); has < had+1+len(ready) || sent != files()-there || r.find(Latest, time.Time{}).Manifest.ID != m.ID {
			t.Fatalf("after %d steps: %d backups became %d with %v; %d pieces were sent, and %d are new", steps, had, has, ready, sent, files()-there)
		}
	}
	r.unpacked(r.find(first.ID, time.Time{}), 0)

	for steps := int64(0); len(r.list().Backups) > 1; steps += steps/2 + 1 {
		_, _ = r.with(killedAt(steps, &seen)).Expire(t.Context(), Keep{Count: 1}, time.Now())
		if l := r.list(); slices.ContainsFunc(l.Backups, func(e Entry) bool { return !e.Good() }) {
			t.Fatalf("retention was cut after %d steps, and has left %+v", steps, l.Backups)
		}
	}
	if whole() != 1 {
		t.Error("retention has left no backup")
	}
	for _, l := range []effect.Label{LabelSync, LabelPause, LabelSpool, LabelReady, LabelPiece, LabelManifest, LabelClear, LabelRemove} {
		if _, cut := seen.Load(l); !cut {
			t.Errorf("no run was cut at %q", l)
		}
	}
}

// away hides the store directory, like an unmounted disk, until back is called.
func (r *rig) away() (back func()) {
	errtest.Must(r.t, os.Rename(r.directory, r.directory+".away"))
	return sync.OnceFunc(func() { errtest.Must(r.t, os.Rename(r.directory+".away", r.directory)) })
}

func TestTheStoreIsAway(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(500)
	source := r.servers[1]

	back, syncs := r.away(), source.Info("sync_full")
	if _, err := r.try(TakeOptions{Patience: time.Millisecond}); err == nil || source.Info("sync_full") != syncs {
		t.Fatalf("a replica has forked for a store that is not there: %v", err)
	}
	back()

	_, err := r.at(LabelPiece, effect.After, func() { back = r.away() }).try(TakeOptions{Patience: time.Millisecond, PieceSize: 4 << 10})
	refused(t, err, "was not fully uploaded", "the next backup resumes the upload")
	back()
	if l := r.list(); len(l.Backups) > 0 {
		t.Fatalf("half a backup counts: %+v", l.Backups)
	}

	var stages []Stage
	_, err = r.at(LabelManifest, effect.Before, func() { back = r.away() }).try(TakeOptions{Progress: func(p Progress) {
		if stages = slices.Compact(append(stages, p.Stage)); p.Stage == Retrying {
			back()
		}
	}})
	errtest.Must(t, err)
	if want := []Stage{Resuming, Retrying, Reading, Sending, Retrying}; !slices.Equal(stages, want) || len(r.list().Backups) != 2 {
		t.Errorf("it went through %q, want %q; the store has %+v", stages, want, r.list().Backups)
	}
}

// TestATornSpool checks that a spool corrupted by a power loss is not uploaded.
func TestATornSpool(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	_, err := r.with(func(_ context.Context, l effect.Label, _ effect.Point) error {
		return map[effect.Label]error{LabelPiece: errKilled}[l]
	}).try(TakeOptions{})
	refused(t, err, errKilled.Error())
	pieces, _ := filepath.Glob(r.spool + "/*/0.base.00000")
	edit(t, pieces[0], func(b []byte) []byte { return make([]byte, len(b)) })
	r.only(r.takePieces())
}

// TestRate checks the rate limit, and that the replica is released before the upload.
func TestRate(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(2000)
	var began time.Time
	const rate = 50_000
	m, err := r.at(LabelPiece, effect.Before, func() {
		waittest.For(t, waittest.Limit, "the replica is left", func() bool { return r.servers[1].Info("connected_slaves") == "0" })
		if began.IsZero() {
			began = time.Now()
		}
	}).try(TakeOptions{Rate: rate, Gently: true})
	errtest.Must(t, err)
	size, _ := m.Size()
	if least := time.Duration(size-rate/10) * time.Second / rate; time.Since(began) < least || size < rate/2 {
		t.Errorf("%d bytes took %s, want %s", size, time.Since(began), least)
	}
}

// TestThreeAtOnce runs three concurrent backups, two of which share a spool.
func TestThreeAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(2000)
	var all sync.WaitGroup
	for _, spool := range []string{r.spool, r.spool, t.TempDir()} {
		all.Go(func() {
			if _, err := r.try(TakeOptions{Spool: spool, PieceSize: 16 << 10}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	backups := r.list().Backups
	for _, e := range backups {
		if keys := r.load(r.unpacked(r.find(e.ID, time.Time{}), 0)).Do("DBSIZE"); keys != int64(2000) || len(backups) != 3 {
			t.Errorf("%s of %d backups has %v keys", e.ID, len(backups), keys)
		}
	}
}

func TestNoSecretIsInAManifest(t *testing.T) {
	spec := fleet.GroupSpec{Password: fleet.PasswordSpec{File: "/root/password"},
		Config: fleet.Directives{"maxmemory": {"1gb"}, "tls-key-file-pass": {"x"}, "user": {"app on >x"}, "MasterAuth": {"x"}, "loadmodule": {"m.so x"}}}
	if got := withoutSecrets(spec); !slices.Equal(got.Config.Names(), []string{"maxmemory"}) || got.Password.File != "" || len(spec.Config) != 5 {
		t.Errorf("%+v of %+v", got, spec)
	}
}

// TestWritesDoNotOutrunASlowSnapshot writes more during the snapshot than the replica output buffer
// limit.
func TestWritesDoNotOutrunASlowSnapshot(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, "repl-backlog-size 1mb", "rdb-key-save-delay 20000")
	r.servers[0].fill(100)
	r.servers[1].Do("CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 0 0")
	var writer sync.WaitGroup
	defer writer.Wait()
	m := r.at(LabelPause, effect.After, func() {
		writer.Go(func() {
			for range 100 {
				r.servers[0].Do("SET", "large", strings.Repeat("x", 100_000))
				time.Sleep(5 * time.Millisecond)
			}
		})
	}).takePieces()
	if m.Shards[0].Keys != 100 {
		t.Errorf("%+v", m.Shards[0])
	}
}

func TestEmptyBackupOfARecreatedGroupIsNotTheDefault(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	takeRecreated := func() Manifest {
		m, err := r.Take(t.Context(), Group{ID: "recreated", Servers: r.way()}, TakeOptions{Spool: r.spool})
		errtest.Must(t, err)
		return m
	}
	r.servers[0].fill(10)
	before := r.takePieces()
	r.servers[0].Do("FLUSHALL")
	empty := takeRecreated()
	_, err := r.Find(t.Context(), "", time.Time{})
	refused(t, err, "recreated", before.ID, empty.ID)
	if got := r.find(Latest, time.Time{}).Manifest.ID; got != empty.ID {
		t.Errorf("the latest is %s", got)
	}
	r.servers[0].fill(5)
	if want, got := takeRecreated().ID, r.find("", time.Time{}).Manifest.ID; got != want {
		t.Errorf("with its data back it is %s, want %s", got, want)
	}
}

// Expire removes what Expiring returns.
func (r *Repo) Expire(ctx context.Context, k Keep, now time.Time) (Expired, error) {
	ex, err := r.Expiring(ctx, k, now)
	if err != nil {
		return ex, err
	}
	return ex, r.Remove(ctx, ex)
}
