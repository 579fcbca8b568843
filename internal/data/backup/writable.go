package backup

import (
	"context"
	"fmt"
	"os"
	"strings"
)

// writeTestFile is the name of the test file, outside the directories of backups and of the log.
const writeTestFile = "write-test"

// CheckWritable writes and deletes a small file in the spool directory and in the store. It shows within seconds
// whether a backup can be saved, which the first backup of a large group may take hours to show.
func (r *Repo) CheckWritable(ctx context.Context, spoolDir string) error {
	if err := r.Effects.Do(ctx, LabelSpool, func(context.Context) error { return checkDirectory(spoolDir) }); err != nil {
		return fmt.Errorf("cannot write to the spool directory: %w", err)
	}
	return r.Effects.Do(ctx, LabelPiece, func(ctx context.Context) error {
		const content = "redfleet wrote this file to test the store. It can be deleted.\n"
		if err := r.store.Put(ctx, r.name(writeTestFile), strings.NewReader(content), int64(len(content))); err != nil {
			return fmt.Errorf("cannot write to %s: %w", r.store, err)
		}
		_ = r.store.Remove(ctx, r.name(writeTestFile)) // a store that forbids deletion can still take backups
		return nil
	})
}

func checkDirectory(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	test, err := os.MkdirTemp(dir, writeTestFile)
	if err != nil {
		return err
	}
	return os.Remove(test)
}
