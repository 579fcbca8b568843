package devconsul

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Backend keeps one blob. Both methods must return when ctx is done.
type Backend interface {
	// Load returns the current blob, never a cached one, or nil and "" if there is none.
	Load(ctx context.Context) (data []byte, version string, err error)
	// Save replaces the blob. It fails with ErrConflict if version is not the current one; "" creates
	// the blob. After any other error the blob may or may not be replaced, now or later.
	Save(ctx context.Context, data []byte, version string) (next string, err error)
}

// ErrConflict means that the blob is not at the expected version.
var ErrConflict = errors.New("the stored state was changed by another writer")

// FileBackend returns a Backend that keeps the blob in a file, whose directory must exist. Processes
// that share the file lock path.lock while they save.
func FileBackend(path string) Backend { return fileBackend(path) }

type fileBackend string

// Load implements Backend. The version is a hash of the content.
func (f fileBackend) Load(context.Context) ([]byte, string, error) {
	data, err := safefile.Read(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	return data, contentVersion(data), nil
}

// Save implements Backend.
func (f fileBackend) Save(ctx context.Context, data []byte, version string) (string, error) {
	lock, err := os.OpenFile(string(f)+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	for {
		if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || ctxtime.Sleep(ctx, 5*time.Millisecond) != nil {
			return "", fmt.Errorf("locking %s: %w", lock.Name(), err)
		}
	}
	if _, current, err := f.Load(ctx); err != nil {
		return "", err
	} else if current != version {
		return "", ErrConflict
	}
	return contentVersion(data), safefile.Write(string(f), data, 0o600)
}

func contentVersion(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }
