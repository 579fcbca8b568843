package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
)

// ClusterScaleRequest is the request of [Client.ClusterScale]. Fields that are nil keep their value.
type ClusterScaleRequest struct {
	ClusterChange
	SlotOptions
	Shards    *int      `flag:"shards" help:"scale to a total of <N> shards"`
	Replicas  *int      `flag:"replicas" help:"run <M> replicas per master"`
	Instances *int      `flag:"instances" help:"allow <K> instances per node; 0 means as many as its cores and memory allow"`
	Nodes     *[]string `flag:"nodes,csv" help:"comma-separated list of all <NODES> to run on"`
}

// ClusterScale changes the shards, replicas or nodes of a cluster.
func (c *Client) ClusterScale(ctx context.Context, r ClusterScaleRequest, ui UI) (*ScalingResult, error) {
	return c.Begin("cluster scale", ui).changeCluster(ctx, r.ClusterChange, r.SlotOptions, r.plan)
}

func (r ClusterScaleRequest) plan(now fleet.World, g fleet.GroupSpec) (ScalingResult, error) {
	want := g
	want.Shards, want.Instances = *cmp.Or(r.Shards, &g.Shards), *cmp.Or(r.Instances, &g.Instances)
	if want.Replicas = cmp.Or(r.Replicas, g.Replicas); r.Nodes != nil {
		want.Nodes = strings.Fields(strings.Join(*r.Nodes, " "))
	}
	doc := planScale(now, want)
	scaling := slices.ContainsFunc(operation.Open(now), func(op fleet.Request) bool { return op.Kind == fleet.RequestScale && op.Groups[0] == g.Name })
	if len(doc.Refused) == 0 && !doc.Changes() && !scaling && g.SameSize(want) && now.Groups[g.Name].Cluster.Into(g).SameSize(want) {
		doc.needless = fmt.Sprintf("cluster %s already has %s with %s each", g.Name, health.Count(g.Shards, "shard"), health.Count(g.Copies()-1, "replica"))
	}
	return doc, nil
}

// ClusterRemoveRequest is the request of [Client.ClusterRemove].
type ClusterRemoveRequest struct {
	ClusterChange
	Shard string `arg:"shard"`
}

// ClusterRemove removes a shard that owns no slots.
func (c *Client) ClusterRemove(ctx context.Context, r ClusterRemoveRequest, ui UI) (*ScalingResult, error) {
	return c.Begin("cluster remove", ui).changeCluster(ctx, r.ClusterChange, SlotOptions{}, r.plan)
}

func (r ClusterRemoveRequest) plan(now fleet.World, g fleet.GroupSpec) (ScalingResult, error) {
	number, err := strconv.Atoi(r.Shard)
	if err != nil {
		return ScalingResult{}, Usagef("%q is not a shard number; redfleet status lists the shards", r.Shard)
	}
	if l := now.Groups[g.Name].Cluster; l != nil {
		if shard, _ := l.Shard(number); !shard.Leaves {
			g.Shards = l.Into(g).Shards - 1
		}
	}
	return planScale(now, g, number), nil
}

// planScale returns the plan and updated spec for resizing a cluster to want.
func planScale(now fleet.World, want fleet.GroupSpec, leave ...int) ScalingResult {
	rec := withSize(*now.Spec, want)
	doc := ScalingResult{Plan: scaling.Scale(now, want, leave...), spec: &rec, request: clusterRequest(fleet.RequestScale, want.Name)}
	doc.request.Cluster.Shards = leave
	if wrong := operation.NewlyWrong(now.Spec.Spec.WithDefaults(), rec.Spec.WithDefaults()); wrong != "" && len(doc.Refused) == 0 {
		doc.Shards, doc.Refused = []scaling.ShardPlan{}, []string{"the spec would be invalid: " + wrong}
	}
	return doc
}

func withSize(rec fleet.SpecRecord, want fleet.GroupSpec) fleet.SpecRecord {
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for i, g := range rec.Spec.Groups {
		if g.Name == want.Name {
			rec.Spec.Groups[i] = g.WithSizeOf(want)
		}
	}
	return rec
}

// ClusterMoveRequest is the request of [Client.ClusterMove].
type ClusterMoveRequest struct {
	ClusterChange
	SlotOptions
	Slots string `flag:"slots" help:"<SLOTS> to move, such as 0-99,4000"`
	To    int    `flag:"to" help:"number of the target <SHARD>"`
}

// ClusterMove moves slots to another shard.
func (c *Client) ClusterMove(ctx context.Context, r ClusterMoveRequest, ui UI) (*ScalingResult, error) {
	return c.Begin("cluster move", ui).changeCluster(ctx, r.ClusterChange, r.SlotOptions, r.plan)
}

func (r ClusterMoveRequest) plan(now fleet.World, g fleet.GroupSpec) (ScalingResult, error) {
	slots, err := fleet.ParseSlots(r.Slots)
	switch {
	case err != nil:
		return ScalingResult{}, Usagef("--slots: %v", err)
	case len(slots) == 0 || r.To == 0:
		return ScalingResult{}, Usagef("specify the slots and the target shard, such as --slots 100-199 --to 3")
	}
	return planReshard(now, g, fmt.Sprintf("shard %d already owns %s", r.To, slots.Brief()),
		func(o scaling.Owners) []fleet.SlotMove { return o.To(r.To, slots) }), nil
}

