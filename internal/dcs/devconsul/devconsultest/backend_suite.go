package devconsultest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// RunBackend tests a Backend, and a durable server on it. newBackend returns an empty one for each case. No case waits
// for a timer, and all have ended when RunBackend returns. Each runs through within, such as synctest.Test.
func RunBackend(t *testing.T, newBackend func(*testing.T) devconsul.Backend, within func(*testing.T, func(*testing.T))) {
	t.Helper()
	t.Run("versions", func(t *testing.T) { testVersions(t, newBackend(t)) })
	for name, run := range map[string]func(*store){
		"a restart keeps everything":           testRestart,
		"heartbeats are not saved":             testHeartbeats,
		"a lost answer is recovered":           testLostAnswer,
		"a failed save leaves no trace":        testFailedSave,
		"a save in doubt is overwritten":       testSaveInDoubt,
		"a delayed save is overwritten":        testDelayedSave,
		"an earlier server is fenced":          testFenced,
		"history is dropped to fit":            testHistoryIsDropped,
		"a write that does not fit is refused": testFull,
		"repetitive values are limited too":    testFullBeforeCompression,
	} {
		t.Run(name, func(t *testing.T) {
			within(t, func(t *testing.T) {
				s := &store{T: t, backend: &FaultyBackend{Backend: newBackend(t)}, keys: fleet.KeysOf("shop")}
				s.open()
				run(s)
			})
		})
	}
}

// store is one case's backend, with the server that was opened last.
type store struct {
	*testing.T
	backend *FaultyBackend
	keys    fleet.Keys
	server  *devconsul.Server
	client  *consul.Client
}

func (s *store) open() {
	s.Helper()
	s.server, s.client = Open(s.T, s.backend, devconsul.Options{NoChecks: true})
}

func (s *store) restart() {
	s.Helper()
	s.server.Close()
	s.open()
}

func (s *store) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *store) write(ops ...consul.Op) []consul.Entry {
	s.Helper()
	entries, err := s.client.Txn(s.Context(), ops...)
	s.must(err)
	return entries
}

func (s *store) refuses(want error, op consul.Op) {
	s.Helper()
	if _, err := s.client.Txn(s.Context(), op); !errors.Is(err, want) {
		s.Fatalf("got %v, want %v", err, want)
	}
}

func (s *store) get(key string) consul.Entry {
	s.Helper()
	e, _, err := s.client.Get(s.Context(), key)
	s.must(err)
	return e
}

func (s *store) expect(key, want string) {
	s.Helper()
	if got := string(s.get(key).Value); got != want {
		s.Fatalf("%s is %q, want %q", key, got, want)
	}
}

func (s *store) session(lockDelay time.Duration) string {
	s.Helper()
	id, err := s.client.CreateSession(s.Context(), "test", time.Hour, lockDelay)
	s.must(err)
	return id
}

func (s *store) blobSize() int {
	s.Helper()
	data, _, err := s.backend.Load(s.Context())
	s.must(err)
	return len(data)
}

func set(key, value string) consul.Op { return consul.Set(key, []byte(value)) }

// noise returns a value that cannot be compressed.
func noise(size int) string {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return string(b)
}

func testVersions(t *testing.T, b devconsul.Backend) {
	ctx := t.Context()
	if data, version, err := b.Load(ctx); data != nil || version != "" || err != nil {
		t.Fatalf("an empty backend has %q at version %q: %v", data, version, err)
	}
	first, err := b.Save(ctx, []byte("one"), "")
	errtest.Must(t, err)
	second, err := b.Save(ctx, []byte("two\x00\xff"), first)
	errtest.Must(t, err)
	for _, old := range []string{"", first} {
		if _, err := b.Save(ctx, []byte("three"), old); !errors.Is(err, devconsul.ErrConflict) {
			t.Errorf("saving over version %q: %v", old, err)
		}
	}
	if data, version, err := b.Load(ctx); string(data) != "two\x00\xff" || version != second || err != nil {
		t.Errorf("loaded %q at version %q, want version %q: %v", data, version, second, err)
	}
}

