package restore

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// snapshotRig restores the snapshot of one server, and any commands after it, into another.
type snapshotRig struct {
	t             *testing.T
	source, group *redistest.Proc
	// at lists the servers of the group.
	at    []fleet.Addr
	files tempserver.Files
	// afterCopy runs between the copy and the comparison.
	beforeCopy, afterCopy func()
	match, prefix         string
	db                    *int
	replace               bool
}

func newSnapshotRig(t *testing.T, groupConfig ...string) *snapshotRig {
	dir := t.TempDir()
	r := &snapshotRig{t: t, files: tempserver.Files{Base: filepath.Join(dir, "dump.rdb")}, afterCopy: func() {}}
	r.source, _ = redistest.Serve(t, dir, "")
	r.at = make([]fleet.Addr, 1)
	r.group, r.at[0] = redistest.Serve(t, t.TempDir(), "", groupConfig...)
	return r
}

// fill writes keys of every type that can stay in a snapshot.
func (r *snapshotRig) fill(keys int) {
	keytest.Fill(r.t, r.source.Client, "k", keys)
	if e := enginetest.Installed(r.t); e.Name == fleet.EngineRedis && e.Version.Major() >= 8 { // it has a type of its own
		for stream := range r.source.Client.ScanType(r.t.Context(), 0, "", 1000, "stream").Iterator().Vals(r.t.Context()) {
			r.source.Do("DEL", stream)
		}
	}
}

// log runs commands on the source, and adds them to the files.
func (r *snapshotRig) log(commands ...string) {
	var content []byte
	for _, command := range commands {
		var args []any
		for arg := range strings.FieldsSeq(command) {
			args = append(args, arg)
		}
		r.source.Do(args...)
		content = append(content, resp.Command(strings.Fields(command)...)...)
	}
	r.files.Increments = append(r.files.Increments,
		redistest.Write(r.t, r.t.TempDir(), fmt.Sprint(len(r.files.Increments), ".aof"), content))
}

func (r *snapshotRig) prepare() (*Restore, error) {
	waittest.For(r.t, waittest.Limit, "the last claim has ended", func() bool {
		return !strings.Contains(fmt.Sprint(r.group.Do("CLIENT", "LIST")), "name=redfleet")
	})
	o := Options{Temp: r.t.TempDir(), Engines: []engine.Engine{enginetest.Installed(r.t)}, Match: r.match, Replace: r.replace}
	o.DB, o.Prefix = r.db, r.prefix
	o.Effects = effect.New(func(_ context.Context, label effect.Label, at effect.Point) error {
		if label == LabelCopy && at == effect.After {
			r.afterCopy()
		}
		if label == LabelCopy && at == effect.Before && r.beforeCopy != nil {
			r.beforeCopy()
		}
		return nil
	})
	source := OfFiles("files", &tempserver.Input{Shards: []tempserver.Files{r.files}}, time.Time{})
	return Prepare(r.t.Context(), source, shards.Servers{Network: redis.Network{Timeout: waittest.Limit}, Addrs: r.at}, o)
}

// restore overwrites the group, and checks how many keys the scratch server had to load. -1 stands for all.
func (r *snapshotRig) restore(loaded int) (Plan, Result) {
	r.t.Helper()
	run, err := r.prepare()
	errtest.Must(r.t, err)
	defer run.Close()
	tempServer, err := keycopy.Open(r.t.Context(), keycopy.Shard{Master: run.parts[0].server.Address()})
	errtest.Must(r.t, err)
	defer tempServer.Close()
	// The filter of names can let through a few more.
	got, err := tempServer.Count(r.t.Context())
	if split := run.parts[0].dir.Snapshot != nil; err != nil || split != (loaded >= 0) || split && got.Keys > int64(loaded+2) {
		r.t.Errorf("the scratch server has %d keys, want %d (split: %v, %v)", got.Keys, loaded, split, err)
	}
	done, err := run.Run(r.t.Context(), true)
	errtest.Must(r.t, err)
	return run.Plan, done
}

func (r *snapshotRig) wantEqual(done Result) {
	r.t.Helper()
	differing := keytest.Differing(keytest.Read(r.t, r.source.Client), keytest.Read(r.t, r.group.Client))
	if len(differing) > 0 || done.Compared.Differing() != 0 || done.Compared.Equal != done.Keys {
		r.t.Errorf("%q differ; the result is %+v", differing, done)
	}
}

