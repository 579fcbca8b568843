package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// Verify loads each shard of a backup into a scratch server, compares the key counts with the
// manifest, and stores the result. An empty id selects the fleet's newest backup. A bad backup yields a
// result that is not OK. An error, such as a missing engine, memory or store, is inconclusive and
// is not stored.
func Verify(ctx context.Context, repo *backup.Repo, id string, o Options) (backup.Proof, error) {
	if id == "" || id == backup.Latest { // resolve the ID, so a backup that failed verification can be retried
		all, err := repo.Backups(ctx)
		if err != nil {
			return backup.Proof{}, err
		}
		for _, e := range slices.Backward(all) {
			if !e.Foreign {
				id = e.ID
				break
			}
		}
	}
	found, err := repo.Find(ctx, id, time.Time{})
	if err != nil {
		return backup.Proof{}, err
	}
	proof, source := backup.Proof{Backup: found.Manifest.ID, OK: true}, OfBackup(repo, found)
	for i, shard := range found.Manifest.Shards {
		writer := shard.Engine + " " + shard.Version
		l, err := source.loadShard(ctx, i, shard, o, nil)
		if err == nil {
			proof.Keys = proof.Keys + l.count.Keys
			proof.Engine = l.server.Engine.Name
			proof.Version = l.server.Engine.Version.String()
			if l.miscount != nil {
				err = &loadError{l.server.Engine, l.miscount}
			}
			l.close()
		}
		if err == nil {
			continue
		}
		if !provesBackupBad(err, writer) {
			return backup.Proof{}, fmt.Errorf("%s could not be verified: %w", source.Name, err)
		}
		proof.OK = false
		proof.Problem = err.Error()
		if !errors.Is(err, errCount) { // a later shard may be damaged
			break
		}
	}
	proof.At = time.Now().UTC()
	if err := repo.SaveVerification(ctx, proof); err != nil {
		return proof, fmt.Errorf("cannot save the verification result of %s: %w", source.Name, err)
	}
	return proof, nil
}

// provesBackupBad reports whether err shows that the backup is bad. A good backup can be rejected by an
// older or different engine, or for missing modules.
func provesBackupBad(err error, writer string) bool {
	var by *loadError
	if !errors.As(err, &by) {
		return errors.Is(err, backup.ErrDamaged)
	}
	refused := errors.Is(err, tempserver.ErrRefused) && !errors.Is(err, tempserver.ErrUnsupported) &&
		!errors.Is(err, engine.ErrNoModule)
	return distance(by.engine, writer) <= newer && (refused || errors.Is(err, errCount))
}
