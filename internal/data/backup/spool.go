package backup

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// spool is a local directory locked by one run. Its data is encrypted.
type spool struct {
	dir  string
	lock *os.File
}

// openSpool locks the spool for this group, store and kind of run, waiting if needed.
func (r *Repo) openSpool(ctx context.Context, top, kind string, waiting func()) (*spool, error) {
	if top == "" {
		return nil, errors.New("a backup needs a spool directory on the local disk")
	}
	where := sha256.Sum256([]byte(r.store.String()))
	dir := filepath.Join(top, fmt.Sprintf("%s.%s.%x.%s", r.fleet, r.group, where[:4], kind))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, localError(err)
	}
	lock, err := os.Open(dir) //nolint:gosec // the operator chooses the directory
	if err != nil {
		return nil, localError(err)
	}
	for {
		err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return &spool{dir: dir, lock: lock}, nil
		}
		if errors.Is(err, unix.EWOULDBLOCK) {
			waiting()
			err = ctxtime.Sleep(ctx, 100*time.Millisecond)
		}
		if err != nil {
			return nil, errors.Join(err, lock.Close())
		}
	}
}

func (s *spool) close() { _ = s.lock.Close() }

func (s *spool) path(name string) string { return filepath.Join(s.dir, name) }

func (s *spool) clear(context.Context) error {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		err = errors.Join(err, os.Remove(s.path(e.Name())))
	}
	return localError(err)
}

// markComplete marks the spooled backup as complete.
func (r *Repo) markComplete(s *spool, m Manifest) error {
	line, err := r.sign(manifestFile, m)
	if err != nil {
		return err
	}
	return localError(os.WriteFile(s.path(manifestFile), line, 0o600))
}

// spooled returns the backup that an earlier run left, if intact.
func (r *Repo) spooled(s *spool) (m Manifest, ok bool) {
	read := func(name string, use func(io.Reader) error) bool {
		f, err := os.Open(s.path(name))
		if err != nil {
			return false
		}
		defer f.Close()
		return use(f) == nil
	}
	// The pieces must be encrypted for the key that will sign the manifest.
	alone := Open(r.store, r.fleet, r.group, r.key.Alone())
	ok = read(manifestFile, func(f io.Reader) error { return alone.readSigned(manifestFile, bufio.NewReader(f), &m) })
	for _, p := range m.pieces() {
		ok = ok && read(p.Name, func(f io.Reader) error {
			sum := newChecksumWriter()
			_, err := io.Copy(sum, f)
			return errors.Join(err, sum.check(p.Name, p))
		})
	}
	return m, ok
}
