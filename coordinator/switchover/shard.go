package switchover

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// checkShard is Check for a shard of a cluster.
func (r Runner) checkShard(ctx context.Context, op fleet.Operation, state fleet.State) (Finding, error) {
	group := op.Groups[0]
	t, found := switchover.ShardOf(state, assess.Group(state, group), r.Fleet, r.Fault.Shard)
	if !found {
		return Finding{}, fmt.Errorf("%w: shard %d of %q has no master with slots; see: redfleet status %[3]s", ErrRefused, r.Fault.Shard, group)
	}
	t.Crash = r.Fault.Crash
	password, via, err := r.loadCredentials(ctx, state, group)
	if err != nil {
		return Finding{}, err
	}
	judgement := switchover.CheckShard(t, readiness(state, t), queryCluster(ctx, via, t, password), op.Force)
	return Finding{Target: t, Decision: judgement, password: password, via: via}, nil
}

// queryCluster queries all cluster instances concurrently and returns the responses.
func queryCluster(ctx context.Context, via redis.Network, t switchover.Target, password secret.Password) []nodesconf.View {
	out := make([]nodesconf.View, len(t.Shard.Cluster))
	var all sync.WaitGroup
	for i, addr := range t.Shard.Cluster {
		all.Go(func() {
			c := via.Server(addr, password.Reveal())
			defer func() { _ = c.Close() }()
			out[i], _, _ = c.Cluster(ctx) // failed queries are dropped below
		})
	}
	all.Wait()
	return slices.DeleteFunc(out, func(v nodesconf.View) bool { return v.Myself == "" })
}