// TestRestoreFromSnapshot uses other encodings in the group, so that most payloads differ.
//
//suite:engines
func TestRestoreFromSnapshot(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t, "hash-max-ziplist-entries 0", "zset-max-ziplist-entries 0", "rdbcompression no")
	r.fill(1200)
	r.source.Do("MSET", "empty", "", "-70000", "-300", "large", strings.Repeat(rand.Text(), 1<<17), "moved", "x")
	for range 150 { // it does not compress, and is larger than what is read at once
		var random [20 << 10]byte
		_, _ = rand.Read(random[:])
		r.source.Do("APPEND", "random", random[:])
	}
	r.source.Do("MOVE", "moved", 5)
	r.source.Do("SET", "redfleet:copy:unfinished", "an import")
	r.source.Do("SET", "brief", 1, "PX", 300)
	r.source.Do("SAVE")
	r.source.Do("DEL", "redfleet:copy:unfinished")
	waittest.For(t, waittest.Limit, "a key has expired", func() bool { return r.source.Do("EXISTS", "brief") == int64(0) })
	r.group.Do("SET", "brief", "newer")
	plan, done := r.restore(1)
	r.wantEqual(done)
	if plan.Partial != "an import" || plan.Lost.Absent != 1 || plan.Keys != done.Keys+done.Expired ||
		!strings.HasPrefix(r.group.Info("db5"), "keys=1,") {
		t.Errorf("%+v, %+v", plan, done)
	}
}

// TestSnapshotComparisonFindsOneKey changes one key at a time between the copy and the comparison. The next restore must
// then report what it would lose.
//
//suite:engines
func TestSnapshotComparisonFindsOneKey(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.source.Do("MSET", "a", "one", "b", "two", "empty", "", "long", strings.Repeat("x", 2000))
	r.source.Do("SADD", "set", "m", "n")
	var want Loss
	for i, tc := range []struct {
		command []any
		how     string
	}{
		{[]any{"DEL", "a"}, keycopy.Missing},
		{[]any{"DEL", "empty"}, keycopy.Missing},
		{[]any{"SET", "a", "onf"}, keycopy.OtherValue},
		{[]any{"SETRANGE", "long", 1500, "y"}, keycopy.OtherValue},
		{[]any{"SADD", "set", "o"}, keycopy.OtherValue},
		{[]any{"EXPIRE", "b", 5000}, keycopy.OtherExpiry},
		{[]any{"SET", "new", "one"}, keycopy.Extra},
		{[]any{"PERSIST", "dated"}, keycopy.OtherExpiry},
		{[]any{"EXPIRE", "dated", 9000}, keycopy.OtherExpiry},
		{[]any{"DEL", "set"}, keycopy.Missing},
	} {
		if tc.command[1] == "dated" {
			r.source.Do("SET", "dated", "x", "EX", 5000)
		}
		if i == 0 || tc.command[0] == "PERSIST" {
			r.source.Do("SAVE")
		}
		r.afterCopy = func() { r.group.Do(tc.command...) }
		plan, done := r.restore(0)
		key := keycopy.Key{Name: tc.command[1].(string)}
		if diff := cmp.Diff([]keycopy.Difference{{Key: key, How: tc.how}}, done.Compared.Keys); diff != "" || done.Compared.Differing() != 1 {
			t.Errorf("%v: %s\n%s", tc.command, done.Compared, diff)
		}
		if diff := cmp.Diff(want, plan.Lost); diff != "" {
			t.Errorf("the loss before %v:\n%s", tc.command, diff)
		}
		switch tc.how {
		case keycopy.Missing:
			want = Loss{}
		case keycopy.Extra:
			want = Loss{Absent: 1, Examples: []keycopy.Key{key}}
		default:
			want = Loss{Changed: 1, Examples: []keycopy.Key{key}}
		}
	}
	r.afterCopy = func() { r.group.Do("RENAME", "a", "c") } // the count stays the same
	if _, done := r.restore(0); done.Compared.Missing != 1 || done.Compared.Extra != 1 {
		t.Error(done.Compared)
	}
}

