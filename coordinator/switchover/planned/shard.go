package planned

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// checkShard is Check for a shard of a cluster.
func checkShard(ctx context.Context, o Options, w fleet.State) (Finding, error) {
	t, found := drill.ShardOf(w, assess.Group(w, o.Group), o.Fleet, o.Shard, o.kind())
	if !found {
		return Finding{}, fmt.Errorf("%w: shard %d of %q has no master with slots; see: redfleet status %[3]s", ErrRefused, o.Shard, o.Group)
	}
	password, via, err := loadCredentials(ctx, o, w)
	if err != nil {
		return Finding{}, err
	}
	facts := drill.Facts{Verdict: fleetstatus.New(w, assess.Fleet(w), o.Group)}
	for _, r := range drill.BlockingOperations(o.kind(), o.Group, operation.Open(w)) {
		facts.OpenRequests = append(facts.OpenRequests, kinds.All().InWords(r))
	}
	return Finding{Target: t, Judgement: drill.CheckShard(t, facts, queryCluster(ctx, via, t, password), o.Force), password: password, via: via}, nil
}

// queryCluster queries all cluster instances concurrently and returns the responses.
func queryCluster(ctx context.Context, via redis.Network, t drill.Target, password secret.Password) []nodesconf.View {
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