// planReshard plans the moves that choose returns. needless is the message if there are none.
func planReshard(now fleet.World, g fleet.GroupSpec, needless string, choose func(scaling.Owners) []fleet.SlotMove) ScalingResult {
	doc := ScalingResult{Plan: scaling.Reshard(now, g.Name, choose), request: clusterRequest(fleet.RequestReshard, g.Name)}
	if err := MovingSlots(now, g.Name); err != nil {
		doc.Shards, doc.Refused = []scaling.ShardPlan{}, []string{err.Error()}
	}
	if doc.request.Cluster.Moves = doc.Moves; len(doc.Moves) == 0 {
		doc.needless = needless
	}
	return doc
}

// ClusterRebalanceRequest is the request of [Client.ClusterRebalance].
type ClusterRebalanceRequest struct {
	ClusterChange
	SlotOptions
	By     string        `flag:"by" default:"slots" help:"<WHAT> to balance: slots, memory or load"`
	Sample time.Duration `flag:"sample" default:"5s" help:"how long to measure the load"`
}

// ClusterRebalance moves slots until the shards are even.
func (c *Client) ClusterRebalance(ctx context.Context, r ClusterRebalanceRequest, ui UI) (*ScalingResult, error) {
	s := c.Begin("cluster rebalance", ui)
	return s.changeCluster(ctx, r.ClusterChange, r.SlotOptions, func(now fleet.World, g fleet.GroupSpec) (ScalingResult, error) {
		switch {
		case !slices.Contains([]string{"slots", "memory", "load"}, r.By):
			return ScalingResult{}, Usagef("--by is %q; use slots, memory or load", r.By)
		case r.Sample <= 0:
			return ScalingResult{}, Usagef("--sample is %s; use a duration above 0, such as 5s", r.Sample)
		}
		doc := planReshard(now, g, "the shards have the same number of slots",
			func(o scaling.Owners) []fleet.SlotMove { return scaling.Even(now.Groups[g.Name].Cluster, o) })
		if r.By == "slots" || len(doc.Refused) > 0 {
			return doc, nil
		}
		s.progressf("measuring the %s of each slot", r.By)
		weights, err := s.measureSlots(ctx, now, g.Name, r.By == "load", r.Sample)
		if err != nil {
			return doc, fmt.Errorf("cannot measure the %s; nothing was changed: %w", r.By, err)
		}
		all := weights.Of(fleet.AllSlots())
		if all == 0 {
			return doc, fmt.Errorf("no slot has any %s; nothing was changed; measure while the cluster is in use, or use --by slots", r.By)
		}
		doc = planReshard(now, g, "moving slots would not make the shards' "+r.By+" more even",
			func(o scaling.Owners) []fleet.SlotMove { return o.Balance(weights) })
		for _, p := range doc.Shards {
			doc.Shares = append(doc.Shares, ShardShare{Shard: p.Shard, Of: r.By, Now: weights.Of(p.Slots) / all, Then: weights.Of(p.Then) / all})
		}
		return doc, nil
	})
}

// measureSlots measures all masters concurrently with the same method: the engines' counters if every
// master has them, otherwise sampling.
func (s *Session) measureSlots(ctx context.Context, now fleet.World, group string, load bool, sample time.Duration) (scaling.Weights, error) {
	key, err := s.target.FleetKey(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := s.servers(ctx, now, key, group)
	if err != nil {
		return nil, err
	}
	var gauges []redis.Gauge
	for _, shard := range assess.Cluster(now, group).Shards {
		if slots := cluster.Says(shard.Master).Slots; len(slots) > 0 {
			gauges = append(gauges, redis.Gauge{Network: servers.Network, Addr: shard.Master.Addr, Password: servers.Password, Slots: slots, For: sample})
		}
	}
	counted, sampled := redis.Gauge.CountedMemory, redis.Gauge.SampledMemory
	if load {
		counted, sampled = redis.Gauge.CountedLoad, redis.Gauge.SampledLoad
	}
	weights, err := measureAll(ctx, gauges, counted)
	if errors.Is(err, redis.ErrNotCounted) {
		return measureAll(ctx, gauges, sampled)
	}
	return weights, err
}

func measureAll(ctx context.Context, gauges []redis.Gauge, measure func(redis.Gauge, context.Context) (map[int]float64, error)) (scaling.Weights, error) {
	parts, errs := make([]map[int]float64, len(gauges)), make([]error, len(gauges))
	var all sync.WaitGroup
	for i, g := range gauges {
		all.Go(func() { parts[i], errs[i] = measure(g, ctx) })
	}
	all.Wait()
	weights := scaling.Weights{}
	for _, part := range parts {
		maps.Copy(weights, part)
	}
	return weights, cmp.Or(errs...)
}
