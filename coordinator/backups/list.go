package backups

import (
	"context"

	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
)

// List reads a group's backups with a coordinator's key and store credentials. It works on any coordinator.
func List(ctx context.Context, c specfile.CoordinatorConfig, g fleet.GroupSpec) (backup.Listing, error) {
	key, err := keystore.Fleet(ctx, c.KeyFile)
	if err != nil {
		return backup.Listing{}, err
	}
	s, err := storage.Open(ctx, g.Backup.To, accessOf(c.Backup))
	if err != nil {
		return backup.Listing{}, err
	}
	defer s.Close()
	return backup.Open(s, c.Fleet, g.Name, key).List(ctx)
}

func accessOf(c specfile.BackupConfig) storage.Access {
	return storage.Access{S3Credentials: c.S3CredentialsFile, S3Role: c.S3Role, SSHKey: c.SSHKeyFile,
		KnownHosts: c.KnownHostsFile}
}
