package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

type idleAdopter struct{ Adopter }

func (idleAdopter) GiveWay(context.Context, fleet.InstanceGoal, string) error { return nil }

// aofFiles returns the files of an AOF, by their paths in a data directory.
func aofFiles(name, data string) map[string]string {
	return map[string]string{
		"appendonlydir/" + name + ".1.base.rdb": data + " base", "appendonlydir/" + name + ".1.incr.aof": data + " increment",
		"appendonlydir/" + name + ".manifest": fmt.Sprintf("file %s.1.base.rdb seq 1 type b\nfile %[1]s.1.incr.aof seq 1 type i\n", name),
	}
}

func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	errtest.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && path != "identity" && path != redisConf {
			files[path] = content(t, filepath.Join(dir, path))
		}
		return err
	}))
	return files
}

// adoptBesideNeighbor adopts a server that has the AOF name, or none, in a directory that also has the neighbor's files.
func adoptBesideNeighbor(t *testing.T, name string, neighbor map[string]string) (a *Applier, target Target, data string) {
	t.Helper()
	a, target, data = manualSetup(t)
	errtest.Must(t, errors.Join(os.RemoveAll(data), os.MkdirAll(filepath.Join(data, "appendonlydir"), 0o755)))
	files, conf := map[string]string{"own.rdb": "own"}, oldConf+"dbfilename own.rdb\n"
	target.Goal.Config = fleet.Directives{"appendonly": {"no"}}
	if name != "" {
		maps.Copy(files, aofFiles(name, "own"))
		conf, target.Goal.Config["appendonly"] = conf+"appendonly yes\nappendfilename "+name+"\n", []string{"yes"}
	}
	maps.Copy(files, neighbor)
	for path, text := range files {
		errtest.Must(t, os.WriteFile(filepath.Join(data, path), []byte(text), 0o600))
	}
	errtest.Must(t, os.WriteFile(target.Goal.Adopted.Conf, []byte(conf), 0o600))
	a.Adopter, a.SharesAOF = idleAdopter{}, func(context.Context, fleet.Origin, string) (bool, error) { return true, nil }
	errtest.Must(t, a.adopt(t.Context(), converge.Step{Kind: converge.GiveWay}, target))
	return a, target, data
}

// TestMoveLeavesNeighbors interrupts a move out of a shared directory at each effect. In a second pass, the neighbor
// moves away before the next attempt.
func TestMoveLeavesNeighbors(t *testing.T) {
	errCut := errors.New("cut")
	for _, c := range []struct{ own, theirs string }{{"", "appendonly.aof"}, {"own.aof", "appendonly.aof"},
		{"appendonly.aof", "appendonly.aof.1"}} {
		neighbor, want := aofFiles(c.theirs, "theirs"), map[string]string{"dump.rdb": "own"}
		neighbor["dump.rdb"], neighbor[c.theirs] = "theirs", "theirs, before Redis 7"
		if c.own != "" {
			maps.Copy(want, aofFiles("appendonly.aof", "own"))
		}
		for _, neighborLeaves := range []bool{false, true} {
			for at, err := 0, errCut; err != nil; at++ {
				a, target, data := adoptBesideNeighbor(t, c.own, neighbor)
				seen, left := 0, neighbor
				a.Effects = effect.New(func(context.Context, effect.Label, effect.Point) error {
					if seen++; seen-1 == at {
						return errCut
					}
					return nil
				})
				if err = a.TakeOver(t.Context(), target); err != nil && !errors.Is(err, errCut) {
					t.Fatalf("%v, cut %d: %v", c, at, err)
				}
				if a.Effects = effect.New(nil); neighborLeaves {
					for path := range neighbor {
						errtest.Must(t, os.Remove(filepath.Join(data, path)))
					}
					left = nil
				}
				errtest.Must(t, a.TakeOver(t.Context(), target))
				if got := filesIn(t, data); !maps.Equal(got, left) {
					t.Fatalf("%v, cut %d: the old directory has %q", c, at, got)
				}
				if got := filesIn(t, Dir(a.DataDir, target.Goal.ID)); !maps.Equal(got, want) {
					t.Fatalf("%v, cut %d: the new directory has %q", c, at, got)
				}
			}
		}
	}
}

func TestAOFStaysOffBesideNeighbor(t *testing.T) {
	a, target, _ := adoptBesideNeighbor(t, "", aofFiles("appendonly.aof", "theirs"))
	if err := a.checkLiveSetting(target, "appendonly", "yes"); err == nil || !strings.Contains(err.Error(), "redfleet restart main") {
		t.Errorf("before the move: %v", err)
	}
	errtest.Must(t, a.TakeOver(t.Context(), target))
	errtest.Must(t, a.checkLiveSetting(target, "appendonly", "yes"))
}
