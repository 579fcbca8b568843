package keycopy

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// maxWindow is a quarter of the default soft limit of a replica's output buffer.
	maxWindow = 16 << 20
	// windowsPerBuffer keeps two windows within the margin that sizeCheck adds to the largest value.
	windowsPerBuffer = 10
	// replicaWait is how long a replica may take to catch up. One that takes longer is not waited for again.
	replicaWait = 10 * time.Second
)

// throttle slows a copy so that the master does not disconnect lagging replicas and force a full sync.
type throttle struct {
	// window is the number of bytes between two WAITs, and the most that is sent at once, unless in a single request.
	window  int64
	sending *semaphore.Weighted

	bytes, replicas atomic.Int64
}

// initThrottle fits the window to the master's limit for a replica's output buffer.
func (sh *shard) initThrottle(ctx context.Context) {
	p := &sh.pace
	p.window = maxWindow
	if len(sh.replicas) > 0 {
		if limit := sh.replicaBufferLimit(ctx); limit >= windowsPerBuffer {
			p.window = min(maxWindow, limit/windowsPerBuffer)
		}
	}
	p.sending = semaphore.NewWeighted(p.window)
	p.replicas.Store(int64(len(sh.replicas)))
}

// exchangeThrottled sends writes, and waits for the replicas after each window. The reply to WAIT is not returned.
func (sh *shard) exchangeThrottled(ctx context.Context, db int, r request) ([]reply, error) {
	p, size := &sh.pace, int64(len(r.bytes))
	if p.replicas.Load() > 0 {
		if err := p.sending.Acquire(ctx, min(size, p.window)); err != nil {
			return nil, context.Cause(ctx)
		}
		defer p.sending.Release(min(size, p.window))
	}
	total, replicas := p.bytes.Add(size), p.replicas.Load()
	if replicas == 0 || total/p.window == (total-size)/p.window {
		return sh.exchange(ctx, db, r)
	}
	writes := r.commands
	r.add("WAIT", strconv.FormatInt(replicas, 10), strconv.FormatInt(replicaWait.Milliseconds(), 10))
	replies, err := sh.exchange(ctx, db, r)
	if err != nil {
		return nil, err
	}
	if reached := replies[writes]; reached.err() == nil && reached.number < replicas {
		p.replicas.Store(reached.number)
	}
	return replies[:writes], nil
}
