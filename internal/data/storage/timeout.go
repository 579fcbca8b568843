package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"
)

// backend is a storage backend. It receives validated names, and its errors suggest a fix.
type backend interface {
	// check verifies that the store exists and is accessible.
	check(ctx context.Context) error
	put(ctx context.Context, name string, content *putReader, size int64) error
	// get returns a reader that is valid until ctx is done.
	get(ctx context.Context, name string) (io.ReadCloser, error)
	list(ctx context.Context, dir string, found func(Object)) error
	remove(ctx context.Context, name string) error
	close()
}

// timeoutStore implements Store by adding an inactivity timeout to a place. An overall deadline would
// not work, because objects can be any size. If a call hangs in the kernel, as on NFS, its
// goroutine is abandoned.
type timeoutStore struct {
	place   backend
	name    string
	timeout time.Duration
}

var errInactive = errors.New("no response")

const checkHostAdvice = "check that the store's host is running and reachable"

// idleTimer is the inactivity timer of one call.
type idleTimer struct {
	timer   *time.Timer
	timeout time.Duration
}

func (t *idleTimer) reset() { t.timer.Reset(t.timeout) }

// watch returns a context that is canceled when the inactivity timer fires.
func (s *timeoutStore) watch(ctx context.Context) (context.Context, *idleTimer, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &idleTimer{timeout: s.timeout, timer: time.AfterFunc(s.timeout, func() {
		cancel(fmt.Errorf("%w for %s; %s", errInactive, s.timeout, checkHostAdvice))
	})}
	return ctx, t, func() { t.timer.Stop(); cancel(nil) }
}

// await returns the error of f, or the cause of ctx if ctx is done first.
func (s *timeoutStore) await(ctx context.Context, what string, f func() error) error {
	done := make(chan error, 1)
	if ctx.Err() == nil {
		go func() { done <- f() }()
	}
	var err error
	select {
	case err = <-done:
		if err == nil || err == io.EOF { //nolint:errorlint // a reader's own
			return err
		}
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return fmt.Errorf("store %s: %s: %w", s.name, what, err)
}

func (s *timeoutStore) run(ctx context.Context, what string, f func(context.Context, *idleTimer) error) error {
	ctx, t, end := s.watch(ctx)
	defer end()
	return s.await(ctx, what, func() error { return f(ctx, t) })
}

func (s *timeoutStore) checkName(name string) error {
	if !fs.ValidPath(name) || name == "." || strings.Contains("/"+name, "/"+tempPrefix) {
		return fmt.Errorf("store %s: invalid object name %q", s.name, name)
	}
	return nil
}

func (s *timeoutStore) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if err := s.checkName(name); err != nil {
		return err
	}
	src := &putReader{from: content, left: size}
	defer src.end()
	return s.run(ctx, "write "+name, func(ctx context.Context, t *idleTimer) error {
		src.pulse = t
		if size == 0 { // the backend may never read, so check the size here
			if _, err := src.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				return err
			}
		}
		return s.place.put(ctx, name, src, size)
	})
}

const testContent = "redfleet wrote this file to test the store. It can be deleted.\n"

func (s *timeoutStore) TestWrite(ctx context.Context, name string) error {
	if b, isS3 := s.place.(*bucket); isS3 {
		if s.run(ctx, "write "+name, func(ctx context.Context, _ *idleTimer) error { return b.rehearsePut(ctx, name) }) == nil {
			return nil
		}
	}
	// Only a real write is proof of a fault, because not every S3 server answers a rehearsal as expected.
	if err := s.Put(ctx, name, strings.NewReader(testContent), int64(len(testContent))); err != nil {
		return err
	}
	_ = s.Remove(ctx, name) // a store that forbids deletion can still take backups
	return nil
}

// putReader wraps the content of a Put. It fails before delivering the last byte if the size is wrong,
// and stops reading once Put has returned.
type putReader struct {
	mu    sync.Mutex
	from  io.Reader
	left  int64
	pulse *idleTimer
}

func (r *putReader) Read(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.from == nil {
		return 0, fs.ErrClosed
	}
	r.pulse.timer.Stop() // a slow source is not the store's fault
	defer r.pulse.reset()
	n, err := r.from.Read(b)
	r.left -= int64(n)
	if r.left == 0 && err == nil {
		var more int
		more, err = io.ReadFull(r.from, make([]byte, 1))
		r.left -= int64(more)
	}
	switch {
	case r.left < 0:
		return 0, errors.New("the content is longer than its declared size")
	case err == nil:
		return n, nil
	case !errors.Is(err, io.EOF):
		return 0, err
	case r.left > 0:
		return 0, fmt.Errorf("the content is %d bytes shorter than its declared size", r.left)
	}
	return n, io.EOF
}

func (r *putReader) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.from = nil
}

func (s *timeoutStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := s.checkName(name); err != nil {
		return nil, err
	}
	ctx, t, end := s.watch(ctx)
	var from io.ReadCloser
	if err := s.await(ctx, "read "+name, func() (err error) {
		if from, err = s.place.get(ctx, name); err == nil {
			context.AfterFunc(ctx, func() { _ = from.Close() })
		}
		return err
	}); err != nil {
		end()
		return nil, markUnreadable(err)
	}
	t.timer.Stop()
	buffer := make([]byte, 256<<10) // private, because an abandoned read may still write to it
	return &objectReader{end: end, next: func() ([]byte, error) {
		t.reset()
		defer t.timer.Stop()
		var n int
		err := s.await(ctx, "read "+name, func() (err error) { n, err = from.Read(buffer); return err })
		if err != nil && err != io.EOF { //nolint:errorlint // a reader's own
			return nil, markUnreadable(err)
		}
		return buffer[:n], err
	}}, nil
}

// objectReader is the reader returned by Get.
type objectReader struct {
	next func() ([]byte, error)
	end  func()
	rest []byte
	err  error
}

func (o *objectReader) Read(b []byte) (int, error) {
	if len(o.rest) == 0 && o.err == nil {
		o.rest, o.err = o.next()
	}
	if len(o.rest) == 0 {
		return 0, o.err
	}
	n := copy(b, o.rest)
	o.rest = o.rest[n:]
	return n, nil
}

func (o *objectReader) Close() error {
	o.end()
	return nil
}

func (s *timeoutStore) List(ctx context.Context, dir string) ([]Object, error) {
	if dir = strings.TrimSuffix(dir, "/"); dir == "." {
		dir = ""
	}
	if err := s.checkName(dir); err != nil && dir != "" {
		return nil, err
	}
	var all []Object
	if err := s.run(ctx, "list "+dir+"/", func(ctx context.Context, t *idleTimer) error {
		return s.place.list(ctx, dir, func(o Object) { t.reset(); all = append(all, o) })
	}); err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func (s *timeoutStore) Remove(ctx context.Context, name string) error {
	if err := s.checkName(name); err != nil {
		return err
	}
	return s.run(ctx, "remove "+name, func(ctx context.Context, _ *idleTimer) error { return s.place.remove(ctx, name) })
}

func (s *timeoutStore) String() string { return s.name }

func (s *timeoutStore) Close() error {
	s.place.close()
	return nil
}