func testRestart(s *store) {
	ctx, holder, ended := s.Context(), s.session(0), s.session(time.Minute)
	s.write(set("a/kept", "1"), set("a/deleted", "2"), consul.Lock("a/lease", []byte("c1"), holder), consul.Lock("delayed", nil, ended))
	s.must(s.client.DestroySession(ctx, ended))
	s.must(s.client.Register(ctx, consul.Service{ID: "redis-1", Name: "redis", Tags: []string{"master"},
		Addr: fleet.Addr{Host: "127.0.0.1", Port: 6379}, Meta: map[string]string{"node": "n1"},
		Check: &consul.Check{HTTP: "http://127.0.0.1:1/", Interval: time.Second, Status: "passing"}}))
	s.write(consul.Delete("a/deleted"))
	read := func() (all []any, index uint64) {
		entries, err := s.client.List(ctx, "a/")
		s.must(err)
		session, _, err := s.client.ReadSession(ctx, holder)
		s.must(err)
		registered, err := s.client.AgentServices(ctx)
		s.must(err)
		healthy, err := s.client.Services(ctx, "redis")
		s.must(err)
		return []any{entries, session, registered, healthy}, s.indexOf("a/")
	}
	before, index := read()
	s.restart()
	if after, next := read(); !reflect.DeepEqual(before, after) || next < index {
		s.Errorf("at index %d: %+v\nafter a restart, at index %d: %+v", index, before, next, after)
	}
	s.refuses(consul.ErrConflict, consul.Lock("delayed", nil, holder))
	s.write(consul.CheckSession("a/lease", holder), consul.CAS("a/kept", []byte("3"), s.get("a/kept").Index))
}

// indexOf returns the index of the last change under prefix.
func (s *store) indexOf(prefix string) (index uint64) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	_ = s.client.WatchIndex(ctx, prefix, func(i uint64) { index = i; cancel() }) // always the context's error
	return index
}

func testHeartbeats(s *store) {
	key, session := s.keys.Report("n1"), s.session(0)
	report := func(second int, more string) string {
		return fmt.Sprintf(`{"at":"2026-01-01T00:00:%02dZ"%s}`, second, more)
	}
	s.write(consul.Lock(key, []byte(report(0, "")), session), set("other", report(0, "")))
	saves := s.backend.Saves()
	for second := 1; second <= 5; second++ {
		s.must(s.client.RenewSession(s.Context(), session))
		s.write(consul.CheckSession(key, session), consul.CAS(key, []byte(report(second, "")), s.get(key).Index))
		s.write(set("other", report(0, "")))
		s.expect(key, report(second, ""))
	}
	if n := s.backend.Saves() - saves; n != 0 {
		s.Errorf("%d saves at rest", n)
	}
	unsaved := s.get(key).Index
	s.restart()
	if index := s.get(key).Index; index <= unsaved {
		s.Errorf("the report's index went from %d to %d", unsaved, index)
	}
	for key, value := range map[string]string{key: report(6, `,"a_newer_field":1`), "other": report(6, "")} {
		s.write(set(key, value))
		s.restart()
		s.expect(key, value)
	}
}

func testLostAnswer(s *store) {
	s.backend.SetFaults(BackendFaults{LoseAnswer: true})
	s.write(set("k", "1"))
	s.write(set("k", "2"))
	s.restart()
	s.expect("k", "2")
}

func testFailedSave(s *store) {
	ctx, session := s.Context(), s.session(0)
	s.write(consul.Lock("k", []byte("1"), session))
	s.backend.SetFaults(BackendFaults{FailSave: true})
	s.refuses(consul.ErrUnavailable, set("k", "2"))
	_, created := s.client.CreateSession(ctx, "test", time.Hour, 0)
	for _, err := range []error{created, s.client.DestroySession(ctx, session), s.client.Register(ctx, consul.Service{ID: "a", Name: "a"})} {
		if !errors.Is(err, consul.ErrUnavailable) {
			s.Errorf("got %v, want %v", err, consul.ErrUnavailable)
		}
	}
	s.backend.SetFaults(BackendFaults{})
	services, err := s.client.AgentServices(ctx)
	s.must(err)
	if e := s.get("k"); string(e.Value) != "1" || e.Session != session || len(services) > 0 {
		s.Errorf("the key is %+v, and the services are %v", e, services)
	}
}

