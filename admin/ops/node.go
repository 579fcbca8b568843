package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
)

// DrainRequest is the request of [Drain] and [Undrain].
type DrainRequest struct {
	Node     string        `arg:"node"`
	Deadline time.Duration `flag:"deadline" default:"5m" help:"time limit for the operation"`
	Skip     []string      `flag:"skip,csv" help:"<GROUP> to ignore; repeatable"`
	Wait     bool          `flag:"wait" default:"true" help:"wait until the operation completes"`
	Timeout  time.Duration `flag:"timeout" help:"maximum time to wait; an operation that has started continues (default: until --deadline)"`
	Yes      bool          `flag:"yes,hidden" help:"has no effect: this command never prompts"`

	IgnoreConsul bool `flag:"ignore-consul" help:"drain the node even if Consul needs its server for the quorum"`
	admin.SwitchoverGates

	// maintainedBy is set by [Maintenance].
	maintainedBy string
}

// DrainResult is the JSON output of drain and undrain.
type DrainResult struct {
	Fleet string `json:"fleet"`
	Node  string `json:"node"`
	// Operation is empty if none was created.
	Operation string `json:"operation"`
	// Done is true if the node is safe to shut down or, after `undrain`, back in service.
	Done    bool   `json:"done"`
	Outcome string `json:"outcome"`
}

// Drain moves the masters off a node and keeps its servers from being promoted.
func Drain(ctx context.Context, c *admin.Client, r DrainRequest, ui admin.UI) (*DrainResult, error) {
	return drainOrUndrain(ctx, c.Begin("drain", ui), fleet.OperationDrain, r)
}

// Undrain returns a drained node to service.
func Undrain(ctx context.Context, c *admin.Client, r DrainRequest, ui admin.UI) (*DrainResult, error) {
	return drainOrUndrain(ctx, c.Begin("undrain", ui), fleet.OperationUndrain, r)
}

func drainOrUndrain(ctx context.Context, s *admin.Session, kind fleet.OperationKind, r DrainRequest) (_ *DrainResult, err error) {
	defer s.End(&err)
	switch {
	case r.Deadline < time.Second:
		return nil, admin.Usagef("--deadline is %s; use 1s or more, such as 5m", r.Deadline)
	case r.Timeout < 0:
		return nil, admin.Waiting{Timeout: r.Timeout}.Validate()
	}
	state, err := s.Load(ctx)
	if err != nil {
		return nil, err
	}
	if known := state.Records.KnownNodes(); !slices.Contains(known, r.Node) {
		return nil, admin.Usagef("fleet %q has no node %q%s", s.Fleet, r.Node, admin.DidYouMean(r.Node, known))
	}
	for _, group := range r.Skip {
		if err := state.CheckGroup(group); err != nil {
			return nil, err
		}
	}
	op, err := runDrain(ctx, s, state, kind, r)
	result := &DrainResult{Fleet: s.Fleet, Node: r.Node, Operation: op.ID, Done: err == nil && admin.IsDone(op), Outcome: op.Outcome}
	switch {
	case err != nil:
		result.Outcome = err.Error()
	case !result.Done:
		result.Outcome = admin.Submitted{Fleet: s.Fleet, Operation: op}.String()
	}
	return result, err
}

// runDrain submits the operation and returns its last known state.
func runDrain(ctx context.Context, s *admin.Session, state admin.State, kind fleet.OperationKind, r DrainRequest) (fleet.Operation, error) {
	var refused []string
	if kind == fleet.OperationDrain {
		refused = drain.Refusals(state.Records, r.Node, r.Skip)
	}
	if len(refused) > 0 {
		return fleet.Operation{}, fmt.Errorf("%s is not safe to shut down; nothing was changed:\n  %s\n"+
			"use --skip GROUP to accept this for a group", r.Node, strings.Join(refused, "\n  "))
	}
	if kind == fleet.OperationDrain {
		inspect.WarnOfEngineBugsOn(s, state.Records, r.Node)
		if err := checkConsulQuorum(ctx, s, state.Records, r); err != nil {
			return fleet.Operation{}, err
		}
	}
	noteRollouts(s, state.Records, kind, r.Node)
	op := s.NewOperation(kind, nil)
	op.Node, op.Skip, op.Within = r.Node, r.Skip, fleet.Duration(r.Deadline)
	op.Extend, op.SkipGates = s.UsesDefault("deadline"), r.SkipGates
	report := admin.IsOpen
	if r.maintainedBy != "" {
		op.By, op.Code = r.maintainedBy, fleet.CodeMaintain
		report = func(op fleet.Operation) bool { return op.Waits != "" } // maintain has announced the step
	}
	op, err := s.Submit(ctx, op)
	if err != nil {
		return fleet.Operation{}, err
	}
	if r.Wait {
		op, err = s.AwaitOrWithdraw(ctx, op, cmp.Or(r.Timeout, r.Deadline+admin.ResultTimeout), report)
	}
	var result drain.Result
	_ = json.Unmarshal(op.Result, &result) // empty on success or refusal
	switch {
	case result.Late:
		return op, admin.WithCode(admin.ExitUnreachable, errors.New(op.Outcome))
	case result.Lossy:
		return op, admin.WithCode(admin.ExitCheckFailed, errors.New(op.Outcome))
	}
	return op, err
}

