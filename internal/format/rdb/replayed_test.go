package rdb

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestFailedReplacementLeavesNoFiles(t *testing.T) {
	dir, names := t.TempDir(), DefaultNames()
	aofDir := filepath.Join(dir, names.AOFDir)
	errtest.Must(t, os.MkdirAll(filepath.Join(aofDir, "appendonly.aof.2.incr.aof", "in the way"), 0o700))
	for path, text := range map[string]string{
		filepath.Join(aofDir, "appendonly.aof.manifest"):   "file appendonly.aof.1.incr.aof seq 1 type i\n",
		filepath.Join(aofDir, "appendonly.aof.1.incr.aof"): "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n",
		filepath.Join(dir, names.RDB):                      "REDIS0010",
	} {
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	list := func() []string { return errtest.Value(filepath.Glob(filepath.Join(aofDir, "*"))) }
	before := list()
	if inspected(t, dir).ReplaceAOF(dir, names, filepath.Join(dir, names.RDB)) == nil {
		t.Fatal("a directory was replaced with an increment")
	}
	if after := list(); !slices.Equal(before, after) {
		t.Errorf("the files were %q, and are %q", before, after)
	}
}
