package consul

import (
	"context"
	"sync"
)

// rounds cancels and so restarts the requests of all watches together. The zero value is ready for
// concurrent use.
type rounds struct {
	mu      sync.Mutex
	current context.Context //nolint:containedctx // it stands for the requests that are open
	end     context.CancelFunc
}

// context returns a context that the next LookAgain cancels.
func (r *rounds) context() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil {
		r.current, r.end = context.WithCancel(context.Background())
	}
	return r.current
}

// LookAgain makes every watch reread immediately. Call it when Consul has lost its state: a query
// with an old index blocks until the new index catches up, for up to 10 minutes (hazard K4).
func (c *Client) LookAgain() {
	c.rounds.mu.Lock()
	defer c.rounds.mu.Unlock()
	if c.rounds.end != nil {
		c.rounds.end()
		c.rounds.current, c.rounds.end = nil, nil
	}
}

// inRound returns the context for one watch request, and its round.
func (c *Client) inRound(ctx context.Context) (request, round context.Context, done func()) {
	round = c.rounds.context()
	request, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(round, cancel)
	return request, round, func() { stop(); cancel() }
}
