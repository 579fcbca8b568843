package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

var errFull = errors.New("the local spool is full of backup log data waiting for upload")

// outbox queues log parts for upload, so that readers never wait for the store.
type outbox struct {
	wake chan struct{}

	mu    sync.Mutex
	heads []partHeader
	size  int64
}

// weight returns a part's size plus one block, which also bounds an idle group's queue.
func (h *partHeader) weight() int64 {
	size := int64(4 << 10)
	for _, p := range h.Pieces {
		size += p.Size
	}
	return size
}

func (o *outbox) add(h partHeader) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.heads, o.size = append(o.heads, h), o.size+h.weight()
	wakeup.Send(o.wake)
}

func (o *outbox) full(capacity int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size >= cmp.Or(capacity, 1<<30)
}

func (o *outbox) first() (partHeader, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.heads) == 0 {
		return partHeader{}, false
	}
	return o.heads[0], true
}

func (o *outbox) sent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.heads, o.size = o.heads[1:], o.size-o.heads[0].weight()
}

// send uploads parts in order, so the stored log never has a hole. It returns once wake is closed
// and the queue is empty.
func (f *follower) send(ctx context.Context) {
	for range f.outbox.wake {
		for h, ok := f.outbox.first(); ok; h, ok = f.outbox.first() {
			err := f.Effects.Do(ctx, LabelLog, func(ctx context.Context) error { return f.put(ctx, h) })
			// If the spool was emptied externally, the part is lost and must not block later ones.
			lost := errors.Is(err, errLocal) && errors.Is(err, os.ErrNotExist)
			f.updateState(func() {
				f.storeProblem = err
				if err == nil {
					f.state.Until = time.Unix(h.To.Second, 0).UTC()
				} else if lost {
					f.state.NeedsBase = time.Now()
				}
			})
			if err == nil || lost {
				f.outbox.sent()
				f.discard(h.Pieces)
			} else if ctxtime.Sleep(ctx, maxBackoff) != nil {
				return
			}
		}
	}
}

func (f *follower) put(ctx context.Context, h partHeader) error {
	name := f.name(logDir, h.name())
	line, err := f.sign(name, h)
	if err != nil {
		return err
	}
	content, size := []io.Reader{bytes.NewReader(line)}, int64(len(line))
	for _, p := range h.Pieces {
		if p.Size == 0 {
			continue
		}
		file, err := os.Open(f.spool.path(p.Name))
		if err != nil {
			return localError(err)
		}
		defer file.Close()
		content, size = append(content, file), size+p.Size
	}
	return f.store.Put(ctx, name, io.MultiReader(content...), size)
}

func (f *follower) discard(pieces []Piece) {
	for _, p := range pieces {
		if p.Name != "" {
			_ = os.Remove(f.spool.path(p.Name)) // the next run clears leftovers
		}
	}
}
