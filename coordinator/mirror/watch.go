package mirror

import (
	"context"
	"maps"
	"sync"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// watchResults holds the watches' results.
type watchResults struct {
	// news holds the agents' news keys if they changed since the last Fetch.
	news []consul.Entry
	// index is the last index by prefix. back is set if an index decreased, after a restore or
	// tombstone cleanup.
	index    map[string]uint64
	wentBack bool
}

// indexOf returns the index of a partition's last change.
func (r watchResults) indexOf(p *partition) (index uint64) {
	for _, dir := range p.prefixes {
		index = max(index, r.index[dir])
	}
	return index
}

// inbox passes watch results to Fetch.
type inbox struct {
	wake chan struct{}

	mu sync.Mutex
	watchResults
}

func (in *inbox) update(edit func()) {
	in.mu.Lock()
	edit()
	in.mu.Unlock()
	wakeup.Send(in.wake)
}

func (in *inbox) drain() watchResults {
	in.mu.Lock()
	defer in.mu.Unlock()
	r := watchResults{news: in.news, index: maps.Clone(in.index), wentBack: in.wentBack}
	in.news = nil
	return r
}

// Watches returns the watch loops. Each must run in its own goroutine, and returns when its context
// is done.
func (m *Mirror) Watches() []func(context.Context) {
	in := &m.inbox
	all := []func(context.Context){func(ctx context.Context) {
		_ = m.client.WatchPrefix(ctx, m.keys.NewsPrefix(), func(news []consul.Entry) { in.update(func() { in.news = news }) })
	}}
	for _, p := range m.partitions {
		for _, dir := range p.prefixes {
			all = append(all, func(ctx context.Context) {
				_ = m.client.WatchIndex(ctx, dir, func(index uint64) {
					in.update(func() { in.wentBack, in.index[dir] = in.wentBack || index < in.index[dir], index })
				})
			})
		}
	}
	return all
}

// Changed returns a channel that signals possible changes, or nil if m is nil.
func (m *Mirror) Changed() <-chan struct{} {
	if m == nil {
		return nil
	}
	return m.inbox.wake
}
