package kept

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const manifest = "appendonlydir/appendonly.aof.manifest"

func noon() time.Time { return time.Date(2026, 12, 31, 12, 3, 17, 0, time.UTC) }

// put replaces a file by renaming, as the engine does.
func put(dir, name, content string) error {
	path, temp := filepath.Join(dir, name), filepath.Join(dir, "temp")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(temp, []byte(content), 0o600); err != nil {
		return err
	}
	return os.Rename(temp, path)
}

// rewrite replaces the AOF's base in the engine's order.
func rewrite(dir string, seq int) error {
	base := func(seq int) string { return fmt.Sprintf("appendonly.aof.%d.base.rdb", seq) }
	if err := put(dir, "appendonlydir/"+base(seq), "base"); err != nil {
		return err
	}
	if err := put(dir, manifest, fmt.Sprintf("file %s seq %d type b\n", base(seq), seq)); err != nil {
		return err
	}
	return ignoreMissing(os.Remove(filepath.Join(dir, "appendonlydir", base(seq-1))))
}

func names(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	errtest.Must(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestASetSurvivesASync(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, put(dir, "dump.rdb", "old"))
	errtest.Must(t, put(dir, "redis.conf", "secret"))
	errtest.Must(t, rewrite(dir, 1))
	errtest.Must(t, Hold(dir, []byte("first")))
	errtest.Must(t, put(dir, "dump.rdb", "new"))
	errtest.Must(t, rewrite(dir, 2))
	errtest.Must(t, Hold(dir, []byte("second")))
	if note, found := Pending(dir); !found || string(note) != "first" {
		t.Fatalf("pending: %q, %t", note, found)
	}
	path, err := Keep(dir, noon().In(time.FixedZone("", 3600)))
	if err != nil || path != filepath.Join(dir, "kept/20261231T120317Z") {
		t.Fatalf("kept at %q: %v", path, err)
	}
	got := slices.Concat(names(t, path), names(t, path+"/appendonlydir"))
	if want := []string{"appendonlydir", "dump.rdb", "note", "appendonly.aof.1.base.rdb", "appendonly.aof.manifest"}; !slices.Equal(got, want) {
		t.Errorf("the set has %v, want %v", got, want)
	}
	if b, _ := os.ReadFile(path + "/dump.rdb"); string(b) != "old" {
		t.Errorf("the snapshot has %q", b)
	}
	if _, found := Pending(dir); found {
		t.Error("the set is still pending")
	}
}

func TestNothingToKeep(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, Discard(dir))
	errtest.Must(t, Hold(dir, nil))
	if _, found := Pending(dir); !found {
		t.Error("no pending set")
	}
	for range 2 {
		if path, err := Keep(dir, noon()); path != "" || err != nil || len(names(t, dir+"/kept")) > 0 {
			t.Errorf("kept at %q: %v", path, err)
		}
	}
}

func TestHoldDuringRewrites(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, rewrite(dir, 1))
	for i := range 30 { // more files to link leave time for a rewrite to finish
		errtest.Must(t, put(dir, fmt.Sprintf("appendonlydir/a%d", i), ""))
	}
	for seq := 2; seq < 100; seq++ {
		done := make(chan error)
		time.AfterFunc(time.Duration(seq)*10*time.Microsecond, func() { done <- rewrite(dir, seq) })
		err := Hold(dir, nil)
		errtest.Must(t, <-done)
		errtest.Must(t, err)
		base, _, err := rdb.Listed(filepath.Join(dir, "kept/pending", manifest))
		errtest.Must(t, err)
		_, err = os.Stat(base)
		errtest.Must(t, err)
		errtest.Must(t, Discard(dir))
	}
}

func TestSymbolicLinksAreNotFollowed(t *testing.T) {
	for _, name := range []string{".", "dump.rdb", "appendonlydir", manifest, "kept", "kept/pending", "kept/20200101T000000Z"} {
		dir, outside := filepath.Join(t.TempDir(), "instance"), t.TempDir()
		errtest.Must(t, put(outside, "dump.rdb", "private"))
		link, target := filepath.Join(dir, name), outside
		if name == "dump.rdb" || name == manifest {
			target += "/dump.rdb"
		}
		errtest.Must(t, os.MkdirAll(filepath.Dir(link), 0o700))
		errtest.Must(t, os.Symlink(target, link))
		_ = Hold(dir, nil)
		path, _ := Keep(dir, noon())
		_, _ = Prune(dir, noon())
		_ = Discard(dir)
		if got := names(t, outside); path != "" || !slices.Equal(got, []string{"dump.rdb"}) {
			t.Errorf("%s: kept at %q, and the target has %v", name, path, got)
		}
	}
}

