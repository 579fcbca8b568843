package mirror

import (
	"context"
	"maps"
	"sync"

	"github.com/redfleet/redfleet/internal/consul"
)

// heard is what the watches know.
type heard struct {
	// news are the agents', where they changed since the last look.
	news []consul.Entry
	// index is that of the last change, by folder; back: one of them fell, after a restore, or since
	// Consul has forgotten a deleted key.
	index map[string]uint64
	back  bool
}

// of is the index of the last change on a shelf.
func (h heard) of(s *shelf) (index uint64) {
	for _, folder := range s.folders {
		index = max(index, h.index[folder])
	}
	return index
}

// inbox is where the watches leave it.
type inbox struct {
	wake chan struct{}

	mu sync.Mutex
	heard
}

func (in *inbox) note(edit func()) {
	in.mu.Lock()
	edit()
	in.mu.Unlock()
	select {
	case in.wake <- struct{}{}:
	default:
	}
}

func (in *inbox) empty() heard {
	in.mu.Lock()
	defer in.mu.Unlock()
	h := heard{news: in.news, index: maps.Clone(in.index), back: in.back}
	in.news = nil
	return h
}

// Watches are the requests that wait for changes. Each is to run in a goroutine of its own, and
// ends with its context.
func (m *Mirror) Watches() []func(context.Context) {
	in := &m.inbox
	all := []func(context.Context){func(ctx context.Context) {
		_ = m.client.WatchPrefix(ctx, m.keys.Newsroom(), func(news []consul.Entry) { in.note(func() { in.news = news }) })
	}}
	for _, s := range m.shelves {
		for _, folder := range s.folders {
			all = append(all, func(ctx context.Context) {
				_ = m.client.WatchIndex(ctx, folder, func(index uint64) {
					in.note(func() { in.back, in.index[folder] = in.back || index < in.index[folder], index })
				})
			})
		}
	}
	return all
}

// Changed tells that there may be something to read; never where there is no mirror.
func (m *Mirror) Changed() <-chan struct{} {
	if m == nil {
		return nil
	}
	return m.inbox.wake
}