// testSaveInDoubt checks that a write that a reader has seen to be absent does not appear after a restart.
func testSaveInDoubt(s *store) {
	s.write(set("k", "1"))
	s.backend.SetFaults(BackendFaults{LoseAnswer: true, FailLoad: true})
	s.refuses(consul.ErrUnavailable, set("k", "2"))
	if _, _, err := s.client.Get(s.Context(), "k"); !errors.Is(err, consul.ErrUnavailable) {
		s.Errorf("a read while the save is in doubt: %v", err)
	}
	s.backend.SetFaults(BackendFaults{})
	s.expect("k", "1")
	s.restart()
	s.expect("k", "1")
}

func testDelayedSave(s *store) {
	for _, arrivesFirst := range []bool{true, false} {
		s.backend.SetFaults(BackendFaults{FailSave: true})
		s.refuses(consul.ErrUnavailable, set("k", "delayed"))
		deliver := s.backend.Delayed()
		s.backend.SetFaults(BackendFaults{})
		if arrivesFirst {
			s.must(deliver(s.Context()))
		}
		s.write(consul.Delete("k")) // changes nothing in memory
		if err := deliver(s.Context()); !errors.Is(err, devconsul.ErrConflict) {
			s.Errorf("the delayed save: %v", err)
		}
		s.restart()
		s.expect("k", "")
	}
}

func testFenced(s *store) {
	for name, op := range map[string]consul.Op{"a change": set("k", "stale"), "no change": set("k", "old")} {
		s.write(set("k", "old"))
		old := *s
		s.open()
		s.write(set("k", "new"))
		old.refuses(consul.ErrUnavailable, op)
		select {
		case <-old.server.Fenced():
		default:
			s.Errorf("%s: the earlier server is not fenced", name)
		}
		if _, _, err := old.client.Get(s.Context(), "k"); !errors.Is(err, consul.ErrUnavailable) {
			s.Errorf("%s: reading from the earlier server: %v", name, err)
		}
		s.restart()
		s.expect("k", "new")
	}
}

func testHistoryIsDropped(s *store) {
	spec := noise(100_000)
	s.write(set(s.keys.Spec(), spec))
	var written []string
	for i := range 14 {
		key := s.keys.Event(fmt.Sprint(99 - i)) // names must not decide the order
		if i%2 == 0 {
			key = s.keys.Audit() + fmt.Sprint(99-i)
		}
		s.write(set(key, noise(100_000)))
		if written = append(written, key); s.blobSize() >= 1_000_000 {
			s.Fatalf("the blob has %d bytes", s.blobSize())
		}
	}
	kept, err := s.client.Keys(s.Context(), "redfleet/")
	s.must(err)
	want := append(written[len(written)-max(len(kept)-1, 5):], s.keys.Spec())
	if slices.Sort(want); !slices.Equal(kept, want) {
		s.Errorf("kept %q, want %q", kept, want)
	}
	s.restart()
	if !bytes.Equal(s.get(s.keys.Spec()).Value, []byte(spec)) {
		s.Error("the spec has changed")
	}

	// Newer entries of reads do not displace that of a change.
	change := s.keys.Audit() + "change"
	s.write(set(change, "kept"))
	for i := range 14 {
		read, err := json.Marshal(fleet.Audit{Read: true})
		s.must(err)
		s.write(set(s.keys.Audit()+fmt.Sprint("read", i), string(read)+noise(100_000)))
	}
	s.expect(change, "kept")
	s.expect(s.keys.Audit()+"read0", "")
}

func testFull(s *store) {
	for _, key := range []string{"a", "b", "c"} {
		s.write(set(key, noise(300_000)))
	}
	s.write(set(s.keys.Event("1"), "kept"))
	_, err := s.client.Txn(s.Context(), set("d", noise(300_000)))
	if !errors.Is(err, consul.ErrTooLarge) || !strings.Contains(err.Error(), "the store is full") {
		s.Fatalf("got %v, want that the store is full", err)
	}
	s.expect("d", "")
	s.expect(s.keys.Event("1"), "kept")
	s.write(consul.Delete("a"), set("d", noise(300_000)))
}

func testFullBeforeCompression(s *store) {
	value := strings.Repeat("a", 350_000)
	for i := range 8_000_000 / len(value) {
		s.write(set(fmt.Sprint(i), value))
	}
	s.refuses(consul.ErrTooLarge, set("last", value))
	s.write(consul.Delete("0"), set("last", value))
}
