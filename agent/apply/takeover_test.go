package apply

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const oldConf = "port 6379\nrequirepass geheim\nreplicaof 192.0.2.1 6379\nmaxmemory 1gb\n"

// manualSetup creates the files of a stopped, adopted server and its node's applier.
func manualSetup(t *testing.T) (a *Applier, target Target, data string) {
	t.Helper()
	dir := t.TempDir()
	data = filepath.Join(dir, "lib")
	put := func(path, text string) {
		errtest.Must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)))
	}
	put(filepath.Join(data, "dump.rdb"), "rdb")
	put(filepath.Join(data, "appendonlydir", "appendonly.aof.manifest"), "aof")
	put(filepath.Join(data, "theirs.txt"), "something else")
	put(filepath.Join(dir, "etc", "redis.conf"), oldConf)
	store, err := state.Open(filepath.Join(dir, "state"))
	errtest.Must(t, err)
	a = &Applier{Node: "n1", DataDir: filepath.Join(dir, "instances"), Store: store, Effects: effect.New(nil)}
	target = Target{Goal: fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", GroupID: "g", Kind: fleet.KindRedis,
		Adopted: &fleet.Origin{Unit: "redis-server.service", Conf: filepath.Join(dir, "etc", "redis.conf"), Dir: data}}}
	return a, target, data
}

func content(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

func moved(t *testing.T, a *Applier, target Target) converge.Memory {
	t.Helper()
	var m converge.Memory
	if _, err := a.Store.Instance(target.Goal.ID, &m); err != nil {
		t.Fatal(err)
	}
	return m
}

// TestTakeOverThatIsCut checks that a takeover interrupted at any effect loses nothing and is
// completed by the next attempt.
func TestTakeOverThatIsCut(t *testing.T) {
	errCut := errors.New("cut")
	cuts := 0
	for at := 0; ; at++ {
		a, target, data := manualSetup(t)
		seen, cut := 0, false
		a.Effects = effect.New(func(context.Context, effect.Label, effect.Point) error {
			if seen++; seen-1 == at {
				cut = true
				return errCut
			}
			return nil
		})
		err := a.TakeOver(t.Context(), target)
		if cut {
			cuts++
			if !errors.Is(err, errCut) {
				t.Fatalf("cut %d: %v", at, err)
			}
			a.Effects = effect.New(nil)
			err = a.TakeOver(t.Context(), target)
		}
		if err != nil {
			t.Fatalf("cut %d: %v", at, err)
		}
		dir := Dir(a.DataDir, target.Goal.ID)
		for path, want := range map[string]string{
			filepath.Join(dir, "dump.rdb"):                                 "rdb",
			filepath.Join(dir, "appendonlydir", "appendonly.aof.manifest"): "aof",
			filepath.Join(dir, "redis.conf"):                               oldConf,
			filepath.Join(dir, "identity"):                                 "g",
			filepath.Join(data, "theirs.txt"):                              "something else",
			target.Goal.Adopted.Conf:                                       oldConf,
		} {
			if got := content(t, path); got != want {
				t.Errorf("cut %d: %s holds %q, not %q", at, path, got, want)
			}
		}
		if m := moved(t, a, target); !m.Moved || !m.Started || !m.Served {
			t.Errorf("cut %d: remembered %+v", at, m)
		}
		if !cut {
			break
		}
	}
	if cuts < 10 {
		t.Errorf("only %d cuts", cuts)
	}
}

// TestNothingMovesHalfWay checks that obstacles are detected before any data is moved.
func TestNothingMovesHalfWay(t *testing.T) {
	for name, c := range map[string]struct {
		spoil   func(data, conf string) error
		message string
	}{
		"a link to another disk": {func(data, _ string) error {
			aof := filepath.Join(data, "appendonlydir")
			return errors.Join(os.Rename(aof, aof+".real"), os.Symlink(aof+".real", aof))
		}, "is a symbolic link"},
		"a backup by hard links": {func(data, _ string) error {
			manifest := filepath.Join(data, "appendonlydir", "appendonly.aof.manifest")
			return os.Link(manifest, filepath.Join(data, "backup"))
		}, "has another hard link"},
		"its data is elsewhere by now": {func(_, conf string) error {
			other := filepath.Join(filepath.Dir(conf), "other")
			return errors.Join(os.Mkdir(other, 0o700), os.WriteFile(filepath.Join(other, "dump.rdb"), []byte("newer"), 0o600),
				os.WriteFile(conf, []byte(oldConf+"dir "+other+"\n"), 0o600))
		}, "/other, but the instance was adopted with"},
	} {
		a, target, data := manualSetup(t)
		errtest.Must(t, c.spoil(data, target.Goal.Adopted.Conf))
		err := a.TakeOver(t.Context(), target)
		if strings.Contains(c.message, "hard link") { // hard links matter only if the owner changes
			a, target, data = manualSetup(t)
			a.Owner = &Owner{UID: os.Getuid() + 1, GID: os.Getgid()}
			err = errors.Join(c.spoil(data, ""), a.checkMovable(data, t.TempDir(), rdb.DefaultNames()))
		}
		if err == nil || !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s: %v", name, err)
		}
		if got := content(t, filepath.Join(data, "dump.rdb")); got != "rdb" {
			t.Errorf("%s: the snapshot has left its directory: %s", name, got)
		}
	}
}

