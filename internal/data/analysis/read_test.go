package analysis

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestReadFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server, _ := redistest.Serve(t, dir, "")
	server.Do("MSET", "job-1", "value", "job-2", "value")
	server.Do("SAVE")
	whole, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
	errtest.Must(t, err)
	read := func(content []byte) (*Tally, error) {
		return ReadFile(t.Context(), redistest.Write(t, dir, "copy", content), byPattern, func(string, float64) {})
	}
	end := len(whole) - 9
	for _, content := range [][]byte{whole, slices.Concat(whole[:end+1], make([]byte, 8))} { // as with rdbchecksum no
		tally, err := read(content)
		errtest.Must(t, err)
		if r := tally.Report(nil); len(r.Patterns) != 1 || r.Patterns[0].Pattern != "job-*" || r.Keys != 2 || r.Partial {
			t.Errorf("got %+v", r)
		}
	}
	bad := [][]byte{[]byte(strings.Replace(string(whole), "value", "valve", 1)), slices.Concat(whole, whole), []byte("\x1f\x8b compressed")}
	for n := range whole {
		bad = append(bad, whole[:n])
	}
	for _, content := range bad {
		if tally, err := read(content); err == nil || tally != nil {
			t.Errorf("%q was accepted: %v", content, err)
		}
	}
	tally, err := read(slices.Concat(whole[:end], []byte("\x63\x01k\x01v"), whole[end:]))
	if !errors.Is(err, rdb.ErrType) || tally == nil || !tally.Partial || tally.Keys != 2 {
		t.Errorf("an unknown type: %+v, %v", tally, err)
	}
}
