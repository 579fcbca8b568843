package apply

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestChownStaysInTheDirectory replaces a directory with a symlink at the moment when its owner would have changed.
func TestChownStaysInTheDirectory(t *testing.T) {
	t.Parallel()
	aof, outside := filepath.Join(t.TempDir(), "appendonlydir"), t.TempDir()
	errtest.Must(t, os.Mkdir(aof, 0o700))
	errtest.Must(t, os.WriteFile(filepath.Join(aof, "base"), nil, 0o600))
	errtest.Must(t, os.WriteFile(filepath.Join(outside, "foreign"), nil, 0o600))
	a := &Applier{Owner: &Owner{UID: os.Geteuid() + 1}}
	walk := func(meanwhile func() error) (visited []string, err error) {
		err = a.walkNotOwned(aof, func(_ *os.Root, name string) error {
			visited = append(visited, name)
			return meanwhile()
		})
		return visited, err
	}
	if visited, err := walk(func() error { return nil }); err != nil || !slices.Equal(visited, []string{"appendonlydir", "base"}) {
		t.Errorf("undisturbed, it visited %q: %v", visited, err)
	}
	visited, err := walk(func() error { return errors.Join(os.RemoveAll(aof), os.Symlink(outside, aof)) })
	if err == nil || !slices.Equal(visited, []string{"appendonlydir"}) {
		t.Errorf("after the replacement, it visited %q: %v", visited, err)
	}
}
