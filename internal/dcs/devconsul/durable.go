package devconsul

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"
)

const (
	// requestTimeout bounds a request's wait for its turn and for the backend. Clients wait 5 s.
	requestTimeout = 4 * time.Second
	// consistentAge is how long after a takeover a server may still answer consistent reads.
	consistentAge = time.Second
	// keptTombstones limits the memory of a durable server. Tombstones are never saved.
	keptTombstones = 256
	// openAttempts limits how often Open loses a race with the previous server's writes.
	openAttempts = 10
)

var errClosed = errors.New("the server is shutting down")

// Open returns a Server that keeps its state in b. It loads the state and rewrites it, which fences an earlier
// server, and restarts all session TTLs and checks. ctx applies only to Open. The caller must call Close.
func Open(ctx context.Context, b Backend, o Options) (*Server, error) {
	for attempt := 1; ; attempt++ {
		data, version, err := b.Load(ctx)
		if err != nil {
			return nil, fmt.Errorf("loading the state: %w", err)
		}
		st := newState()
		if len(data) > 0 {
			if st, err = decodeBlob(data); err != nil {
				return nil, fmt.Errorf("the stored state cannot be read: %w", err)
			}
		}
		v := &saver{backend: b, last: stamp{writer: rand.Text()}, version: version, size: st.size(),
			compressors: cmp.Or(o.Compressors, &sync.Pool{})}
		if err := v.save(ctx, st); errors.Is(err, errFenced) && attempt < openAttempts {
			continue
		} else if err != nil {
			return nil, err
		}
		s := New(o)
		s.saver = v
		s.checks.DisableKeepAlives = false // unlike a Consul agent, one process may check hundreds of nodes
		s.replace(st)
		return s, nil
	}
}

// Fenced is closed once s has noticed that another server has written. s then refuses all requests.
func (s *Server) Fenced() <-chan struct{} { return s.fenced }

// mutation is an atomic change. Its functions run with mu held.
type mutation struct {
	// apply edits the state at the next index, and nothing else. If it returns false, it must not have changed
	// anything.
	apply func(st *state) bool
	// then, if set, runs when the change becomes visible.
	then func()
	// age is how long after a takeover the result may still be returned, if there is nothing to save.
	age time.Duration
}

// change performs m. A durable server applies it to a copy, which it saves before it replaces the state.
func (s *Server) change(m mutation) error {
	if s.saver == nil {
		defer s.lockForChange()()
		s.state.index++
		if m.apply(s.state) {
			s.announce(m)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(s.life, requestTimeout)
	defer cancel()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return fmt.Errorf("waiting for an earlier save: %w", context.Cause(ctx))
	}
	s.mu.Lock()
	next := s.state.clone()
	next.index++
	applied := m.apply(next)
	s.mu.Unlock()
	if err := s.persist(ctx, next, m.age); err != nil {
		if errors.Is(err, errFenced) {
			s.end(errFenced)
			close(s.fenced)
		}
		return err
	}
	if len(next.tombstones) > keptTombstones {
		next.tombstones, next.listFloor = map[string]uint64{}, next.index
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if applied && !sameContent(s.state, next) || next.kvIndex == next.index {
		*s.state = *next // in place: blocking queries would treat a new pointer as a restore
		s.announce(m)
	}
	return nil
}

// announce completes a change. The caller holds mu.
func (s *Server) announce(m mutation) {
	if m.then != nil {
		m.then()
	}
	s.wake()
}

// persist saves next if it differs from the state by more than heartbeats, or to overwrite a failed save. Otherwise it
// checks that no other server had taken over age ago. The caller has the turn.
func (s *Server) persist(ctx context.Context, next *state, age time.Duration) error {
	switch {
	case s.saver.inDoubt || !sameContent(s.state, next):
		return s.saver.save(ctx, next)
	case s.saver.confirmedWithin(age):
		return nil
	}
	return s.saver.confirm(ctx)
}

// sameContent reports whether a and its edited copy b differ only in heartbeats.
func sameContent(a, b *state) bool {
	return maps.Equal(a.sessions, b.sessions) && maps.Equal(a.services, b.services) &&
		maps.EqualFunc(a.kv, b.kv, samePairExceptTime)
}

// confirm waits for the change in progress, and checks that no other server had taken over age ago.
func (s *Server) confirm(age time.Duration) error {
	if s.saver == nil {
		return nil
	}
	return s.change(mutation{apply: func(*state) bool { return false }, age: age})
}

// respond calls h, unless a durable server must refuse the request.
func (s *Server) respond(r *http.Request, h func(*http.Request) reply) reply {
	if s.saver == nil {
		return h(r)
	}
	age, q := s.opts.MinTTL, r.URL.Query()
	if q.Has("consistent") {
		age = consistentAge
	}
	if r.Method == http.MethodGet && !q.Has("stale") && !s.saver.confirmedWithin(age) {
		if err := s.confirm(age); err != nil {
			return errorReply(err)
		}
	}
	a := h(r)
	if err := context.Cause(s.life); err != nil {
		return errorReply(err)
	}
	return a
}

// errorReply responds to a failed change, as Consul does if it has no leader or a request is too large.
func errorReply(err error) reply {
	if errors.Is(err, errFull) {
		return textReply(http.StatusRequestEntityTooLarge, "%v", err)
	}
	return textReply(http.StatusInternalServerError, "No cluster leader: %v", err)
}
