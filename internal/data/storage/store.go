// Package storage keeps backup files in a local directory, in S3, or on an SSH host.
package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/pkg/sftp"

	"github.com/redfleet/redfleet/internal/fleet"
)

var (
	// ErrUnreadable means that the store answers, but does not return this object now. The object may be intact.
	ErrUnreadable = errors.New("the object cannot be read")
	// ErrArchived is the ErrUnreadable of an object that must first be restored from an S3 archive class.
	ErrArchived = errors.New("it is archived; restore it in S3 to read it")
)

// unreadableError makes an error match ErrUnreadable, and keeps its message.
type unreadableError struct{ error }

func (e unreadableError) Unwrap() []error { return []error{e.error, ErrUnreadable} }

// markUnreadable marks the errors of a local or remote file system that concern a single file.
func markUnreadable(err error) error {
	var status *sftp.StatusError
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EIO) || errors.As(err, &status) {
		return unreadableError{err}
	}
	return err
}

// Store contains objects with slash-separated names. It is safe for concurrent use.
type Store interface {
	// Put atomically and durably creates or replaces an object of the given size. On an SFTP server without
	// OpenSSH's extensions, it is not flushed, and an interrupted replacement can leave no object.
	Put(ctx context.Context, name string, content io.Reader, size int64) error
	// Get opens an object for reading. Its errors include fs.ErrNotExist and ErrUnreadable.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns all objects under a directory, sorted by name. A missing directory is empty.
	List(ctx context.Context, dir string) ([]Object, error)
	// Remove deletes an object. A missing object is not an error.
	Remove(ctx context.Context, name string) error
	// TestWrite returns the error that a Put of name would, and leaves no object of that name.
	TestWrite(ctx context.Context, name string) error
	// String returns the store's address, without secrets.
	String() string
	Close() error
}

// Object is an entry returned by List.
type Object struct {
	Name    string
	Size    int64
	Written time.Time
	// Cold is set for an S3 archive class. Only Get shows whether the object has been restored and can be read.
	Cold bool
	// Err is set for a subdirectory that cannot be listed. It is an ErrUnreadable.
	Err error
}

// Access contains the credentials for a store. The zero value uses the standard AWS environment
// variables and file, and the user's SSH agent, keys and known_hosts.
type Access struct {
	// S3Credentials is a file in the format of ~/.aws/credentials.
	S3Credentials string
	// S3Role uses the host's role or web identity instead. Without it, no metadata service or STS is ever contacted.
	S3Role bool
	// SSHKey is a private key file without a passphrase. KnownHosts is a known_hosts file.
	SSHKey, KnownHosts string
	// Patience is the inactivity timeout. Zero means one minute.
	Patience time.Duration

	// roleTransport confines the requests of S3Role to a mock in tests.
	roleTransport http.RoundTripper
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
	case fleet.StoreDirectory:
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
