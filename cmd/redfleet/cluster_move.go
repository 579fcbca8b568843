package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
)

func newClusterMove() *cobra.Command {
	var c clusterChange
	var text string
	var to int
	cmd := c.verb(&cobra.Command{
		Use:   "move GROUP --slots A-B --to SHARD",
		Short: "Move a range of slots to another shard",
		Long:  `Reshards a cluster online by migrating slots and their keys from their current owners to one shard.`,
		Example: `  redfleet cluster move shop --slots 100-199 --to 3
  redfleet cluster move shop --slots 42,7000-7099 --to 1 --keys-per-second 5000 --wait`,
		Args: args("GROUP"),
	}, func(e *editor, g fleet.GroupSpec, _ []string) (scalingDocument, error) {
		slots, err := fleet.ParseSlots(text)
		switch {
		case err != nil:
			return scalingDocument{}, usagef("--slots: %v", err)
		case len(slots) == 0 || to == 0:
			return scalingDocument{}, usagef("specify the slots and the target shard, such as --slots 100-199 --to 3")
		}
		return resharded(e.now, g, fmt.Sprintf("shard %d already owns %s", to, slots.Brief()), func(o scaling.Owners) []fleet.SlotMove { return o.To(to, slots) }), nil
	})
	c.moveFlags(cmd)
	cmd.Flags().StringVar(&text, "slots", "", "`SLOTS` to move, such as 0-99,4000")
	cmd.Flags().IntVar(&to, "to", 0, "number of the target `SHARD`")
	return cmd
}

// resharded plans the moves that choose returns. needless is the message if there are none.
func resharded(now fleet.World, g fleet.GroupSpec, needless string, choose func(scaling.Owners) []fleet.SlotMove) scalingDocument {
	doc := scalingDocument{Plan: scaling.Reshard(now, g.Name, choose), request: clusterRequest("", fleet.RequestReshard, g.Name)}
	if err := admin.MovingSlots(now, g.Name); err != nil {
		doc.Shards, doc.Refused = []scaling.ShardPlan{}, []string{err.Error()}
	}
	if doc.request.Cluster.Moves = doc.Moves; len(doc.Moves) == 0 {
		doc.needless = needless
	}
	return doc
}

func newClusterRebalance() *cobra.Command {
	var c clusterChange
	var by string
	var sample time.Duration
	cmd := &cobra.Command{
		Use:   "rebalance GROUP",
		Short: "Rebalance a cluster's shards by slots, memory or load",
		Long: `Moves slots until the shards have the same number of slots, or about the same memory usage or load.

Memory and load are measured on the masters from this host, which needs the fleet key. CLUSTER SLOT-STATS is used if
the engine collects these statistics. Otherwise, memory is estimated with MEMORY USAGE on some keys of each slot, and
load with MONITOR, which slows the master down for --sample or 100,000 commands. Shards within 5% of each other are
not rebalanced. A single slot cannot be split.`,
		Example: `  redfleet cluster rebalance shop
  redfleet cluster rebalance shop --by memory --dry-run
  redfleet cluster rebalance shop --by load --sample 10s --wait`,
		Args: args("GROUP"),
	}
	c.verb(cmd, func(e *editor, g fleet.GroupSpec, _ []string) (scalingDocument, error) {
		switch {
		case !slices.Contains([]string{"slots", "memory", "load"}, by):
			return scalingDocument{}, usagef("--by is %q; use slots, memory or load", by)
		case sample <= 0:
			return scalingDocument{}, usagef("--sample is %s; use a duration above 0, such as 5s", sample)
		}
		doc := resharded(e.now, g, "the shards have the same number of slots", func(o scaling.Owners) []fleet.SlotMove { return scaling.Even(e.now.Groups[g.Name].Cluster, o) })
		if by == "slots" || len(doc.Refused) > 0 {
			return doc, nil
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "measuring the %s of each slot\n", by)
		weights, err := c.weigh(cmd.Context(), e, g.Name, by == "load", sample)
		if err != nil {
			return doc, fmt.Errorf("cannot measure the %s; nothing was changed: %w", by, err)
		}
		all := weights.Of(fleet.AllSlots())
		if all == 0 {
			return doc, fmt.Errorf("no slot has any %s; nothing was changed; measure while the cluster is in use, or use --by slots", by)
		}
		doc = resharded(e.now, g, "moving slots would not make the shards' "+by+" more even", func(o scaling.Owners) []fleet.SlotMove { return o.Balance(weights) })
		for _, s := range doc.Shards {
			doc.Shares = append(doc.Shares, shardShare{Shard: s.Shard, Of: by, Now: weights.Of(s.Slots) / all, Then: weights.Of(s.Then) / all})
		}
		return doc, nil
	})
	c.moveFlags(cmd)
	cmd.Flags().StringVar(&by, "by", "slots", "`WHAT` to balance: slots, memory or load")
	cmd.Flags().DurationVar(&sample, "sample", 5*time.Second, "how long to measure the load")
	return cmd
}

// shardShare is a shard's part of the cluster's memory or load, from 0 to 1.
type shardShare struct {
	Shard int `json:"shard"`
	// Of is `memory` or `load`. Now and Then are the current and planned share, from 0 to 1.
	Of   string  `json:"of"`
	Now  float64 `json:"now"`
	Then float64 `json:"then"`
}

func shareWords(shares []shardShare) func(shard int) string {
	if shares == nil {
		return nil
	}
	return func(shard int) string {
		s := shares[slices.IndexFunc(shares, func(s shardShare) bool { return s.Shard == shard })]
		return fmt.Sprintf("%s %.0f %% → %.0f %%", s.Of, 100*s.Now, 100*s.Then)
	}
}

// weigh measures all masters concurrently with the same method: the engines' counters if every
// master has them, otherwise sampling.
func (c *clusterChange) weigh(ctx context.Context, e *editor, group string, load bool, sample time.Duration) (scaling.Weights, error) {
	key, err := c.conn.loadKey()
	if err != nil {
		return nil, err
	}
	servers, err := c.conn.servers(ctx, e.now, key, group)
	if err != nil {
		return nil, err
	}
	var gauges []redis.Gauge
	for _, s := range assess.Cluster(e.now, group).Shards {
		if slots := cluster.Says(s.Master).Slots; len(slots) > 0 {
			gauges = append(gauges, redis.Gauge{Network: servers.Network, Addr: s.Master.Addr, Password: servers.Password, Slots: slots, For: sample})
		}
	}
	counted, sampled := redis.Gauge.CountedMemory, redis.Gauge.SampledMemory
	if load {
		counted, sampled = redis.Gauge.CountedLoad, redis.Gauge.SampledLoad
	}
	weights, err := onEach(ctx, gauges, counted)
	if errors.Is(err, redis.ErrNotCounted) {
		return onEach(ctx, gauges, sampled)
	}
	return weights, err
}

func onEach(ctx context.Context, gauges []redis.Gauge, measure func(redis.Gauge, context.Context) (map[int]float64, error)) (scaling.Weights, error) {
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
