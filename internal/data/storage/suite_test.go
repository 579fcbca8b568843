package storage_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func open(t *testing.T, where string, access storage.Access) storage.Store {
	t.Helper()
	s, err := storage.Open(t.Context(), where, access)
	errtest.Must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return b
}

func put(t *testing.T, s storage.Store, name string, content []byte) error {
	return s.Put(t.Context(), name, bytes.NewReader(content), int64(len(content)))
}

func get(t *testing.T, s storage.Store, name string) ([]byte, error) {
	r, err := s.Get(t.Context(), name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func holds(t *testing.T, s storage.Store, name string, want []byte) {
	t.Helper()
	if got, err := get(t, s, name); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s has %d bytes, and not the %d that were written: %v", name, len(got), len(want), err)
	}
}

func lists(t *testing.T, s storage.Store, dir, want string) {
	t.Helper()
	all, err := s.List(t.Context(), dir)
	errtest.Must(t, err)
	var got []string
	for _, o := range all {
		got = append(got, fmt.Sprint(o.Name, "=", o.Size))
		if time.Since(o.Written).Abs() > 5*time.Minute {
			t.Errorf("%s is reported to be written at %s", o.Name, o.Written)
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("below %q are %q, want %q", dir, got, want)
	}
}

// reports checks that err contains want and is not fs.ErrNotExist.
func reports(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the error is %v, want one with %q", err, want)
	}
	t.Log(err)
}

// allFail checks that Put, Get, List and Remove fail with want.
func allFail(t *testing.T, s storage.Store, name, want string) {
	t.Helper()
	var calls sync.WaitGroup
	calls.Go(func() { reports(t, put(t, s, name+".new", random(100)), want) })
	calls.Go(func() { _, err := get(t, s, name); reports(t, err, want) })
	calls.Go(func() { _, err := s.List(t.Context(), ""); reports(t, err, want) })
	calls.Go(func() { reports(t, s.Remove(t.Context(), name+".gone"), want) })
	calls.Wait()
}

// conforms tests an empty store against the storage.Store contract and leaves it empty.
func conforms(t *testing.T, s storage.Store) {
	errtest.Must(t, s.TestWrite(t.Context(), "a/test"))
	lists(t, s, "", "")
	objects := map[string][]byte{"a/b/large": random(3<<20 + 17), "a/b-c": random(5), "a/empty": {}, "ab/12:03 é+%20": random(1), "top": random(2)}
	var writers sync.WaitGroup
	for name, content := range objects {
		writers.Go(func() {
			if err := put(t, s, name, content); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	for name, content := range objects {
		holds(t, s, name, content)
	}
	const belowA = "a/b-c=5 a/b/large=3145745 a/empty=0"
	lists(t, s, "", belowA+" ab/12:03 é+%20=1 top=2")
	lists(t, s, "a", belowA)
	lists(t, s, "a/b/", "a/b/large=3145745")
	lists(t, s, "none", "")
	if _, err := get(t, s, "a/none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an object that is missing gives %v", err)
	}
	for _, name := range []string{"", "../beside", "/a", "a//b", "a/.part-x"} {
		reports(t, put(t, s, name, nil), "invalid object name")
	}
	wholeOrNotAtAll(t, s, "a/b-c")
	holds(t, s, "a/b-c", objects["a/b-c"])
	lists(t, s, "a", belowA)
	errtest.Must(t, put(t, s, "a/b/large", objects["top"]))
	holds(t, s, "a/b/large", objects["top"])
	for name := range objects {
		errtest.Must(t, s.Remove(t.Context(), name))
		errtest.Must(t, s.Remove(t.Context(), name))
	}
	lists(t, s, "", "")
}

func wholeOrNotAtAll(t *testing.T, s storage.Store, old string) {
	const size = 1 << 20
	for _, name := range []string{old, "a/new"} {
		reports(t, s.Put(t.Context(), name, bytes.NewReader(random(size-1)), size), "shorter than")
		reports(t, s.Put(t.Context(), name, bytes.NewReader(random(size+1)), size), "longer than")
		reports(t, s.Put(t.Context(), name, bytes.NewReader(random(1)), 0), "longer than")
		reports(t, s.Put(t.Context(), name, io.MultiReader(bytes.NewReader(random(size/2)), iotest.ErrReader(errors.New("torn"))), size), "torn")
		ctx, cancel := context.WithCancel(t.Context())
		reports(t, s.Put(ctx, name, midway(size, cancel), size), "canceled")
	}
}

// midway returns a reader that calls happen halfway through.
func midway(size int, happen func()) io.Reader {
	return io.MultiReader(bytes.NewReader(random(size/2)), call(happen), bytes.NewReader(random(size/2)))
}

type call func()

func (c call) Read([]byte) (int, error) { c(); return 0, io.EOF }
