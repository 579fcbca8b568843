package restore

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func (r *snapshotRig) restoreMatching() (Plan, Result, error) {
	run, err := r.prepare()
	if err != nil {
		return Plan{}, Result{}, err
	}
	defer run.Close()
	done, err := run.Run(r.t.Context(), true) // even this must not flush
	return run.Plan, done, err
}

// TestMatchChangesOnlyMatchingKeys covers keys from the snapshot and from the scratch server, and keys that a client
// creates after the preview.
//
//suite:engines
func TestMatchChangesOnlyMatchingKeys(t *testing.T) {
	t.Parallel()
	for _, replace := range []bool{false, true} {
		for _, command := range []string{"PING", "SWAPDB 3 4"} { // the second loads everything into the scratch server
			t.Run(fmt.Sprint("replace=", replace, " ", command), func(t *testing.T) {
				t.Parallel()
				r := newSnapshotRig(t)
				r.match, r.replace = "k*", replace
				r.fill(700)
				r.source.Do("MSET", "other", "old", "deleted", "old", "kmoved", "old")
				r.source.Do("MOVE", "kmoved", 2)
				r.source.Do("SET", "kdated", "old", "EXAT", "4000000000")
				r.source.Do("SET", "kexpired", "old", "PX", 300)
				if enginetest.Installed(t).Version.Major() >= 7 {
					r.source.Do("FUNCTION", "LOAD", "#!lua name=old\nredis.register_function('f', function() return 1 end)")
				}
				r.source.Do("SAVE")
				r.log("SET klogged 1", "SADD kset 1", "SET logged 1", "DEL k9", command)
				waittest.For(t, waittest.Limit, "a key has expired", func() bool { return r.source.Do("EXISTS", "kexpired") == int64(0) })
				r.group.Do("MSET", "other", "new", "knew", "new", "kexpired", "new", "k2", "new")
				r.beforeCopy = func() { r.group.Do("MSET", "k1", "new", "k3", "new", "klogged", "new", "kset", "new") }
				r.afterCopy = func() {
					if r.group.Do("EXISTS", "redfleet:copy:unfinished") != int64(0) {
						t.Error("the group was marked as unfinished")
					}
				}

				want := keytest.Read(t, r.source.Client)
				delete(want, "deleted")
				delete(want, "logged")
				matching, kept := int64(len(want)), []string{"k1", "k2", "k3", "klogged", "kset"} // kmoved makes up for other
				if replace {
					kept = nil
				}
				for _, name := range append(kept, "other", "knew", "kexpired") {
					want[name] = "string expires:false new"
				}
				plan, done, err := r.restoreMatching()
				errtest.Must(t, err)
				sent := r.group.Client.Info(t.Context(), "commandstats").Val()
				if bad := regexp.MustCompile(`cmdstat_(flush|function|del|unlink|scan).*`).FindAllString(sent, -1); bad != nil {
					t.Errorf("the group received %q", bad)
				}
				if differing := keytest.Differing(want, keytest.Read(t, r.group.Client)); len(differing) > 0 {
					t.Errorf("%q are wrong", differing)
				}
				if !strings.HasPrefix(r.group.Info("db2"), "keys=1,") {
					t.Error("database 2 was not restored")
				}
				if here, there := r.group.Do("TTL", "kdated").(int64), r.source.Do("TTL", "kdated").(int64); here < there || here > there+60 {
					t.Errorf("the TTL is %d, want %d", here, there)
				}
				if m := plan.Match; m.Missing.Keys != matching-1 || m.Existing.Keys != 1 || plan.Lost.Any() != replace {
					t.Errorf("of %d keys, the preview has %+v and loses %+v", matching, m, plan.Lost)
				}
				if want := (Matched{Restored: matching - int64(len(kept)), Kept: int64(len(kept))}); *done.Matched != want {
					t.Errorf("got %+v, want %+v", done.Matched, want)
				}
			})
		}
	}
}

// TestMatchReportsExpiredKeys covers the snapshot, and the scratch server, whose SCAN hides expired keys.
//
//suite:engines
func TestMatchReportsExpiredKeys(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"PING", "SWAPDB 3 4"} { // the second loads everything into the scratch server
		r := newSnapshotRig(t)
		r.match = "k*"
		r.source.Do("SET", "klive", "v", "EX", 9000)
		r.source.Do("EVAL", "for _, k in ipairs(ARGV) do redis.call('SET', k, 'v', 'PX', 1500) end return 1", 0, "k1", "k2", "other")
		r.source.Do("SAVE")
		r.log("SET klogged v PXAT 1000", "SET logged v PXAT 1000", command)
		waittest.For(t, waittest.Limit, "the keys have expired", func() bool { return r.source.Do("EXISTS", "k2", "other") == int64(0) })
		plan, done, err := r.restoreMatching()
		errtest.Must(t, err)
		if plan.Match.Expired.Keys != 3 || done.Expired != 3 || done.Matched.Restored != 1 || len(plan.Warnings) > 0 {
			t.Errorf("%s: %+v, %+v, %q", command, plan.Match, done, plan.Warnings)
		}
	}
}

