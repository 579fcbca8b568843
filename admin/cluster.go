package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/keeper"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// ClusterChange holds the parameters that all scaling commands share.
type ClusterChange struct {
	Group  string `arg:"group"`
	DryRun bool   `flag:"dry-run" help:"show the plan without changing anything"`
	Confirmation
	Waiting `timeout.default:"1h"`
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
	Phase    fleet.RequestPhase `json:"phase"`
	Outcome  string             `json:"outcome"`
	Progress fleet.SlotProgress `json:"progress,omitzero"`

	// spec, if set, is written with the request.
	spec    *fleet.SpecRecord
	request fleet.Request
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
type planFunc func(now fleet.World, g fleet.GroupSpec) (ScalingResult, error)

// changeCluster shows the plan, asks for confirmation and submits it.
func (s *Session) changeCluster(ctx context.Context, c ClusterChange, slots SlotOptions, plan planFunc) (_ *ScalingResult, err error) {
	defer s.end(&err)
	if slots.KeysPerSecond < 0 {
		return nil, Usagef("--keys-per-second is %d; use a number above 0, or omit it for no limit", slots.KeysPerSecond)
	}
	s.dryRun = c.DryRun
	e, err := s.editAfter(ctx, c.validate())
	if err != nil {
		return nil, err
	}
	g, err := e.cluster(c.Group)
	if err != nil {
		return nil, err
	}
	doc, err := plan(e.now, g)
	if err != nil {
		return nil, err
	}
	how := &doc.request.Cluster
	how.KeysPerSecond, how.ByKeys, how.AllowEviction = slots.KeysPerSecond, slots.ByKeys, slots.AllowEviction
	if len(doc.Moves) > 0 && len(doc.Refused) == 0 {
		s.preflightMoves(ctx, e.now, &doc)
	}
	switch err := s.ui.Show(doc); {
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
	if err := s.confirm(ctx, c.Yes, "Continue?"); err != nil {
		return nil, err
	}
	op := doc.request
	if op.By = s.caller.Name; doc.spec != nil {
		err = e.write(ctx, *doc.spec, op)
	} else {
		op, err = s.submit(ctx, op)
	}
	if err == nil {
		op, err = s.track(ctx, op, c.Waiting)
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
func (s *Session) preflightMoves(ctx context.Context, now fleet.World, doc *ScalingResult) {
	const later = "the coordinator checks each batch before it moves, and halts if it cannot be moved"
	switch unmeasured, err := s.checkMoves(ctx, now, *doc); {
	case errors.Is(err, slotmove.ErrCannot):
		doc.Refused = append(doc.Refused, "the slots "+err.Error())
	case err != nil:
		doc.Warnings = append(doc.Warnings, fmt.Sprintf("key sizes and free memory were not checked (%v); %s", err, later))
	case unmeasured > 0:
		doc.Warnings = append(doc.Warnings, fmt.Sprintf("the sizes of %s were only estimated; %s", health.Count(int(unmeasured), "key"), later))
	}
}

func (s *Session) checkMoves(ctx context.Context, now fleet.World, doc ScalingResult) (unmeasured int64, err error) {
	key, err := s.target.FleetKey(ctx)
	if err != nil {
		return 0, err
	}
	servers, err := s.servers(ctx, now, key, doc.Group)
	if err != nil {
		return 0, err
	}
	password, err := secret.NewPassword(servers.Password)
	if err != nil {
		return 0, err
	}
	layout := now.Cluster(doc.Group)
	if layout == nil {
		return 0, errors.New("the addresses of the instances are not known yet")
	}
	k := keeper.Open(keeper.Options{Layout: layout, Password: password, Network: servers.Network})
	defer k.Close()
	doc.request.Cluster.Moves = doc.Moves
	return k.Preflight(ctx, doc.request.Cluster, preflightTimeout)
}

// cluster returns the spec of the named cluster.
func (e *editor) cluster(name string) (fleet.GroupSpec, error) {
	var known []string
	if e.now.Spec != nil {
		for _, g := range e.now.Spec.Spec.WithDefaults().Groups {
			if known = append(known, g.Name); g.Name == name && g.Topology == fleet.Cluster {
				return g, nil
			} else if g.Name == name {
				return g, fmt.Errorf("group %s is not a cluster (its topology is %s); to change its nodes, edit the spec and run redfleet apply", name, g.Topology)
			}
		}
	}
	return fleet.GroupSpec{}, Usagef("fleet %q has no group %q%s", e.s.name, name, DidYouMean(name, known))
}

func clusterRequest(kind fleet.RequestKind, group string) fleet.Request {
	return operation.New(ulid.Make().String(), "", time.Now(), kind, []string{group})
}
