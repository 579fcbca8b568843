package apply

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// LabelPurge comes only where an operator asks, and is not among Labels.
const LabelPurge effect.Label = "agent: delete the data of a group that was removed"

// Purge deletes the folders that a group left, those that were put aside too, and names them. One with an identity
// belongs to a group, and stays. No link is followed.
func (a *Applier) Purge(ctx context.Context, group string) (deleted []string, err error) {
	entries, err := os.ReadDir(a.DataDir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name, _, aside := strings.Cut(e.Name(), ".removed-")
		id := fleet.InstanceID(name)
		if _, of, _, ok := id.Parts(); !e.IsDir() || !ok || of != group {
			continue
		}
		if owner, err := Identity(a.DataDir, id); !aside && (err != nil || owner != "") {
			continue
		}
		path := filepath.Join(a.DataDir, e.Name())
		err := a.Effects.Do(ctx, LabelPurge, func(context.Context) error { return os.RemoveAll(path) })
		if err != nil && !errors.Is(err, syscall.EBUSY) { // a disk of its own is empty now, and stays mounted
			return deleted, err
		}
		deleted = append(deleted, path)
	}
	return deleted, nil
}