// NodeRemoveRequest is the request of [NodeRemove].
type NodeRemoveRequest struct {
	Node        string `arg:"node"`
	ReplaceWith string `flag:"replace-with" help:"replacement <NODE>"`
	Failover    bool   `flag:"failover" help:"switch over any masters on the node first (requires the fleet key)"`
	admin.SwitchoverGates
	admin.Confirmation
	admin.Waiting
}

// NodeRemovalPreview is what the removal of a node changes in its groups and clusters.
type NodeRemovalPreview struct {
	Plan     replace.Plan
	Clusters []scaling.Plan
}

// NodeRemoval is what node remove -o json writes.
type NodeRemoval struct {
	replace.Document
	// Clusters lists the plans for the affected clusters, each of which gets its own operation.
	Clusters []scaling.Plan `json:"clusters,omitempty"`
}

// NodeRemove removes a node from all its groups, or replaces it.
func NodeRemove(ctx context.Context, c *admin.Client, r NodeRemoveRequest, ui admin.UI) (_ *NodeRemoval, err error) {
	s := c.Begin("node remove", ui)
	defer s.End(&err)
	e, err := s.EditAfter(ctx, r.Validate())
	if err != nil {
		return nil, err
	}
	p, clusters := replace.Replace(e.Records, r.Node, r.ReplaceWith), clustersWithout(e.Records, r.Node, r.ReplaceWith)
	if len(p.Groups) == 0 && len(clusters) > 0 {
		p = replace.Plan{Node: r.Node, With: r.ReplaceWith}
	}
	if r.Node == r.ReplaceWith && len(p.Groups) == 0 && e.Records.Reports[r.Node].Alive { // the agents may have handled it already
		doc := &NodeRemoval{Document: p.Document()}
		doc.Refused, doc.Phase = []string{}, fleet.OperationDone
		doc.Outcome = "no sentinel knows an old address of " + r.Node + ": there is nothing to do"
		return doc, nil
	}
	objections := p.Objections()
	if r.Failover {
		objections = p.Refused
	}
	if err := cmp.Or(ui.Show(NodeRemovalPreview{p, clusters.plans()}), lockedError(spec.Reshaping(e.Records, p)),
		admin.Refusal(append(objections, clusters.refused()...)), lockedError(spec.Queued(e.Records))); err != nil {
		return nil, err
	}
	if r.Failover && len(p.Moves) > 0 {
		s.Progressf("%s is the master of %s: a switchover will run first, pausing writes for about 0.3 s.", r.Node,
			strings.Join(p.Moves, ", "))
	}
	inspect.WarnOfEngineBugsOn(s, e.Records, r.Node)
	if err := s.Confirm(ctx, r.Yes, "Continue?"); err != nil {
		return nil, err
	}
	moves, err := switchoversOff(ctx, s, r, p.Moves)
	if err != nil {
		return nil, err
	}
	if len(moves.operations) > 0 && (e.Records.Leader == nil || admin.IsLeaderless(e.Records)) {
		if p, err = switchLocally(ctx, e, r, moves); err != nil {
			return nil, err
		}
		moves.operations = nil
	}
	return submitRemoval(ctx, e, p, clusters, moves, r)
}

// switchovers are the operations that precede the removal of a node, and the runner for those that no coordinator starts.
type switchovers struct {
	operations []fleet.Operation
	local      switchover.Runner
}

// switchoversOff returns the switchovers that move the groups' masters off the node.
func switchoversOff(ctx context.Context, s *admin.Session, r NodeRemoveRequest, groups []string) (moves switchovers, err error) {
	if len(groups) > 0 {
		moves.local, err = switchoverRunner(ctx, s)
	}
	for _, group := range groups {
		op := newSwitchover(s, group, r.Node, healthyTimeout)
		op.SkipGates = r.SkipGates
		moves.operations = append(moves.operations, op)
	}
	return moves, err
}

// switchLocally performs the switchovers without a coordinator, and plans the removal again.
func switchLocally(ctx context.Context, e *admin.Editor, r NodeRemoveRequest, moves switchovers) (p replace.Plan, _ error) {
	for _, op := range moves.operations {
		result, err := switchOver(ctx, e.Session, op, withoutCoordinator, moves.local)
		if err := reportSwitchover(ctx, e.Session, op.Groups[0], result, err); err != nil {
			return p, err
		}
	}
	if err := e.Session.WithRetry(ctx, e.Reload); err != nil {
		return p, err
	}
	p = replace.Replace(e.Records, r.Node, r.ReplaceWith)
	if err := cmp.Or(admin.Refusal(p.Objections()), lockedError(spec.Queued(e.Records))); err != nil {
		return p, fmt.Errorf("the masters were switched over, but no node was removed: %w", err)
	}
	return p, nil
}