//suite:engines
func TestRestoreFromSnapshotAndLog(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.fill(100)
	r.source.Do("SAVE")
	r.log("INCR k1", "RENAME k2 k3", "DEL k4", "SUNIONSTORE union k19 k27", "PERSIST k5", "MOVE k6 2")
	_, done := r.restore(7)
	r.wantEqual(done)

	r.log("SWAPDB 0 2")
	_, done = r.restore(-1)
	r.wantEqual(done)
}

// TestManyKeysAreSavedAgain has a log that rules out streaming the original snapshot.
//
//suite:engines
func TestManyKeysAreSavedAgain(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t, "repl-backlog-size 16kb")
	r.fill(100)
	r.source.Do("EVAL", "for i = 1, ARGV[1] do redis.call('SET', i, 'v' .. i) end return 1", 0, minResaved)
	r.source.Do("SETRANGE", "large", 5<<20, "x")
	r.source.Do("SAVE")
	r.log("SWAPDB 0 2", "SET new 1", "SWAPDB 0 2", "DEL 7")
	_, done := r.restore(1)
	if r.wantEqual(done); !strings.HasPrefix(r.group.Info("db2"), "keys=1,") {
		t.Error("the log was not applied")
	}
}

func TestSplitNoticesAppendedCommands(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.source.Do("MSET", "a", 1, "b", 1)
	r.source.Do("SAVE")
	r.log("INCR a")
	dir, err := tempserver.NewDir(t.TempDir())
	errtest.Must(t, err)
	defer dir.Remove()
	err = errors.Join(dir.Put(r.files, time.Time{}), dir.Split(t.Context()),
		os.WriteFile(r.files.Increments[0], append(resp.Command("INCR", "a"), resp.Command("INCR", "b")...), 0o600))
	errtest.Must(t, err)
	if _, err := tempserver.Start(t.Context(), enginetest.Installed(t), dir, nil); err == nil || !strings.Contains(err.Error(), "still writing") {
		t.Error(err)
	}
}

// TestDoubtfulSnapshotIsLoaded checks that the engine decides whether a snapshot is intact and fits.
func TestDoubtfulSnapshotIsLoaded(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t, "repl-backlog-size 16kb")
	for i := range 40 {
		r.source.Do("SET", i, strings.Repeat("x", 500<<10))
	}
	r.source.Do("SET", "plain", "intact")
	r.source.Do("SAVE")
	r.group.Do("CONFIG", "SET", "maxmemory", "25mb") // enough for the data, but not for the estimate
	_, done := r.restore(-1)
	r.wantEqual(done)

	r.group.Do("CONFIG", "SET", "maxmemory", "15mb")
	if _, err := r.prepare(); err == nil || !strings.Contains(err.Error(), "its maxmemory leaves only") {
		t.Errorf("too little memory: %v", err)
	}

	r.group.Do("CONFIG", "SET", "maxmemory", "0")
	content, err := os.ReadFile(r.files.Base)
	errtest.Must(t, err)
	r.files.Base = redistest.Write(t, t.TempDir(), "dump.rdb", []byte(strings.Replace(string(content), "intact", "broken", 1)))
	if _, err := r.prepare(); !errors.Is(err, tempserver.ErrRefused) {
		t.Errorf("a changed byte: %v", err)
	}
}

// TestModifiedSnapshotIsRefused rewrites the file in place with another valid one of the same size and time.
func TestModifiedSnapshotIsRefused(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.group.Do("SET", "old", 1)
	write := func(value string) {
		file := []byte("REDIS0009\x00\x01k\x01" + value + "\xff")
		file = binary.LittleEndian.AppendUint64(file, rdb.Checksum(0, rdb.NewCRCTable(), file))
		at := time.Unix(1e9, 0)
		errtest.Must(t, errors.Join(os.WriteFile(r.files.Base, file, 0o600), os.Chtimes(r.files.Base, at, at)))
	}
	for _, duringRun := range []bool{false, true} {
		write("a")
		run, err := r.prepare()
		errtest.Must(t, err)
		if r.afterCopy = func() { write("b") }; !duringRun {
			write("b")
		}
		_, err = run.Run(t.Context(), true)
		run.Close()
		cleared := r.group.Do("EXISTS", "old") == int64(0)
		if !strings.Contains(fmt.Sprint(err), "was modified") || errors.Is(err, ErrInterrupted) != duringRun || cleared != duringRun {
			t.Errorf("during the run: %v, cleared: %v, error: %v", duringRun, cleared, err)
		}
	}
}

