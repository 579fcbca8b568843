package storage

import (
	"context"
	"time"
)

// SetTimeout changes the timeout of an open, idle store.
func SetTimeout(s Store, d time.Duration) { s.(*timeoutStore).timeout = d }

// RehearsePut is the first step of TestWrite in S3.
func RehearsePut(ctx context.Context, s Store, name string) error {
	return s.(*timeoutStore).place.(*bucket).rehearsePut(ctx, name)
}
