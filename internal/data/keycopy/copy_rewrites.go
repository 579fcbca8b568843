package keycopy

import (
	"context"
	"strconv"
	"sync"
	"time"
)

const (
	rewriteSetting = "auto-aof-rewrite-min-size"
	// defaultRewriteSize is the default of every engine.
	defaultRewriteSize = 64 << 20
	// A raised size is one byte above a multiple of rewriteStep, so that agents do not report it as drift, and the
	// next copy recognizes one that was left behind.
	rewriteStep = 1 << 20
)

// DeferRewrites lets the AOFs grow by the given size of the data before they are rewritten, until resume is called. A
// server would otherwise rewrite its AOF each time that doubles, which costs about as much as the writes do.
//
// Every write still goes to the AOF, and rewrites are never turned off. If resume is not called, an AOF can therefore
// stay larger than the data, but cannot grow without limit. Errors are ignored for the same reason.
func (s *Side) DeferRewrites(ctx context.Context, bytes int64) (resume func()) {
	var held int64 // a flush does not shrink an AOF
	for _, sh := range s.shards {
		held = max(held, sh.began.number("aof_current_size"))
	}
	if size := held + bytes/int64(len(s.shards)); size > defaultRewriteSize {
		s.setRewriteSize(ctx, size-size%rewriteStep+1)
	}
	return sync.OnceFunc(func() { s.setRewriteSize(context.WithoutCancel(ctx), defaultRewriteSize) })
}

// setRewriteSize leaves a value that an operator has set. It opens connections of its own, since the side may be closed.
func (s *Side) setRewriteSize(ctx context.Context, size int64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var running sync.WaitGroup
	for _, sh := range s.shards {
		for _, known := range append([]*link{sh.link}, sh.replicas...) {
			running.Go(func() {
				l := newLink(known.server)
				defer l.close()
				reply, _ := l.do(ctx, "CONFIG", "GET", rewriteSetting)
				now, _ := strconv.ParseInt(replyText(fields(reply)[rewriteSetting]), 10, 64)
				if now != size && now >= defaultRewriteSize && (now == defaultRewriteSize || now%rewriteStep == 1) {
					_, _ = l.do(ctx, "CONFIG", "SET", rewriteSetting, size)
				}
			})
		}
	}
	running.Wait()
}
