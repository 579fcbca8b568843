package observe

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/rdbtest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestEmptied classifies the files of a server last seen empty. An older snapshot does not stop it
// from following an empty master. A snapshot added since is a backup, which no master may wipe.
func TestEmptied(t *testing.T) {
	t.Parallel()
	own, other := strings.Repeat("a", 40), strings.Repeat("b", 40)
	snapshot := func(lineage string) string {
		head := "REDIS0009"
		return head + "\xfa\x07repl-id\x28" + lineage + strings.TrimPrefix(rdbtest.RDB("precious"), head)
	}
	const names = "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
	const dump, aof, manifest = "dump.rdb", "appendonlydir", "appendonlydir/appendonly.aof.manifest"
	shutdown := write(manifest, strings.TrimSuffix(names, "\n")+" startoffset 0 endoffset 2\n")
	unlistBase := write(manifest, "file appendonly.aof.1.incr.aof seq 1 type i\n")
	gone := rdbtest.Set("gone") + rdbtest.Del("gone")
	for name, c := range map[string]struct {
		lineage, incr string
		// since changes the files after the last poll.
		since   func(dir string) error
		hadData bool
		// oldMark selects the fingerprint that 0.6.0 stored.
		oldMark bool
		want    converge.Disk
	}{
		"a snapshot of before all was deleted":               {lineage: own, incr: gone, want: converge.Disk{AOFIsEmpty: true, Outlived: true}},
		"the same, and the AOF was rewritten since":          {lineage: own, want: converge.Disk{Outlived: true}},
		"a snapshot of another history":                      {lineage: other, incr: gone, want: converge.Disk{AOFIsEmpty: true}},
		"a backup over the AOF":                              {lineage: own, incr: gone, since: again(dump), want: converge.Disk{AOFIsEmpty: true, PassedOver: true}},
		"a backup in place of the AOF":                       {lineage: own, incr: gone, since: both(remove(aof), again(dump)), want: converge.Disk{Restored: true, PassedOver: true}},
		"the AOF alone was moved away":                       {lineage: own, incr: gone, since: remove(aof), want: converge.Disk{PassedOver: true}},
		"a backup in place of the AOF of a server with data": {lineage: own, incr: gone, hadData: true, since: both(remove(aof), again(dump)), want: converge.Disk{PassedOver: true}},
		"written to since":                                   {lineage: own, incr: gone, since: write("appendonlydir/appendonly.aof.1.incr.aof", rdbtest.Set("new"))},

		"a backup after a shutdown of Redis 8": {lineage: own, incr: gone, since: both(shutdown, again(dump)),
			want: converge.Disk{AOFIsEmpty: true, PassedOver: true}},
		"the manifest lists other files": {lineage: own, incr: gone, since: unlistBase},
		"an old mark":                    {lineage: own, incr: gone, oldMark: true, want: converge.Disk{AOFIsEmpty: true, Outlived: true}},
		"an old mark, and other files":   {lineage: own, incr: gone, oldMark: true, since: unlistBase},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := New(t.TempDir(), nil, nil, time.Now)
			g := fleet.InstanceGoal{Group: "main", Kind: fleet.KindRedis, ID: "redis-main-6379", Config: fleet.Directives{"appendonly": {"yes"}}}
			dir := apply.Dir(o.DataDir, g.ID)
			errtest.Must(t, os.MkdirAll(filepath.Join(dir, aof), 0o700))
			errtest.Must(t, os.WriteFile(filepath.Join(dir, dump), []byte(snapshot(c.lineage)), 0o600))
			time.Sleep(20 * time.Millisecond) // file timestamps are coarse
			for path, text := range map[string]string{"appendonly.aof.1.base.rdb": rdbtest.RDB(), "appendonly.aof.1.incr.aof": c.incr, "appendonly.aof.manifest": names} {
				errtest.Must(t, os.WriteFile(filepath.Join(dir, aof, path), []byte(text), 0o600))
			}
			m := converge.Memory{Started: true, EmptyMark: o.aofFingerprint(g.ID), HadData: c.hadData, ReplID: own}
			if c.oldMark {
				newest, size := newestOf(o.aofFiles(g.ID))
				m.EmptyMark = fmt.Sprintf("%d-%d", newest.UnixNano(), size)
			}
			if c.since != nil {
				time.Sleep(1100 * time.Millisecond)
				errtest.Must(t, c.since(dir))
			}
			disk, err := o.Disk(g, m)
			got := converge.Disk{AOFIsEmpty: disk.AOFIsEmpty, Outlived: disk.Outlived, Restored: disk.Restored, PassedOver: disk.PassedOver}
			if err != nil || !disk.Dataset.Present || got != c.want {
				t.Errorf("%+v, %v; want %+v", disk, err, c.want)
			}
			g.Synchronous = 1
			if disk, _ := o.Disk(g, m); c.want.AOFIsEmpty && disk.PassedOver {
				t.Error("a synchronous server would load the snapshot, and undo the deletions in its AOF")
			}
		})
	}
}

func both(first, second func(string) error) func(string) error {
	return func(dir string) error { return errors.Join(first(dir), second(dir)) }
}

func remove(path string) func(string) error {
	return func(dir string) error { return os.RemoveAll(filepath.Join(dir, path)) }
}

// again recreates a file and preserves its modification time, like cp -p.
func again(path string) func(string) error {
	return func(dir string) error {
		path := filepath.Join(dir, path)
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		text, err := os.ReadFile(path)
		return errors.Join(err, os.Remove(path), os.WriteFile(path, text, 0o600), os.Chtimes(path, info.ModTime(), info.ModTime()))
	}
}

func write(path, text string) func(string) error {
	return func(dir string) error { return os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600) }
}
