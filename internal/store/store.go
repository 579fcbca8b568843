// Package store keeps the files of backups: in a folder, in an S3 store, or on a machine that is reached by ssh.
package store

import (
	"context"
	"io"
	"time"
)

// Store holds objects by name. A name has slashes between its parts. Several goroutines can use one store.
type Store interface {
	// Put writes an object of this size, over one of that name. It is there whole and durable, or not at all.
	Put(ctx context.Context, name string, content io.Reader, size int64) error
	// Get reads an object. The error is fs.ErrNotExist where there is none.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List has all objects below a folder, by name; none where there is no such folder.
	List(ctx context.Context, folder string) ([]Object, error)
	// Remove takes an object away, also one that is not there.
	Remove(ctx context.Context, name string) error
	// String says where the store is, without any secret.
	String() string
	Close() error
}

// Object is an entry of a list.
type Object struct {
	Name    string
	Size    int64
	Written time.Time
}
