package record

import (
	"context"
	"maps"
	"slices"

	goredis "github.com/redis/go-redis/v9"
)

// throughCluster finds the master by the cluster's map of slots. Calls go to that one server, and not by the
// cluster's client, which would try them again.
func (r *Recorder) throughCluster() *through {
	first := slices.Min(slices.Collect(maps.Keys(r.o.Servers)))
	t := &through{first: r.client(r.o.Servers[first], 0, nil), node: first}
	t.Client = t.first
	t.cluster = goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: slices.Clone(r.o.Cluster), // it appends to them
		NewClient: func(o *goredis.Options) *goredis.Client { return r.client(o.Addr, 0, nil) }})
	return t
}

// route goes to the master that the map names; without a map it stays where it was.
func (r *Recorder) route(ctx context.Context, t *through) {
	if t.cluster == nil {
		return
	}
	if master, err := t.cluster.MasterForKey(ctx, r.probeKey()); err == nil {
		t.Client, t.node = master, r.names[master.Options().Addr]
	}
}

// failed has the map read again, as a cluster's clients do after an error.
func (t *through) failed(ctx context.Context) {
	if t.cluster != nil {
		t.cluster.ReloadState(ctx)
	}
}

func (t *through) close() {
	if t.cluster == nil {
		_ = t.Close()
		return
	}
	_, _ = t.cluster.Close(), t.first.Close()
}
