// Package storage keeps backup files in a local directory, in S3, or on an SSH host.
package storage

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"syscall"
	"time"

	"github.com/pkg/sftp"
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
	// Put atomically and durably creates or replaces an object of the given size.
	Put(ctx context.Context, name string, content io.Reader, size int64) error
	// Get opens an object for reading. Its errors include fs.ErrNotExist and ErrUnreadable.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns all objects under a directory, sorted by name. A missing directory is empty.
	List(ctx context.Context, folder string) ([]Object, error)
	// Remove deletes an object. A missing object is not an error.
	Remove(ctx context.Context, name string) error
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
