package synchronous

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

const (
	// readTimeout is short, because a request that Consul has forwarded to a dead leader is never answered.
	readTimeout, writeTimeout = 1500 * time.Millisecond, 3 * time.Second
	retryInterval             = 200 * time.Millisecond
)

// store sends one request to Consul at a time, in the background.
type store struct {
	member  *Member
	work    *sync.WaitGroup
	replies chan storeReply
	last    insync.Consul
	busy    bool
	retryAt time.Time
}

type storeReply struct {
	insync.Consul
	err error
}

// request reads the record, and replaces it if proposed has a higher version. It does nothing while a request is open.
func (s *store) request(ctx context.Context, initial, proposed insync.Record) {
	now := time.Now()
	if s.busy || now.Before(s.retryAt) {
		return
	}
	s.busy = true
	s.work.Go(func() {
		r, err := s.member.exchange(ctx, initial, proposed)
		if errors.Is(err, consul.ErrConflict) { // another agent was first
			r, err = s.member.exchange(ctx, initial, initial)
		}
		if err != nil { // idle connections may lead to the same lost node, and each would take another timeout
			s.member.Consul.Close()
		}
		s.replies <- storeReply{insync.Consul{Record: r, AskedAt: now}, err}
	})
}

func (s *store) receive(reply storeReply) {
	s.busy = false
	if reply.err != nil {
		s.last.Failing, s.retryAt = true, time.Now().Add(retryInterval)
		return
	}
	s.last = reply.Consul
}

// exchange returns the record that Consul has after the proposal. One that is missing or too old was lost in a restore.
func (m *Member) exchange(ctx context.Context, initial, proposed insync.Record) (insync.Record, error) {
	reading, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	entry, found, err := m.Consul.Get(reading, m.Key)
	current := initial
	if found {
		current, err = records.Decode[insync.Record](m.Key, entry.Value)
	}
	switch {
	case err != nil:
		return initial, err
	case current.GroupID == initial.GroupID && current.Generation > initial.Generation:
		return initial, fmt.Errorf("%s is newer than this node's goal", m.Key)
	case !current.Related(initial):
		current = initial
	}
	if proposed.Version <= current.Version {
		return current, nil
	}
	value, err := records.Encode(proposed)
	if err != nil {
		return initial, err
	}
	return proposed, m.Effects.Do(ctx, LabelPropose, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		_, err := m.Consul.Txn(ctx, consul.CAS(m.Key, value, entry.Index))
		return err
	})
}
