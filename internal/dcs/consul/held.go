package consul

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Held is a lease while it is held. It is safe for concurrent use.
type Held struct {
	store   leaseStore
	key     string
	session string
	ttl     time.Duration

	mu sync.Mutex
	// renewed is when the last successful request for the session began.
	renewed  time.Time
	deadline time.Time
	ended    bool
}

func newHeld(l *Lease, session string, began time.Time) *Held {
	h := &Held{store: l.store, key: l.key, session: session, ttl: l.ttl}
	h.extend(began)
	return h
}

// extend sets the deadline from the start of the last successful request. It reserves a tenth of
// the TTL for the delay between a check and its effect.
func (h *Held) extend(began time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.renewed, h.deadline = began, began.Add(h.ttl-h.ttl/10)
}

// age returns the time since the last renewal or creation.
func (h *Held) age() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.renewed)
}

func (h *Held) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
}

// Session returns the ID of the holding session.
func (h *Held) Session() string { return h.session }

// Deadline returns the time until which the lease is safe without a renewal. It has a monotonic
// clock reading (hazard M6).
func (h *Held) Deadline() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.deadline
}

// Guard returns the condition for transactions under the lease, or ErrLeaseLost after the deadline
// or a release.
func (h *Held) Guard() (Op, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended {
		return Op{}, fmt.Errorf("%w: it was released", ErrLeaseLost)
	}
	if late := time.Since(h.deadline); late >= 0 {
		return Op{}, fmt.Errorf("%w: the renewal deadline passed %v ago", ErrLeaseLost, late.Round(time.Millisecond))
	}
	return CheckSession(h.key, h.session), nil
}

// Txn is like Client.Txn, but commits only while the lease is held. It takes up to 127 ops and
// returns an entry for each. A *ConflictError counts the guard as the first step.
func (h *Held) Txn(ctx context.Context, ops ...Op) ([]Entry, error) {
	guard, err := h.Guard()
	if err != nil {
		return nil, err
	}
	entries, err := h.store.Txn(ctx, append([]Op{guard}, ops...)...)
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	return entries[1:], nil
}
