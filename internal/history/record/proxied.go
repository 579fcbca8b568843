package record

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/history"
)

// startProxied begins a writer through each proxy. Where others wait for replicas, one more through the first does.
func (r *Recorder) startProxied(ctx context.Context) {
	if len(r.o.Proxies) == 0 {
		return
	}
	r.group.Proxied, r.passed = &history.Group{Name: r.o.Group}, map[string]time.Duration{}
	begin := func(w history.Writer, node string) {
		r.group.Proxied.Writers = append(r.group.Proxied.Writers, w)
		r.all.Go(func() { r.writeProxied(ctx, w, node) })
	}
	for i, node := range slices.Sorted(maps.Keys(r.o.Proxies)) {
		if begin(history.Writer{Name: "proxy-" + node}, node); i == 0 && r.o.WaitWriters > 0 {
			begin(history.Writer{Name: "proxy-wait-" + node, Wait: len(r.o.Servers) - 1}, node)
		}
	}
}

// writeProxied is a client that knows one address, and waits for as long as the proxy has it wait.
func (r *Recorder) writeProxied(ctx context.Context, w history.Writer, node string) {
	plain := r.client(r.o.Proxies[node], 0, nil)
	defer func() { _ = plain.Close() }()
	client, seq := &through{Client: plain.WithTimeout(r.o.ProxyLimit), node: node}, 0
	every(ctx, r.o.ProxyPause, func() {
		entry := r.writeOne(context.WithoutCancel(ctx), client, w, seq)
		seq++
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.group.Proxied.Writes = append(r.group.Proxied.Writes, entry); entry.Acknowledged() {
			r.passed[w.Name] = entry.Start
		}
	})
}

// Stuck names a writer through a proxy that has got no write acknowledged which it began after a time; empty for none.
func (r *Recorder) Stuck(since time.Duration) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.proxiedWriters() {
		if r.passed[w.Name] <= since {
			return w.Name
		}
	}
	return ""
}

func (r *Recorder) proxiedWriters() []history.Writer {
	if r.group.Proxied == nil {
		return nil
	}
	return r.group.Proxied.Writers
}
