// Package backup takes a group's data from its replicas, keeps it in a store, and reads it back.
//
// A backup poses as a replica of a replica. It is a snapshot of each shard, and the little of the replication stream
// that leads from there to one moment of the whole group. The log is that stream, followed for good, with the masters'
// offsets at the beginning of each second. docs/guides/backup.md has the names and the format.
package backup

import (
	"errors"
	"path"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/store"
)

var (
	// ErrDamaged: something in the store is missing, or is not what was written. To try again does not help.
	ErrDamaged = errors.New("damaged")
	// ErrNone: the store has nothing for the backup or the moment that was asked for.
	ErrNone = errors.New("no backup")
)

// The effects.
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
	LabelRemove   effect.Label = "backup: remove from the store"
)

// Labels are all of them.
func Labels() []effect.Label {
	return []effect.Label{LabelSync, LabelPause, LabelSpool, LabelReady, LabelPiece, LabelManifest, LabelClear, LabelLog, LabelProof, LabelRemove}
}

// Repo is what a store has of one group. Several goroutines and processes can use it at once.
type Repo struct {
	// Effects is for tests that cut.
	Effects effect.Runner

	store        store.Store
	fleet, group string
	key          secret.Key
}

// Open needs neither Consul nor the group. The key seals for its Recipient, and reads what is sealed for any that it
// holds (secret.Key.With). The store stays the caller's to close.
func Open(s store.Store, fleetName, group string, key secret.Key) *Repo {
	return &Repo{store: s, fleet: fleetName, group: group, key: key}
}

// The folders of a group, and the files beside a backup's pieces.
const (
	backupsFolder = "backups"
	logFolder     = "log"
	manifestFile  = "manifest.json"
	proofFile     = "proof.json"
)

// name is that of an object in the store.
func (r *Repo) name(parts ...string) string { return path.Join(r.fleet, r.group, path.Join(parts...)) }
