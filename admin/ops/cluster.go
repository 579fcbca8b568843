package ops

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

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/text"
)

// ClusterChange holds the parameters that all scaling commands share.
type ClusterChange struct {
	Group  string `arg:"group"`
	DryRun bool   `flag:"dry-run" help:"show the plan without changing anything"`
	admin.Confirmation
	admin.Waiting `timeout.default:"1h"`
}

// Prompts reports whether the request needs an answer.
func (c ClusterChange) Prompts() bool { return !c.Yes && !c.DryRun }

// SlotOptions are the parameters of commands that can move slots.
type SlotOptions struct {
	KeysPerSecond int  `flag:"keys-per-second" help:"migrate at most <N> keys per second"`
	ByKeys        bool `flag:"by-keys" help:"migrate key by key, even if the engine supports atomic slot migration"`
	AllowEviction bool `flag:"allow-eviction" help:"move slots even if the receiving shards have to evict keys"`
}

// ScalingResult is the JSON output of the scaling commands.
type ScalingResult struct {
	// ID is the operation ID. Empty with `--dry-run` or if nothing needs to change.
	ID string `json:"id"`
	scaling.Plan
	// Shares lists each shard's share of memory or load, if measured.
	Shares []ShardShare `json:"shares,omitempty"`
	// Phase and Outcome are the operation's status, which is final with `--wait`. Progress is present with `--wait` if
	// slots moved.
	Phase    fleet.OperationPhase `json:"phase"`
	Outcome  string               `json:"outcome"`
	Progress fleet.SlotProgress   `json:"progress,omitzero"`

	// spec, if set, is written with the request.
	spec    *fleet.SpecRecord
	request fleet.Operation
	// needless is the reason that no change is needed.
	needless string
}

// ShardShare is a shard's part of the cluster's memory or load, from 0 to 1.
type ShardShare struct {
	Shard int `json:"shard"`
	// Of is `memory` or `load`. Now and Then are the current and planned share, from 0 to 1.
	Of   string  `json:"of"`
	Now  float64 `json:"now"`
	Then float64 `json:"then"`
}

// planFunc plans a change to a cluster.
type planFunc func(now fleet.State, g fleet.GroupSpec) (ScalingResult, error)

// changeCluster shows the plan, asks for confirmation and submits it.
func changeCluster(ctx context.Context, s *admin.Session, c ClusterChange, slots SlotOptions, plan planFunc) (_ *ScalingResult, err error) {
	defer s.End(&err)
	if slots.KeysPerSecond < 0 {
		return nil, admin.Usagef("--keys-per-second is %d; use a number above 0, or omit it for no limit", slots.KeysPerSecond)
	}
	s.DryRun = c.DryRun
	e, err := s.EditAfter(ctx, c.Validate())
	if err != nil {
		return nil, err
	}
	g, err := servingCluster(e, c.Group)
	if err != nil {
		return nil, err
	}
	doc, err := plan(e.Records, g)
	if err != nil {
		return nil, err
	}
	how := &doc.request.Cluster
	how.KeysPerSecond = slots.KeysPerSecond
	how.ByKeys = slots.ByKeys
	how.AllowEviction = slots.AllowEviction
	if len(doc.Moves) > 0 && len(doc.Refused) == 0 {
		preflightMoves(ctx, s, e.Records, &doc)
		doc.Warnings = append(doc.Warnings, spec.IndexWarnings(ctx, s, e.Records, g)...)
	}
	switch err := s.UI.Show(doc); {
	case err != nil:
		return nil, err
	case len(doc.Refused) > 0:
		return nil, fmt.Errorf("nothing was changed: %s", strings.Join(doc.Refused, "; "))
	case doc.needless != "":
		doc.Outcome = doc.needless + "; nothing to change"
		return &doc, nil
	case c.DryRun:
		doc.Outcome = "nothing was changed: --dry-run"
		return &doc, nil
	}
	if err := s.Confirm(ctx, c.Yes, "Continue?"); err != nil {
		return nil, err
	}
	op := doc.request
	op.By = s.Caller.Name
	if doc.spec != nil {
		err = e.Write(ctx, *doc.spec, op)
	} else {
		op, err = s.Submit(ctx, op)
	}
	if err == nil {
		op, err = s.Track(ctx, op, c.Waiting)
	}
	if err != nil {
		return nil, err
	}
	doc.ID, doc.Phase, doc.Progress, doc.Outcome = op.ID, op.Phase, op.Cluster.Progress, op.Outcome
	return &doc, nil
}

// preflightTimeout is how long planning may measure keys.
const preflightTimeout = 10 * time.Second

