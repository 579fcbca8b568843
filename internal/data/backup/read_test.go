package backup

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// edit rewrites a file, or removes it if change returns nil.
func edit(t *testing.T, path string, change func([]byte) []byte) (undo func()) {
	t.Helper()
	was, err := os.ReadFile(path)
	errtest.Must(t, err)
	if now := change(slices.Clone(was)); now == nil {
		errtest.Must(t, os.Remove(path))
	} else {
		errtest.Must(t, os.WriteFile(path, now, 0o600))
	}
	return func() { errtest.Must(t, os.WriteFile(path, was, 0o600)) }
}

func flipped(b []byte) []byte { b[len(b)-20] ^= 1; return b }
func halved(b []byte) []byte  { return b[:len(b)/2] }
func gone([]byte) []byte      { return nil }

// unpackFails returns the error of Find or Unpack and checks that no files remain.
func (r *rig) unpackFails(id string, to time.Time) error {
	dir := r.t.TempDir()
	f, err := r.Find(r.t.Context(), id, to)
	if err == nil {
		err = r.Unpack(r.t.Context(), f, 0, dir)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		r.t.Errorf("%v is left after: %v", left, err)
	}
	return err
}

func TestDamageIsRefusedByName(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].fill(500)
	older := r.takePieces()
	m := r.at(LabelPause, effect.Before, func() { r.servers[0].fill(10) }).takePieces()
	path := func(id, file string) string { return filepath.Join(r.directory, r.name(backupsDir, id, file)) }
	copyOf := func(path string) func([]byte) []byte {
		return func([]byte) []byte { b, _ := os.ReadFile(path); return b }
	}
	replaced := func(old, by string) func([]byte) []byte {
		return func(b []byte) []byte { return bytes.Replace(b, []byte(old), []byte(by), 1) }
	}
	for _, c := range []struct {
		file   string
		change func([]byte) []byte
		words  string
	}{
		{"0.base.00001", flipped, "checksum"},
		{"0.tail.00000", flipped, "checksum"},
		{"0.base.00001", halved, "bytes, expected"},
		{"0.base.00001", gone, "missing"},
		{"0.base.00001", copyOf(path(older.ID, "0.base.00001")), "checksum"},
		{"0.base.00001", copyOf(path(m.ID, "0.base.00002")), "damaged"},
		{manifestFile, replaced(`"keys":500`, `"keys":501`), "modified"},
		{manifestFile, halved, "truncated"},
		{manifestFile, gone, "missing"},
		{manifestFile, copyOf(path(older.ID, manifestFile)), "renamed"},
		{manifestFile, replaced(`"format":1`, `"format":2`), "upgrade redfleet"},
	} {
		undo := edit(t, path(m.ID, c.file), c.change)
		err := r.unpackFails(m.ID, time.Time{})
		refused(t, err, m.ID+"/"+c.file, c.words)
		if !errors.Is(err, ErrDamaged) && !errors.Is(err, errNewer) {
			t.Errorf("%v is not ErrDamaged", err)
		}
		undo()
	}

	// A restore never falls back to an older backup.
	undo := edit(t, path(m.ID, "0.base.00000"), gone)
	refused(t, r.unpackFails("", time.Time{}), "the newest good backup is "+older.ID)
	undo()
	errtest.Must(t, r.SaveVerification(t.Context(), Proof{Backup: m.ID, Problem: "a key is missing"}))
	refused(t, r.unpackFails(Latest, time.Time{}), "a key is missing", older.ID)
	refused(t, r.unpackFails("2", time.Time{}), "2 backup IDs start with")
	refused(t, r.unpackFails("1999", time.Time{}), `no backup "1999"`)

	f := r.find(m.ID, time.Time{})
	dir := r.unpacked(f, 0)
	if err := r.Unpack(t.Context(), f, 0, dir); !errors.Is(err, os.ErrExist) || commandsIn(t, dir) == "" {
		t.Errorf("a second time into one directory: %v", err)
	}
}

func TestAnotherKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.servers[0].Do("SET", "in-clear", "in-clear")
	m, old := r.takePieces(), r.key
	if piece, _ := os.ReadFile(filepath.Join(r.directory, r.name(backupsDir, m.ID, "0.base.00000"))); !bytes.HasPrefix(piece, []byte("age-encryption")) ||
		bytes.Contains(piece, []byte("in-clear")) {
		t.Errorf("the piece is not sealed: %q", piece)
	}
	r.key = newKey(t)
	err := r.unpackFails("", time.Time{})
	refused(t, err, old.Recipient(), r.key.Recipient(), "--old-key")
	if !errors.Is(err, secret.ErrWrongKey) || r.list().Backups[0].Good() {
		t.Errorf("%v; %+v", err, r.list())
	}
	newer := r.key
	r.key = newer.With(old)
	r.unpacked(r.find(m.ID, time.Time{}), 0)
	next := r.takePieces()
	r.key = newer
	r.unpacked(r.find(next.ID, time.Time{}), 0)
}

func TestWhatRetentionKeeps(t *testing.T) {
	// One backup per day, oldest first: good, verified, failed verification, damaged, other key,
	// and verified by another fleet with the same key.
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	kinds := map[rune]Entry{
		'g': {Manifest: &Manifest{}}, 'p': {Manifest: &Manifest{}, Proof: &Proof{OK: true}}, 'f': {Manifest: &Manifest{}, Proof: &Proof{}},
		'd': {Manifest: &Manifest{}, Proof: &Proof{OK: true}, Problem: "damaged"}, 'k': {Problem: "key", Foreign: true},
		'P': {Manifest: &Manifest{}, Proof: &Proof{OK: true}, Foreign: true},
		// Unreadable verification result, archived and verified, and unlistable directory.
		'u': {Manifest: &Manifest{}, ProofProblem: "denied"},
		'a': {Problem: "archived", Unreadable: true, files: map[string]storage.Object{proofFile: {}}},
		'l': {Problem: "denied", Unreadable: true},
	}
	const day = 24 * time.Hour
	for _, c := range []struct {
		keep      Keep
		has, want string
	}{
		{Keep{}, "ggfd", "ggfd"},
		{Keep{Count: 2}, "gggg", "..gg"},
		{Keep{For: 2*day + 1}, "gggg", "..gg"},
		{Keep{For: time.Hour}, "gggg", "...g"},
		{Keep{Count: 3, For: day + 1}, "gggg", ".ggg"},
		{Keep{Count: 1, For: 3*day + 1}, "gggg", ".ggg"},
		{Keep{Count: 1}, "ppgg", ".p.g"},
		{Keep{Count: 1}, "ggfdk", ".gfdk"},
		{Keep{Count: 1}, "pdfkg", "p...g"},
		{Keep{Count: 1}, "kkk", "kkk"},
		{Keep{Count: 1}, "ppPP", ".pPP"},
		{Keep{Count: 1}, "ggu", ".gu"},
		{Keep{Count: 1}, "uaag", "uaag"},
		{Keep{Count: 1}, "lauap", "l...p"},
	} {
		var backups []Entry
		for i, kind := range c.has {
			e := kinds[kind]
			e.At = now.Add(-day * time.Duration(len(c.has)-i))
			backups = append(backups, e)
		}
		got := []byte(c.has)
		for i, proceeds := range c.keep.expires(backups, now) {
			if proceeds {
				got[i] = '.'
			}
		}
		if string(got) != c.want {
			t.Errorf("%+v leaves %s of %s, want %s", c.keep, got, c.has, c.want)
		}
	}
}

func TestRemainsOfDeadRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	dead, good := r.takePieces(), r.takePieces()
	edit(t, filepath.Join(r.directory, r.name(backupsDir, dead.ID, manifestFile)), gone)
	foreign := filepath.Join(r.directory, r.name(backupsDir, "notes.txt"))
	errtest.Must(t, os.WriteFile(foreign, nil, 0o600))
	for after, want := range []int{0, 1, 0} {
		ex, err := r.Expire(t.Context(), Keep{Count: 1}, time.Now().Add(time.Duration(after)*abandonedAfter))
		if _, lost := os.Stat(foreign); err != nil || len(ex.Unfinished) != want || lost != nil {
			t.Errorf("after %d days: %+v, %v, %v", after, ex, err, lost)
		}
		r.only(good)
	}
}