// TestDirectoryByAnotherName checks that dir may name a symlink to the data directory, or an empty
// directory.
func TestDirectoryByAnotherName(t *testing.T) {
	a, target, data := manualSetup(t)
	link := filepath.Join(t.TempDir(), "redis")
	errtest.Must(t, errors.Join(os.Symlink(data, link), os.WriteFile(target.Goal.Adopted.Conf, []byte(oldConf+"dir "+link+"\n"), 0o600)))
	if err := a.TakeOver(t.Context(), target); err != nil {
		t.Error(err)
	}
	names := rdb.DefaultNames()
	if otherData(t.TempDir(), data, names) || otherData("/no/such/folder", data, names) || otherData("./", data, names) {
		t.Error("a directory without data counts")
	}
}

// TestTakeOverRefuses checks that a takeover fails and moves nothing if both directories have data
// or the configuration file is missing.
func TestTakeOverRefuses(t *testing.T) {
	a, target, data := manualSetup(t)
	mine := filepath.Join(Dir(a.DataDir, target.Goal.ID), "dump.rdb")
	errtest.Must(t, errors.Join(os.MkdirAll(filepath.Dir(mine), 0o700), os.WriteFile(mine, []byte("other"), 0o600)))
	err := a.TakeOver(t.Context(), target)
	if err == nil || !strings.Contains(err.Error(), "cannot choose between them") || content(t, mine) != "other" || content(t, filepath.Join(data, "dump.rdb")) != "rdb" {
		t.Errorf("with data on both sides: %v, %q and %q", err, content(t, mine), content(t, filepath.Join(data, "dump.rdb")))
	}
	b, target, _ := manualSetup(t)
	errtest.Must(t, os.Remove(target.Goal.Adopted.Conf))
	if err := b.TakeOver(t.Context(), target); err == nil || !strings.Contains(err.Error(), "is missing") {
		t.Errorf("without its configuration: %v", err)
	}
	if got := content(t, filepath.Join(target.Goal.Adopted.Dir, "dump.rdb")); got != "rdb" {
		t.Errorf("without its configuration its data has left its directory: %s", got)
	}
	if moved(t, a, target).Moved || moved(t, b, target).Moved {
		t.Error("it counts as moved")
	}
	target.Goal.Adopted = nil
	if err := b.TakeOver(t.Context(), target); err == nil {
		t.Error("an instance that was not adopted was taken over")
	}
}