// preflightMoves refuses a plan whose keys are too large to migrate, or do not fit their targets. That takes the fleet key and
// a connection to the masters. Without them the plan gets a warning, and the coordinator's own check applies.
func preflightMoves(ctx context.Context, s *admin.Session, now fleet.State, doc *ScalingResult) {
	const later = "the coordinator checks each batch before it moves, and halts if it cannot be moved"
	switch unmeasured, err := checkMoves(ctx, s, now, *doc); {
	case errors.Is(err, slotmove.ErrCannot):
		doc.Refused = append(doc.Refused, "the slots "+err.Error())
	case err != nil:
		doc.Warnings = append(doc.Warnings, fmt.Sprintf("key sizes and free memory were not checked (%v); %s", err, later))
	case unmeasured > 0:
		doc.Warnings = append(doc.Warnings, fmt.Sprintf("the sizes of %s were only estimated; %s", text.Count(int(unmeasured), "key"), later))
	}
}

func checkMoves(ctx context.Context, s *admin.Session, now fleet.State, doc ScalingResult) (unmeasured int64, err error) {
	k, err := s.OpenClusterJobs(ctx, now, doc.Group)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	doc.request.Cluster.Moves = doc.Moves
	return k.Preflight(ctx, doc.request.Cluster, preflightTimeout)
}

// servingCluster returns the spec of the named cluster.
func servingCluster(e *admin.Editor, name string) (fleet.GroupSpec, error) {
	var known []string
	if e.Records.Spec != nil {
		for _, g := range e.Records.Spec.Spec.WithDefaults().Groups {
			if known = append(known, g.Name); g.Name == name && g.Topology == fleet.Cluster {
				return g, nil
			} else if g.Name == name {
				return g, fmt.Errorf("group %s is not a cluster (its topology is %s); to change its nodes, edit the spec and run redfleet apply", name, g.Topology)
			}
		}
	}
	return fleet.GroupSpec{}, admin.Usagef("fleet %q has no group %q%s", e.Session.Fleet, name, admin.DidYouMean(name, known))
}

func clusterRequest(kind fleet.OperationKind, group string) fleet.Operation {
	return operation.New(ulid.Make().String(), "", time.Now(), kind, []string{group})
}

// ClusterScaleRequest is the request of [ClusterScale]. Fields that are nil keep their value.
type ClusterScaleRequest struct {
	ClusterChange
	SlotOptions
	Shards    *int      `flag:"shards" help:"scale to a total of <N> shards"`
	Replicas  *int      `flag:"replicas" help:"run <M> replicas per master"`
	Instances *int      `flag:"instances" help:"allow <K> instances per node; 0 means as many as its cores and memory allow"`
	Nodes     *[]string `flag:"nodes,csv" help:"comma-separated list of all <NODES> to run on"`
}

// ClusterScale changes the shards, replicas or nodes of a cluster.
func ClusterScale(ctx context.Context, c *admin.Client, r ClusterScaleRequest, ui admin.UI) (*ScalingResult, error) {
	return changeCluster(ctx, c.Begin("cluster scale", ui), r.ClusterChange, r.SlotOptions, r.plan)
}

func (r ClusterScaleRequest) plan(now fleet.State, g fleet.GroupSpec) (ScalingResult, error) {
	want := g
	want.Shards, want.Instances = *cmp.Or(r.Shards, &g.Shards), *cmp.Or(r.Instances, &g.Instances)
	want.Replicas = cmp.Or(r.Replicas, g.Replicas)
	if r.Nodes != nil {
		want.Nodes = strings.Fields(strings.Join(*r.Nodes, " "))
	}
	doc := planScale(now, want)
	scaling := slices.ContainsFunc(operation.Open(now), func(op fleet.Operation) bool { return op.Kind == fleet.OperationScale && op.Groups[0] == g.Name })
	if len(doc.Refused) == 0 && !doc.Changes() && !scaling && g.SameSize(want) && now.Groups[g.Name].Cluster.Into(g).SameSize(want) {
		doc.needless = fmt.Sprintf("cluster %s already has %s with %s each", g.Name, text.Count(g.Shards, "shard"), text.Count(g.Copies()-1, "replica"))
	}
	return doc, nil
}

// ClusterRemoveRequest is the request of [ClusterRemove].
type ClusterRemoveRequest struct {
	ClusterChange
	Shard string `arg:"shard"`
}

// ClusterRemove removes a shard that owns no slots.
func ClusterRemove(ctx context.Context, c *admin.Client, r ClusterRemoveRequest, ui admin.UI) (*ScalingResult, error) {
	return changeCluster(ctx, c.Begin("cluster remove", ui), r.ClusterChange, SlotOptions{}, r.plan)
}

