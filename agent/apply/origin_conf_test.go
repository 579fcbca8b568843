package apply

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestTakeOverWithIncludesAndCustomNames(t *testing.T) {
	a, target, data := manualSetup(t)
	etc := filepath.Dir(target.Goal.Adopted.Conf)
	moved := filepath.Join(Dir(a.DataDir, target.Goal.ID), "appendonlydir") // as an interruption leaves it
	for path, text := range map[string]string{
		target.Goal.Adopted.Conf:                          "maxmemory 1gb\ninclude " + etc + "/*.inc\nhz 20\n",
		filepath.Join(etc, "names.inc"):                   "dbfilename a.rdb\nappendfilename a.aof\nappenddirname a\ntimeout 9",
		filepath.Join(data, "a.rdb"):                      "snapshot",
		filepath.Join(moved, "a.aof.manifest"):            "file a.aof.2.base.rdb seq 2 type b\nfile a.aof.3.incr.aof seq 3 type i\n",
		filepath.Join(moved, "a.aof.3.incr.aof"):          "increment",
		filepath.Join(moved, "appendonly.aof.2.base.rdb"): "base", // renamed before an interruption
	} {
		errtest.Must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
	}
	if a.TakeOver(t.Context(), target) == nil {
		t.Fatal("the instance moved with other names than it was adopted with")
	}
	errtest.Must(t, a.updateMemory(t.Context(), target.Goal.ID, func(m *converge.Memory) {
		m.OriginNames = converge.DataNames{RDB: "a.rdb", AOF: "a.aof", AOFDir: "a"}
	}))
	target.Goal.Config = fleet.Directives{"maxmemory": {"2gb"}}
	errtest.Must(t, a.TakeOver(t.Context(), target))

	for path, want := range map[string]string{
		"dump.rdb":                                "snapshot",
		"appendonlydir/appendonly.aof.manifest":   "file appendonly.aof.2.base.rdb seq 2 type b\nfile appendonly.aof.3.incr.aof seq 3 type i\n",
		"appendonlydir/appendonly.aof.2.base.rdb": "base",
		"appendonlydir/appendonly.aof.3.incr.aof": "increment",
		"redis.conf":                              "timeout 9\nhz 20\n", // the start renders the others
	} {
		if got := content(t, filepath.Join(Dir(a.DataDir, target.Goal.ID), path)); got != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
	if got := content(t, filepath.Join(data, "dump.rdb")); got != "rdb" {
		t.Errorf("another server's snapshot has %q", got)
	}
}

type ownedFile struct {
	fs.FileInfo
	uid, gid uint32
	mode     fs.FileMode
}

func (f ownedFile) Mode() fs.FileMode { return f.mode }
func (f ownedFile) Sys() any          { return &syscall.Stat_t{Uid: f.uid, Gid: f.gid} }

func TestMayInclude(t *testing.T) {
	theirs, secret := ownedFile{uid: 5, gid: 5, mode: 0o640}, ownedFile{gid: 42, mode: 0o640}
	for name, tc := range map[string]struct {
		conf, included ownedFile
		allowed        bool
	}{
		"the user's own file":            {theirs, ownedFile{uid: 5, mode: 0o600}, true},
		"its group's":                    {theirs, ownedFile{gid: 5, mode: 0o640}, true},
		"a public one":                   {theirs, ownedFile{mode: 0o644}, true},
		"root's secret":                  {theirs, secret, false},
		"included by root":               {ownedFile{gid: 5, mode: 0o640}, secret, true},
		"in a file that the group edits": {ownedFile{gid: 5, mode: 0o660}, secret, false},
	} {
		if err := mayInclude(tc.conf, tc.included); (err == nil) != tc.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}