func TestASetBelongsToTheInstanceUser(t *testing.T) {
	uid, gid := 123, 456
	if os.Geteuid() != 0 { // an agent without root runs its instances as its own user
		uid, gid = os.Geteuid(), os.Getegid()
	}
	dir := t.TempDir()
	errtest.Must(t, rewrite(dir, 1))
	errtest.Must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { return os.Lchown(path, uid, gid) }))
	errtest.Must(t, Hold(dir, nil))
	errtest.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if st := info.Sys().(*syscall.Stat_t); int(st.Uid) != uid || int(st.Gid) != gid {
			t.Errorf("%s belongs to %d:%d", path, st.Uid, st.Gid)
		}
		return err
	}))
}

func TestPrune(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	errtest.Must(t, put(dir, "dump.rdb", "data"))
	var paths []string
	for i := range 4 {
		errtest.Must(t, Hold(dir, nil))
		path, err := Keep(dir, now.Add(-time.Duration(i)*time.Hour)) // the clock goes back
		errtest.Must(t, err)
		paths = append(paths, path)
	}
	errtest.Must(t, Hold(dir, nil))
	errtest.Must(t, put(dir, "kept/.temp-interrupted/dump.rdb", "data"))
	errtest.Must(t, put(dir, "kept/operator/dump.rdb", "data"))
	if removed, err := Prune(dir, now); err != nil || !slices.Equal(removed, paths[:1]) || len(names(t, dir+"/kept")) != 6 {
		t.Errorf("removed %v: %v", removed, err)
	}
	if removed, err := Prune(dir, now.Add(maxAge+time.Minute)); err != nil || !slices.Equal(removed, paths[1:]) {
		t.Errorf("removed %v: %v", removed, err)
	}
	if got := names(t, dir+"/kept"); !slices.Equal(got, []string{"operator", "pending"}) {
		t.Errorf("%v remain", got)
	}
}

func TestPruneCountsOnlyReplacedFiles(t *testing.T) {
	dir := t.TempDir()
	huge := func() { // sparse, and larger than the disk
		errtest.Must(t, put(dir, "dump.rdb", ""))
		errtest.Must(t, os.Truncate(dir+"/dump.rdb", 8<<40))
	}
	huge()
	errtest.Must(t, Hold(dir, nil))
	if removed, err := Prune(dir, noon()); err != nil || removed != nil {
		t.Errorf("removed the live files' links %v: %v", removed, err)
	}
	huge()
	if removed, err := Prune(dir, noon()); err != nil || len(removed) != 1 {
		t.Errorf("removed %v: %v", removed, err)
	}
}

func TestSurplus(t *testing.T) {
	const mb, gb = 1 << 20, 1 << 30
	sets := func(a, b, p int64) []set {
		return []set{{"a", noon(), a, false}, {"b", noon(), b, false}, {pending, time.Time{}, p, false}}
	}
	// In named, an upper-case letter is a set with lost writes.
	named := func(letters string) (all []set) {
		for _, name := range letters {
			all = append(all, set{string(name), noon(), gb, unicode.IsUpper(name)})
		}
		return all
	}
	plenty := space{100 * gb, 50 * gb, gb}
	for name, c := range map[string]struct {
		sets  []set
		space space
		want  []string
	}{
		"enough space":          {sets(gb, gb, gb), space{100 * gb, 2 * gb, gb}, nil},
		"oldest first":          {sets(gb, gb, gb), space{100 * gb, gb, gb}, []string{"a"}},
		"pending last":          {sets(gb, gb, gb), space{100 * gb, gb, 2 * gb}, []string{"a", "b", pending}},
		"live files":            {sets(0, gb, 0), space{100 * gb, 0, gb}, []string{"b"}},
		"large, nearly full":    {sets(gb, gb, gb), space{1000 * gb, 20 * gb, gb}, nil},
		"too small to help":     {sets(mb, gb, mb), space{100 * gb, gb, 10 * gb}, []string{"b"}},
		"tenth of a small disk": {sets(50*mb, 50*mb, 0), space{gb, 60 * mb, mb}, []string{"a"}},
		"expiry has made enough": {[]set{{"a", noon().Add(-2 * maxAge), gb, true}, {"b", noon(), gb, false}},
			space{100 * gb, gb, gb}, []string{"a"}},
		"precautions displace each other": {named("Abcde"), plenty, []string{"b"}},
		"losses displace all":             {named("aBCDE"), plenty, []string{"a", "B"}},
		"a precaution after three losses": {named("ABCd"), plenty, nil},
		"precautions make room first":     {named("Abc"), space{100 * gb, gb, gb}, []string{"b"}},
		"losses make room last": {append(named("Ab"), set{name: pending, frees: gb}), space{100 * gb, gb, 2 * gb},
			[]string{"b", pending, "A"}},
	} {
		if got := surplus(c.sets, c.space, noon()); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
