package storage

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Access contains the credentials for a store. The zero value uses the standard AWS environment
// variables and file, and the user's SSH agent, keys and known_hosts.
type Access struct {
	// S3Credentials is a file in the format of ~/.aws/credentials.
	S3Credentials string
	// SSHKey is a private key file without a passphrase. KnownHosts is a known_hosts file.
	SSHKey, KnownHosts string
	// Patience is the inactivity timeout. Zero means one minute.
	Patience time.Duration
}

// Open opens the store at an address in the format of fleet.ParseStore. It never creates the
// directory or bucket, because a missing one usually indicates an unmounted disk or a typo.
func Open(ctx context.Context, where string, access Access) (Store, error) {
	address, err := fleet.ParseStore(where)
	if err != nil {
		return nil, err
	}
	s := &timeoutStore{name: strings.TrimSpace(where), timeout: cmp.Or(access.Patience, time.Minute)}
	switch address.Kind {
	case fleet.StoreFolder:
		s.place = &localDir{root: address.Path, fstab: "/etc/fstab"}
	case fleet.StoreS3:
		s.place, err = newBucket(address, access)
	default:
		s.place, err = newSFTPStore(address, access)
	}
	if err != nil {
		return nil, fmt.Errorf("store %s: %w", s.name, err)
	}
	if err := s.run(ctx, "open", func(ctx context.Context, _ *idleTimer) error { return s.place.check(ctx) }); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}