func TestTheEndMarkIsFoundAnywhere(t *testing.T) {
	mark := strings.Repeat("ab", 20)
	for length := range 200 {
		data := strings.Repeat(mark[:39]+"x", 5)[:length] + "!"
		in := bufio.NewReaderSize(iotest.HalfReader(strings.NewReader(data+mark+"the stream")), 64)
		var got bytes.Buffer
		errtest.Must(t, copyUntil(&got, in, []byte(mark)))
		if rest, _ := io.ReadAll(in); got.String() != data || string(rest) != "the stream" {
			t.Fatalf("got %q, and then %q", &got, rest)
		}
	}
}

// FuzzStream checks that the stream forwards and counts exactly the bytes it read.
func FuzzStream(f *testing.F) {
	f.Add(slices.Concat(resp.Command("SET", "a", ""), resp.Command("PING"), []byte("*1\r\n$-1\r\n")))
	f.Add([]byte("*2\r\n$3\r\nDEL\r\n$99999999999\r\nx"))
	f.Fuzz(func(t *testing.T, input []byte) {
		s := stream{in: bufio.NewReader(bytes.NewReader(input))}
		var out bytes.Buffer
		for s.next() == nil && s.Name != nil && s.copyCommand(&out) == nil {
			if !bytes.HasPrefix(input, out.Bytes()) || s.Offset != int64(out.Len()) {
				t.Fatalf("%q at offset %d", &out, s.Offset)
			}
		}
	})
}

// TestWhichLogABackupLeadsTo checks that a backup is located in the log by each shard's offset and
// replication ID.
func TestWhichLogABackupLeadsTo(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	at := func(second int64, id string, a, b int64) point {
		return point{second, []Position{{ReplID: id, Offset: a}, {ReplID: "z", Offset: b}}}
	}
	// The first shard fails over at offset 250. Two followers cover seconds 11 to 12, and none 14
	// to 20.
	p := []point{at(10, "x", 100, 100), at(11, "x", 200, 200), at(13, "y", 300, 300), at(14, "y", 400, 400), at(20, "y", 900, 900), at(21, "y", 950, 950), at(12, "x", 220, 220)}
	f := &follower{Repo: r.Repo}
	for _, ends := range [][2]int{{0, 1}, {1, 2}, {2, 3}, {4, 5}, {1, 6}} {
		errtest.Must(t, f.put(t.Context(), partHeader{From: p[ends[0]], To: p[ends[1]], Shared: []int64{250, 0}}))
	}
	c, err := r.chain(t.Context())
	errtest.Must(t, err)
	for name, b := range map[string]struct {
		at   point
		ends []int64
	}{
		"within a part":              {at(0, "x", 150, 150), []int64{11, 12, 13, 14}},
		"on both sides, mostly left": {at(0, "x", 150, 230), []int64{11, 13, 14}},
		"on both sides, right":       {at(0, "x", 195, 230), []int64{11, 13, 14}},
		"before the failover":        {at(0, "x", 250, 260), []int64{13, 14}},
		"with writes that were lost": {at(0, "x", 251, 260), nil},
		"after the failover":         {at(0, "y", 251, 260), []int64{13, 14}},
		"in the gap":                 {at(0, "y", 500, 500), nil},
		"before the log":             {at(0, "x", 99, 150), nil},
		"of another group":           {at(0, "q", 150, 150), nil},
	} {
		found, err := c.reachableFrom(t.Context(), &Manifest{Shards: []Shard{{Position: b.at.Shards[0]}, {Position: b.at.Shards[1]}}})
		errtest.Must(t, err)
		var ends []int64
		for p := range found {
			ends = append(ends, p.end)
		}
		if slices.Sort(ends); !slices.Equal(ends, b.ends) {
			t.Errorf("%s: it leads to the parts that end at %v, want %v", name, ends, b.ends)
		}
	}
}
