package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/backup"
	"github.com/redfleet/redfleet/internal/keycopy"
	"github.com/redfleet/redfleet/internal/scratch"
)

// Verify loads a backup, the newest where id is empty, shard by shard in a scratch server, compares its keys' numbers with
// the manifest's, and files the proof. A bad backup is no error: its proof is not OK. An error means that nothing was
// shown, as without an engine, memory or the store, and then nothing is filed.
func Verify(ctx context.Context, repo *backup.Repo, id string, o Options) (backup.Proof, error) {
	if id == "" || id == backup.Latest { // by its name, or one whose proof has failed could not be tried again
		all, err := repo.Backups(ctx)
		if err != nil {
			return backup.Proof{}, err
		}
		if len(all) > 0 {
			id = all[len(all)-1].ID
		}
	}
	found, err := repo.Find(ctx, id, time.Time{})
	if err != nil {
		return backup.Proof{}, err
	}
	proof, source := backup.Proof{Backup: found.Manifest.ID, OK: true}, OfBackup(repo, found)
	for i, shard := range found.Manifest.Shards {
		writer := shard.Engine + " " + shard.Version
		engines, err := o.engines(ctx, writer)
		if err != nil {
			return backup.Proof{}, err
		}
		l, err := source.load(ctx, i, engines, o, func(*loaded) error { return nil })
		if errors.Is(err, keycopy.ErrNewer) {
			err = fmt.Errorf("%w; install %s on this machine", err, writer)
		}
		if err != nil && !blames(err, writer) {
			return backup.Proof{}, fmt.Errorf("%s could not be tried: %w", source.Name, err)
		}
		if err != nil {
			proof.OK, proof.Problem = false, err.Error()
			break
		}
		proof.Keys, proof.Engine, proof.Version = proof.Keys+l.count.Keys, l.server.Engine.Name, l.server.Engine.Version.String()
		l.close()
	}
	proof.At = time.Now().UTC()
	if err := repo.Prove(ctx, proof); err != nil {
		return proof, fmt.Errorf("the proof of %s cannot be filed: %w", source.Name, err)
	}
	return proof, nil
}

// blames tells an error that is the backup's own. What an older or another engine refuses, or one without the group's
// modules, can be a good backup.
func blames(err error, writer string) bool {
	var by *loadError
	if !errors.As(err, &by) {
		return errors.Is(err, backup.ErrDamaged)
	}
	refused := errors.Is(err, scratch.ErrRefused) && !strings.Contains(err.Error(), "module") && !strings.Contains(err.Error(), "Unknown command")
	return distance(by.engine, writer) <= newer && (refused || errors.Is(err, errCount))
}