func (r ClusterRemoveRequest) plan(now fleet.State, g fleet.GroupSpec) (ScalingResult, error) {
	number, err := strconv.Atoi(r.Shard)
	if err != nil {
		return ScalingResult{}, admin.Usagef("%q is not a shard number; redfleet status lists the shards", r.Shard)
	}
	if l := now.Groups[g.Name].Cluster; l != nil {
		if shard, _ := l.Shard(number); !shard.Leaves {
			g.Shards = l.Into(g).Shards - 1
		}
	}
	return planScale(now, g, number), nil
}

// planScale returns the plan and updated spec for resizing a cluster to want.
func planScale(now fleet.State, want fleet.GroupSpec, leave ...int) ScalingResult {
	rec := withSize(*now.Spec, want)
	doc := ScalingResult{Plan: scaling.Scale(now, want, leave...), spec: &rec, request: clusterRequest(fleet.OperationScale, want.Name)}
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

// ClusterMoveRequest is the request of [ClusterMove].
type ClusterMoveRequest struct {
	ClusterChange
	SlotOptions
	Slots string `flag:"slots" help:"<SLOTS> to move, such as 0-99,4000"`
	To    int    `flag:"to" help:"number of the target <SHARD>"`
}

// ClusterMove moves slots to another shard.
func ClusterMove(ctx context.Context, c *admin.Client, r ClusterMoveRequest, ui admin.UI) (*ScalingResult, error) {
	return changeCluster(ctx, c.Begin("cluster move", ui), r.ClusterChange, r.SlotOptions, r.plan)
}

func (r ClusterMoveRequest) plan(now fleet.State, g fleet.GroupSpec) (ScalingResult, error) {
	slots, err := fleet.ParseSlots(r.Slots)
	switch {
	case err != nil:
		return ScalingResult{}, admin.Usagef("--slots: %v", err)
	case len(slots) == 0 || r.To == 0:
		return ScalingResult{}, admin.Usagef("specify the slots and the target shard, such as --slots 100-199 --to 3")
	}
	return planReshard(now, g, fmt.Sprintf("shard %d already owns %s", r.To, slots.Brief()),
		func(o scaling.Owners) []fleet.SlotMove { return o.To(r.To, slots) }), nil
}

// planReshard plans the moves that choose returns. needless is the message if there are none.
func planReshard(now fleet.State, g fleet.GroupSpec, needless string, choose func(scaling.Owners) []fleet.SlotMove) ScalingResult {
	doc := ScalingResult{Plan: scaling.Reshard(now, g.Name, choose), request: clusterRequest(fleet.OperationReshard, g.Name)}
	if err := admin.MovingSlots(now, g.Name); err != nil {
		doc.Shards, doc.Refused = []scaling.ShardPlan{}, []string{err.Error()}
	}
	doc.request.Cluster.Moves = doc.Moves
	if len(doc.Moves) == 0 {
		doc.needless = needless
	}
	return doc
}

// ClusterRebalanceRequest is the request of [ClusterRebalance].
type ClusterRebalanceRequest struct {
	ClusterChange
	SlotOptions
	By     string        `flag:"by" default:"slots" help:"<WHAT> to balance: slots, memory or load"`
	Sample time.Duration `flag:"sample" default:"5s" help:"how long to measure the load"`
}

// ClusterRebalance moves slots until the shards are even.
func ClusterRebalance(ctx context.Context, c *admin.Client, r ClusterRebalanceRequest, ui admin.UI) (*ScalingResult, error) {
	s := c.Begin("cluster rebalance", ui)
	return changeCluster(ctx, s, r.ClusterChange, r.SlotOptions, func(now fleet.State, g fleet.GroupSpec) (ScalingResult, error) {
		switch {
		case !slices.Contains([]string{"slots", "memory", "load"}, r.By):
			return ScalingResult{}, admin.Usagef("--by is %q; use slots, memory or load", r.By)
		case r.Sample <= 0:
			return ScalingResult{}, admin.Usagef("--sample is %s; use a duration above 0, such as 5s", r.Sample)
		}
		doc := planReshard(now, g, "the shards have the same number of slots",
			func(o scaling.Owners) []fleet.SlotMove { return scaling.Even(now.Groups[g.Name].Cluster, o) })
		if r.By == "slots" || len(doc.Refused) > 0 {
			return doc, nil
		}
		s.Progressf("measuring the %s of each slot", r.By)
		weights, err := measureSlots(ctx, s, now, g.Name, r.By == "load", r.Sample)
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
func measureSlots(
	ctx context.Context, s *admin.Session, now fleet.State, group string, load bool, sample time.Duration,
) (scaling.Weights, error) {
	key, err := s.Target.FleetKey(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := s.GroupServers(ctx, now, key, group)
	if err != nil {
		return nil, err
	}
	var gauges []redis.Gauge
	for _, shard := range assess.Cluster(now, group).Shards {
		if slots := cluster.ReportOf(shard.Master).Slots; len(slots) > 0 {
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
