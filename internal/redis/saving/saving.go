// Package saving follows a stopping server by the files that it writes, because it answers nothing while it saves.
package saving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	pollInterval = 20 * time.Millisecond
	// A server ignores SIGTERM while it writes its first AOF (hazard D13) or cannot save (D2), and does not try again.
	firstRetry, retryInterval = 300 * time.Millisecond, 2 * time.Second
)

// Snapshot returns the size of the snapshot that the server itself is writing in dir, or 0.
func Snapshot(dir string, pid int) int64 { return size(dir, fmt.Sprintf("temp-%d.rdb", pid)) }

// Rewrite returns the size of the unfinished AOF rewrites in dir.
func Rewrite(dir string) int64 { return size(dir, "temp-rewriteaof-*.aof") }

func size(dir, pattern string) (bytes int64) {
	names, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
	for _, name := range names {
		if info, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// Watch tells a stop that advances from one that is stuck, or that fails again and again.
type Watch struct {
	Dir string
	PID int

	snapshot, rewrite int64
}

// Advanced reports whether the final snapshot or an AOF rewrite is larger than at every earlier call.
func (w *Watch) Advanced() bool {
	before := *w
	w.snapshot, w.rewrite = max(w.snapshot, Snapshot(w.Dir, w.PID)), max(w.rewrite, Rewrite(w.Dir))
	return *w != before
}

// Terminate repeats SIGTERM until the server has exited. It calls advanced after each attempt that made progress.
func (w *Watch) Terminate(ctx context.Context, advanced func()) error {
	server, err := os.FindProcess(w.PID)
	for wait := firstRetry; err == nil; wait = retryInterval {
		err = server.Signal(syscall.SIGTERM)
		for end := time.Now().Add(wait); err == nil && time.Now().Before(end); {
			err = cmp.Or(ctxtime.Sleep(ctx, pollInterval), server.Signal(syscall.Signal(0)))
		}
		if w.Advanced() {
			advanced()
		}
	}
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}
