package apply

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LabelPurge labels a purge. It needs an operator's request, and so is not in Labels.
const LabelPurge effect.Label = "agent: delete the data of a group that was removed"

// Purge deletes a removed group's directories, including renamed ones, and returns their paths. It
// skips directories that a group still owns, and follows no symlinks.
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
		if err != nil && !errors.Is(err, syscall.EBUSY) { // a mount point is emptied but remains
			return deleted, err
		}
		deleted = append(deleted, path)
	}
	return deleted, nil
}
