package systemd

import (
	"context"
	"sync"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// queue is an unbounded buffer of exits, so that producers never block.
type queue struct {
	mu      sync.Mutex
	waiting []fleet.InstanceID
	filled  chan struct{}
}

func newQueue() *queue { return &queue{filled: make(chan struct{}, 1)} }

func (q *queue) add(id fleet.InstanceID) {
	q.mu.Lock()
	q.waiting = append(q.waiting, id)
	q.mu.Unlock()
	wakeup.Send(q.filled)
}

func (q *queue) take() []fleet.InstanceID {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.waiting
	q.waiting = nil
	return all
}

// drain forwards queued exits to the channel until ctx is done.
func (q *queue) drain(ctx context.Context, to chan<- fleet.InstanceID) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.filled:
		}
		for _, id := range q.take() {
			select {
			case to <- id:
			case <-ctx.Done():
				return
			}
		}
	}
}
