package drill

import "context"

// Shared has the failovers of one coordinator hold the fleet's lock side by side, one of each group. They hold it by the
// same session, so Consul grants it to each; the last one to end gives it up.
type Shared struct {
	// turn is held while holders is used, and while the lock is given up.
	turn    chan struct{}
	holders map[string]*holder
}

// NewShared is for one term of a coordinator.
func NewShared() *Shared { return &Shared{turn: make(chan struct{}, 1), holders: map[string]*holder{}} }

// holder is the store as one failover sees it.
type holder struct {
	store
	shared *Shared
	group  string
}

// of gives the store for one failover; without a Shared that is the store itself.
func (s *Shared) of(to store, group string) store {
	if s == nil {
		return to
	}
	return &holder{store: to, shared: s, group: group}
}

func (h *holder) Acquire(ctx context.Context, key string, val []byte, session string) (bool, error) {
	h.shared.turn <- struct{}{}
	_, taken := h.shared.holders[h.group]
	if !taken {
		h.shared.holders[h.group] = h
	}
	<-h.shared.turn
	if taken {
		return false, nil
	}
	return h.store.Acquire(ctx, key, val, session)
}

// Release can be called again, and by one that did not get the lock.
func (h *holder) Release(ctx context.Context, key string, val []byte, session string) (bool, error) {
	h.shared.turn <- struct{}{}
	defer func() { <-h.shared.turn }()
	if h.shared.holders[h.group] == h {
		delete(h.shared.holders, h.group)
	}
	if len(h.shared.holders) > 0 {
		return true, nil
	}
	return h.store.Release(ctx, key, val, session)
}