// submitRemoval writes the spec with the operations and follows them. The result reports the first operation.
func submitRemoval(
	ctx context.Context, e *admin.Editor, p replace.Plan, clusters resized, moves switchovers, r NodeRemoveRequest,
) (*NodeRemoval, error) {
	s, rec := e.Session, replace.NewSpec(*e.Records.Spec, p)
	var removals []fleet.Operation
	if len(p.Groups) > 0 {
		removals = append(removals, replace.New(ulid.Make().String(), s.Caller.Name, time.Now(), p))
	}
	for _, c := range clusters {
		op := s.NewOperation(fleet.OperationScale, []string{c.want.Name})
		op.SkipGates = r.SkipGates
		rec, removals = withSize(rec, c.want), append(removals, op)
	}
	err := e.Write(ctx, rec, slices.Concat(moves.operations, removals)...)
	for i := 0; err == nil && i < len(removals); i++ {
		err = s.UI.Show(admin.Submitted{Fleet: s.Fleet, Operation: removals[i]})
	}
	if err == nil {
		err = followMoves(ctx, s, moves, removals[0])
	}
	for i := 0; err == nil && r.Wait && i < len(removals); i++ {
		removals[i], err = s.Await(ctx, removals[i], r.Timeout)
	}
	if err != nil {
		return nil, err
	}
	doc := &NodeRemoval{p.Document(), clusters.plans()}
	doc.ID, doc.Phase, doc.Outcome = removals[0].ID, removals[0].Phase, removals[0].Outcome
	return doc, nil
}

// followMoves waits for the switchovers and aborts removal request if one is refused. The coordinator
// completes the switchovers and the removal even if the terminal closes.
func followMoves(ctx context.Context, s *admin.Session, moves switchovers, request fleet.Operation) error {
	for i, op := range moves.operations {
		result, err := switchOver(ctx, s, op, followSwitchover, moves.local)
		if ctx.Err() != nil {
			return err
		}
		if err := reportSwitchover(ctx, s, op.Groups[0], result, err); err != nil {
			for _, later := range moves.operations[i+1:] {
				_ = s.Withdraw(ctx, later) // if it has started, letting it finish is harmless
			}
			_, aborted := abortOperation(ctx, s, request.ID)
			return errors.Join(err, aborted)
		}
	}
	return nil
}

// reportSwitchover reports a switchover's result. It returns an error if the master is still on the node or the
// group is unhealthy.
func reportSwitchover(ctx context.Context, s *admin.Session, group string, result decide.Result, err error) error {
	if err == nil {
		(&failoverRun{s: s}).awaitSyncs(ctx, &result, healthyTimeout)
	}
	switch {
	case errors.Is(err, switchover.ErrElsewhere):
		s.UI.Progress(err.Error())
		return nil
	case errors.Is(err, switchover.ErrLocked):
		return admin.WithCode(admin.ExitLocked, err)
	case err == nil && !result.Whole:
		err = fmt.Errorf("the group is not healthy after %s: %s", healthyTimeout, result.Why)
	}
	if err != nil {
		return fmt.Errorf("switchover of group %s did not complete; no node was removed: %w", group, err)
	}
	s.Progressf("group %s: %s", group, strings.Join(result.Summary(), "; "))
	return nil
}

// healthyTimeout is how long a group may take to become healthy after a switchover.
const healthyTimeout = 2 * time.Minute

// lockedError maps a conflict with another operation to ExitLocked.
func lockedError(err error) error {
	if err == nil {
		return nil
	}
	return admin.WithCode(admin.ExitLocked, err)
}

// resized lists clusters with their target sizes.
type resized []struct {
	want fleet.GroupSpec
	plan scaling.Plan
}

// clustersWithout plans to remove node from its clusters, replacing it if with is set. A new host
// with the same name needs no plan, because its instances resume their places.
func clustersWithout(now fleet.State, node, with string) (out resized) {
	if now.Spec == nil || node == with {
		return nil
	}
	for _, g := range now.Spec.Spec.WithDefaults().Groups {
		at := slices.Index(g.Nodes, node)
		if g.Topology != fleet.Cluster || at < 0 {
			continue
		}
		twice := slices.Contains(g.Nodes, with)
		g.Nodes = slices.Replace(slices.Clone(g.Nodes), at, at+1, with)
		if with == "" || twice {
			g.Nodes = slices.Delete(g.Nodes, at, at+1)
		}
		out = append(out, resized{{g, planScale(now, g).Plan}}...)
		if twice {
			out[len(out)-1].plan = scaling.Plan{Refused: []string{with + " is already a member; choose another node"}}
		}
	}
	return out
}

func (r resized) plans() (out []scaling.Plan) {
	for _, c := range r {
		out = append(out, c.plan)
	}
	return out
}

func (r resized) refused() (out []string) {
	for _, c := range r {
		for _, why := range c.plan.Refused {
			out = append(out, "cluster "+c.want.Name+": "+why)
		}
	}
	return out
}
