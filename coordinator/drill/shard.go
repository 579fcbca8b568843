package drill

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

// lookAtShard is Look for a shard of a cluster.
func lookAtShard(ctx context.Context, o Options, w fleet.World) (Finding, error) {
	t, found := drill.ShardOf(w, assess.Group(w, o.Group), o.Fleet, o.Shard, o.Kind)
	if !found {
		return Finding{}, fmt.Errorf("%w: shard %d of %q has no master with slots; see: redfleet status %[3]s", ErrRefused, o.Shard, o.Group)
	}
	password, via, err := enter(ctx, o, w)
	if err != nil {
		return Finding{}, err
	}
	facts := drill.Facts{Verdict: fleetstatus.New(w, assess.Fleet(w), o.Group)}
	for _, r := range drill.InTheWay(o.Kind, o.Group, operation.Open(w)) {
		facts.OpenRequests = append(facts.OpenRequests, kinds.All().InWords(r))
	}
	return Finding{Target: t, Judgement: drill.JudgeShard(t, facts, views(ctx, via, t, password), o.Force), password: password, via: via}, nil
}

// views queries all cluster instances concurrently and returns the responses.
func views(ctx context.Context, via redis.Network, t drill.Target, password secret.Password) []nodesconf.View {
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

// master returns the master named by most sentinels or cluster instances.
func (c *course) master(ctx context.Context) (fleet.Addr, bool) {
	if c.o.Shard != 0 {
		return drill.ShardMaster(c.f.Target, views(ctx, c.f.via, c.f.Target, c.password))
	}
	return drill.NewMaster(c.f.Target, sentinels(ctx, c.f.via, c.f.Target, c.password, false))
}

// voters returns the noun for the voters in messages.
func (c *course) voters() string {
	if c.o.Shard != 0 {
		return "instances"
	}
	return "sentinels"
}

// reported returns the master according to the agents, or nil.
func (c *course) reported(a fleet.Assessment) *fleet.MasterStatus {
	for _, s := range a.Shards {
		if s.Shard == c.o.Shard {
			return s.Master
		}
	}
	return a.Master
}
