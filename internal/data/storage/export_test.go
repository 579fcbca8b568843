package storage

import "time"

// SetPatience changes the timeout of an open, idle store.
func SetPatience(s Store, d time.Duration) { s.(*timeoutStore).timeout = d }
