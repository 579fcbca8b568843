package recorder

import (
	"context"
	"maps"
	"slices"

	goredis "github.com/redis/go-redis/v9"
)

// newClusterClient returns a client that finds the master in the slot map. Commands bypass the
// cluster client, which would retry them.
func (r *Recorder) newClusterClient() *masterClient {
	first := slices.Min(slices.Collect(maps.Keys(r.o.Servers)))
	t := &masterClient{first: r.client(r.o.Servers[first], 0, nil), node: first}
	t.Client = t.first
	t.cluster = goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: slices.Clone(r.o.Cluster), // go-redis appends to Addrs
		NewClient: func(o *goredis.Options) *goredis.Client { return r.client(o.Addr, 0, nil) }})
	return t
}

// route points t at the master in the slot map, if a map is available.
func (r *Recorder) route(ctx context.Context, t *masterClient) {
	if t.cluster == nil {
		return
	}
	if master, err := t.cluster.MasterForKey(ctx, r.probeKey()); err == nil {
		t.Client, t.node = master, r.names[master.Options().Addr]
	}
}

// failed reloads the slot map, as cluster clients do after an error.
func (t *masterClient) failed(ctx context.Context) {
	if t.cluster != nil {
		t.cluster.ReloadState(ctx)
	}
}

func (t *masterClient) close() {
	if t.cluster == nil {
		_ = t.Close()
		return
	}
	_, _ = t.cluster.Close(), t.first.Close()
}
