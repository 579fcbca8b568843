// Package backup copies a group's data from its replicas to a store, and reads it back.
//
// A backup connects as a replica of a replica. It consists of a snapshot of each shard and the
// replication stream from there to a point that is consistent across the group. For point-in-time
// recovery, the log records that stream continuously, with the masters' offsets at the start of
// each second. See docs/guides/backup.md.
package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

var (
	// ErrDamaged means that a stored object is missing or corrupt. Retrying does not help.
	ErrDamaged = errors.New("damaged")
	// ErrNone means that the store lacks the requested backup or time.
	ErrNone = errors.New("no backup")
)

// Effect labels.
const (
	LabelSync     effect.Label = "backup: ask a replica for its data"
	LabelPause    effect.Label = "backup: note the masters' offsets"
	LabelSpool    effect.Label = "backup: read a replica into the spool"
	LabelReady    effect.Label = "backup: call it whole on the local disk"
	LabelPiece    effect.Label = "backup: send a piece"
	LabelManifest effect.Label = "backup: send the manifest"
	LabelClear    effect.Label = "backup: clear the local disk"
	LabelLog      effect.Label = "backup: send a part of the log"
	LabelProof    effect.Label = "backup: file a proof"
	LabelLoss     effect.Label = "backup: mark it as the last before a loss"
	LabelRemove   effect.Label = "backup: remove from the store"
)

// Repo is one group's data in a store. It is safe for concurrent goroutines and processes.
type Repo struct {
	// Effects lets tests inject interruptions.
	Effects effect.Runner
	// FleetID returns the UUID of the caller's fleet, or "" if that is unknown. It may be nil, and is called only if
	// several fleets have stored backups here with the same key.
	FleetID func(context.Context) string

	store        storage.Store
	fleet, group string
	key          secret.Key
}

// Open returns a group's repository, without contacting Consul or the group. It encrypts for
// key.Recipient and decrypts with any key in key (see secret.Key.With). The caller must close s.
func Open(s storage.Store, fleetName, group string, key secret.Key) *Repo {
	return &Repo{store: s, fleet: fleetName, group: group, key: key}
}

// A group's directories and a backup's metadata files.
const (
	backupsDir   = "backups"
	logDir       = "log"
	manifestFile = "manifest.json"
	proofFile    = "proof.json"
	lossFile     = "loss.json"
)

// name returns an object's name in the store.
func (r *Repo) name(parts ...string) string { return path.Join(r.fleet, r.group, path.Join(parts...)) }

// writeTestFile is the name of the test file, outside the directories of backups and of the log.
const writeTestFile = "write-test"

// CheckWritable tests the spool directory and the store. It shows within seconds whether a backup can be saved,
// which the next backup may take hours to show.
func (r *Repo) CheckWritable(ctx context.Context, spoolDir string) error {
	if err := r.Effects.Do(ctx, LabelSpool, func(context.Context) error { return checkDirectory(spoolDir) }); err != nil {
		return fmt.Errorf("cannot write to the spool directory: %w", err)
	}
	return r.Effects.Do(ctx, LabelPiece, func(ctx context.Context) error {
		if err := r.store.TestWrite(ctx, r.name(writeTestFile)); err != nil {
			return fmt.Errorf("cannot write to %s: %w", r.store, err)
		}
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
