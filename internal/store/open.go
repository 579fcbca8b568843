package store

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Access is what opens a store. The zero value takes what the process has: AWS's usual variables and file, and the
// user's ssh agent, keys and known_hosts.
type Access struct {
	// S3Credentials is a file as ~/.aws/credentials.
	S3Credentials string
	// SSHKey is a private key without a passphrase, KnownHosts a file as ~/.ssh/known_hosts.
	SSHKey, KnownHosts string
	// Patience is for how long a store may show no sign of life; a minute where it is 0.
	Patience time.Duration
}

// Open finds the store that where names, as fleet.ParseStore reads it. It makes neither a folder nor a bucket: one
// that is missing is more often a disk that is not mounted, or a typing error, than a wish for a new store.
func Open(ctx context.Context, where string, access Access) (Store, error) {
	address, err := fleet.ParseStore(where)
	if err != nil {
		return nil, err
	}
	s := &watched{name: strings.TrimSpace(where), patience: cmp.Or(access.Patience, time.Minute)}
	switch address.Kind {
	case fleet.StoreFolder:
		s.place = &folder{root: address.Path, fstab: "/etc/fstab"}
	case fleet.StoreS3:
		s.place, err = newBucket(address, access)
	default:
		s.place, err = newRemote(address, access)
	}
	if err != nil {
		return nil, fmt.Errorf("the store %s: %w", s.name, err)
	}
	if err := s.run(ctx, "open", func(ctx context.Context, _ *pulse) error { return s.place.check(ctx) }); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}