func TestMatchOneDatabaseUnderPrefix(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.match, r.prefix, r.db, r.replace = "q*", "old:", new(0), true
	r.source.Do("MSET", "qmoved", 1, "qloggedmoved", 1, "qtext", "old")
	r.source.Do("MOVE", "qmoved", 2)
	r.source.Do("RPUSH", "queue", "a", "b")
	r.source.Do("SAVE")
	r.log("RPUSH qlogged c", "MOVE qloggedmoved 2")
	r.group.Do("RPUSH", "queue", "successor")
	r.group.Do("SET", "old:qtext", "replaced")
	plan, done, err := r.restoreMatching()
	errtest.Must(t, err)
	got := fmt.Sprintln(r.group.Do("LRANGE", "queue", 0, -1), r.group.Do("LRANGE", "old:queue", 0, -1),
		r.group.Do("LRANGE", "old:qlogged", 0, -1), r.group.Do("GET", "old:qtext"), done.Keys, plan.Match.Existing.Examples)
	if want := "[successor] [a b] [c] old 4 [\"old:qtext\"]\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDeadReplicaIsNotConfirmed(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.source.Do("SET", "k", 1)
	r.source.Do("SAVE")
	replica, addr := redistest.Serve(t, t.TempDir(), "")
	replica.Stop(syscall.SIGKILL)
	r.at = append(r.at, addr)
	for _, r.match = range []string{"", "k"} {
		if _, done, err := r.restoreMatching(); err != nil || done.Replicas != 0 || done.Unconfirmed != 1 {
			t.Errorf("--match %q: %+v, %v", r.match, done, err)
		}
	}
}

// TestReplaceKeepsKeyThatExpiresInSource lets a key expire in the scratch server while the restore runs.
func TestReplaceKeepsKeyThatExpiresInSource(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.match, r.replace = "*", true
	r.source.Do("SAVE")
	r.group.Do("SET", "k", "new")
	r.log(fmt.Sprint("SET k old PXAT ", r.source.Client.Time(t.Context()).Val().UnixMilli()+900))
	if _, done, err := r.restoreMatching(); err != nil || done.Matched.Restored != 0 || r.group.Do("GET", "k") != "new" {
		t.Errorf("%+v, %v", done.Matched, err)
	}
}

func TestMatchNeedsOnlyDatabasesOfMatchingKeys(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t, "databases 1")
	r.source.Do("MSET", "a", 1, "b", 1, "c", 1)
	r.source.Do("MOVE", "b", 2)
	r.source.Do("SAVE")
	r.log("MOVE c 2")
	for pattern, refused := range map[string]bool{"a": false, "b": true, "c": true} {
		r.match = pattern
		if _, _, err := r.restoreMatching(); strings.Contains(fmt.Sprint(err), "no such database") != refused || !refused && err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}

// TestMatchCausesNoEvictions gives a cache more and more free memory, until the keys fit.
//
//suite:engines
func TestMatchCausesNoEvictions(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t, "maxmemory-policy allkeys-lru")
	const fill = "for i = 1, ARGV[2] do redis.call('SET', ARGV[1] .. i, string.rep('x', ARGV[3]), 'EX', 9000) end return 1"
	r.source.Do("EVAL", fill, 0, "k", 1000, 2000) // these compress well
	r.source.Do("EVAL", fill, 0, "unmatched", 1000, 20000)
	r.source.Do("SAVE")
	r.group.Do("EVAL", fill, 0, "cached", 1000, 20000)
	leave := func(bytes int) {
		used, _ := strconv.Atoi(r.group.Info("used_memory"))
		r.group.Do("CONFIG", "SET", "maxmemory", used+bytes)
	}
	r.match = "k*"
	for free := 1 << 20; ; free += 2 << 20 {
		leave(free)
		_, _, err := r.restoreMatching()
		keys := r.group.Do("DBSIZE")
		if err == nil && keys == int64(2000) && free > 2<<20 {
			break
		}
		if !strings.Contains(fmt.Sprint(err), "would evict") || errors.Is(err, ErrInterrupted) || keys != int64(1000) || free > 12<<20 {
			t.Fatalf("with %d bytes free, the group has %d keys: %v", free, keys, err)
		}
	}

	r.group.Do("CONFIG", "SET", "maxmemory", 0)
	r.source.Do("SET", "late", strings.Repeat("x", 3<<20))
	r.source.Do("CONFIG", "SET", "rdbcompression", "no")
	r.source.Do("SAVE")
	r.match, r.beforeCopy = "late", func() { leave(1 << 20) }
	if _, _, err := r.restoreMatching(); !strings.Contains(fmt.Sprint(err), "would evict") {
		t.Errorf("the memory was used up after the preview: %v", err)
	}
	r.group.Do("SET", "late", "new")
	if _, done, err := r.restoreMatching(); err != nil || done.Matched.Kept != 1 {
		t.Errorf("a large value that is not needed must not be sent: %+v, %v", done.Matched, err)
	}
	if evicted := r.group.Info("evicted_keys"); evicted != "0" {
		t.Errorf("%s keys were evicted", evicted)
	}
}