func TestLargeValuesAreLoaded(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.source.Do("MSET", "a", 1, "b", 1, "c", 1)
	r.source.Do("SETRANGE", "sparse", 5<<20, "x") // it is small in the file
	r.source.Do("SAVE")
	run, err := r.prepare()
	errtest.Must(t, err)
	loaded := run.parts[0].server.Memory
	if run.Close(); loaded < 5<<20 {
		t.Errorf("the scratch server holds only %d bytes", loaded)
	}
	_, done := r.restore(1)
	r.wantEqual(done)
}

// TestKeysThatClientsCreateAreKept covers keys from the snapshot and from the scratch server, with each write command.
//
//suite:engines
func TestKeysThatClientsCreateAreKept(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.fill(100)
	r.source.Do("MSET", "short", 1, "long", strings.Repeat("x", 2000))
	r.source.Do("SET", "dated", 1, "EX", 5000)
	r.source.Do("RPUSH", "list", 1)
	r.source.Do("SAVE")
	r.log("SET logged 1", "SET untouched 1", "SADD set 1")
	names := []string{"short", "long", "dated", "list", "logged", "set"}
	r.beforeCopy = func() {
		for _, name := range names {
			r.group.Do("SET", name, "client")
			r.source.Do("SET", name, "client")
		}
	}
	run, err := r.prepare()
	errtest.Must(t, err)
	defer run.Close()
	done, err := run.Run(t.Context(), false)
	differing := keytest.Differing(keytest.Read(t, r.source.Client), keytest.Read(t, r.group.Client))
	if err != nil || len(differing) > 0 || done.Compared.Differing() != int64(len(names)) {
		t.Errorf("%q are wrong; the result is %+v, %v", differing, done, err)
	}
}

func TestOneRefusalNamesMemoryAndValueLimits(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t, "maxmemory 4mb", "proto-max-bulk-len 1mb")
	var random [5 << 20]byte
	_, _ = rand.Read(random[:])
	r.source.Do("RPUSH", "list", random[:])
	r.source.Do("SAVE")
	if _, err := r.prepare(); !errors.Is(err, keycopy.ErrTooLarge) || !strings.Contains(err.Error(), "its maxmemory leaves only") {
		t.Error(err)
	}
}

// TestOnlyOwnSnapshotNeedsDiskSpace checks a link to the user's file, and a file unpacked from a backup.
func TestOnlyOwnSnapshotNeedsDiskSpace(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.source.Do("SAVE")
	for _, own := range []bool{false, true} {
		dir, err := tempserver.NewDir(t.TempDir())
		errtest.Must(t, err)
		if err = dir.Put(r.files, time.Time{}); err == nil && own {
			err = os.Rename(r.files.Base, filepath.Join(dir.Path, rdb.DefaultNames().AOFDir, "dump.rdb"))
		}
		if err = errors.Join(err, dir.Split(t.Context())); err != nil {
			t.Fatal(err)
		}
		parts := []*loadedPart{nil, {dir: dir}}
		little, much := (&Restore{parts: parts, bytes: 1}).checkDisk(), (&Restore{parts: parts, bytes: 1 << 60}).checkDisk()
		if err := errors.Join(little, dir.Remove()); err != nil || errors.Is(much, tempserver.ErrNoSpace) != own {
			t.Errorf("own: %v: %v, %v", own, err, much)
		}
	}
}

// TestLossCountsKeysOfEachKind has as many keys in the group as in the snapshot, so their numbers alone show nothing.
func TestLossCountsKeysOfEachKind(t *testing.T) {
	t.Parallel()
	r := newSnapshotRig(t)
	r.source.Do("MSET", "equal", 1, "changed", 1, "deleted", 1)
	r.source.Do("SAVE")
	r.group.Do("MSET", "equal", 1, "changed", 2, "added", 1)
	if plan, _ := r.restore(0); plan.Lost.Absent != 1 || plan.Lost.Changed != 1 {
		t.Errorf("%+v", plan.Lost)
	}
	if plan, _ := r.restore(0); plan.Lost.Any() {
		t.Errorf("after a restore: %+v", plan.Lost)
	}
}
