package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/assess"
	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
)

// FaultOptions are the parameters that switchovers and drills share.
type FaultOptions struct {
	Timeout time.Duration `flag:"timeout" default:"2m" help:"how long to wait for the group to be healthy again"`
	Force   []string      `flag:"force" help:"ignore this failing <CHECK> of redfleet verify; repeatable"`
	admin.Confirmation
}

func (o FaultOptions) validate() error {
	if o.Timeout < time.Second || o.Timeout > time.Hour {
		return admin.Usagef("--timeout is %s; it must be 1s to 1h", o.Timeout)
	}
	for _, name := range o.Force {
		if !decide.Forceable(name) {
			return admin.Usagef("--force %s: this cannot be overridden; --force takes the name of a check of redfleet verify", name)
		}
	}
	return nil
}

// FailoverRequest is the request of [Failover].
type FailoverRequest struct {
	Group  string `arg:"group"`
	From   string `flag:"from" help:"move the master off <NODE>; does nothing if it is elsewhere"`
	To     string `flag:"to" help:"move the master to <NODE>; does nothing if it is already there"`
	Shards []int  `flag:"shard" help:"<NUMBER> of the cluster shard to switch over; repeatable"`
	All    bool   `flag:"all" help:"switch over every shard of a cluster"`
	// Release ends an operator's choice of the master, and moves nothing itself.
	Release bool `flag:"release" help:"let a master that was moved with --to return to the group's preferred_master"`
	Wait    bool `flag:"wait" default:"true" help:"wait until the switchover completes"`
	FaultOptions
	admin.SwitchoverGates
	Given param.Given
}

// FailoverResult has one field set: for a group, for a cluster, or if the request did not wait.
type FailoverResult struct {
	Group     *decide.Result
	Cluster   *ShardFailover
	Operation *operation.Entry
}

// MarshalJSON encodes the field that is set.
func (r FailoverResult) MarshalJSON() ([]byte, error) {
	return admin.MarshalFirst(r.Group, r.Cluster, r.Operation)
}

// Failover performs a switchover without losing acknowledged writes.
func Failover(ctx context.Context, c *admin.Client, r FailoverRequest, ui admin.UI) (_ *FailoverResult, err error) {
	s := c.Begin("failover", ui)
	defer s.End(&err)
	switch {
	case r.To == "" && r.Given.Has("to"): // probably an unset shell variable
		return nil, admin.Usagef("--to is empty; specify a node or omit the flag")
	case r.Release && (r.To != "" || r.From != "" || r.All || len(r.Shards) > 0):
		return nil, admin.Usagef("--release moves no master itself; omit --to, --from, --shard and --all")
	case r.To != "" && r.From != "":
		return nil, admin.Usagef("use --from or --to, not both: --to moves the master from wherever it is")
	}
	if err := cmp.Or(r.validate(), s.Connect()); err != nil {
		return nil, err
	}
	s.AuditGroup(r.Group)
	f := &failoverRun{s: s, FailoverRequest: r}
	f.state, err = s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	inspect.WarnOfEngineBugs(s, f.state.Records, r.Group)
	switchGroup := f.switchWithKey
	switch {
	case r.Release:
		return f.release(ctx)
	case f.state.IsCluster(r.Group):
		return f.switchShards(ctx)
	case r.All || len(r.Shards) > 0:
		return nil, admin.Usagef("group %s is not a cluster and has only one master; omit --shard and --all", r.Group)
	case s.DelegatingHolder() != nil:
		switchGroup = f.switchWithoutKey
	}
	result, err := switchGroup(ctx)
	if err == nil && result.Group != nil {
		err = f.applyPreference(ctx, result.Group)
	}
	return result, err
}

// failoverRun is one run of Failover.
type failoverRun struct {
	FailoverRequest
	s     *admin.Session
	state admin.State
}

// request returns the operation. Nothing is done if the master has left the node in the meantime.
func (f *failoverRun) request(node string) fleet.Operation {
	op := newSwitchover(f.s, f.Group, node, f.Timeout)
	op.To = f.To
	op.Force, op.SkipGates = f.Force, f.SkipGates
	return op
}

// switchWithKey inspects the group itself, so it also works without a coordinator.
func (f *failoverRun) switchWithKey(ctx context.Context) (*FailoverResult, error) {
	var found switchover.Finding
	runner, noKey := switchoverRunner(ctx, f.s)
	err := cmp.Or(noKey, f.checkTarget())
	if err == nil {
		found, err = inspectGroup(ctx, runner, f.request(""))
	}
	// A token that may submit operations for the group needs neither key nor secret.
	if noKey != nil || errors.Is(err, consul.ErrDenied) {
		if own, err := records.LoadGroupState(ctx, f.s.Consul, f.s.Fleet, f.Group, time.Now()); err == nil {
			f.state = admin.NewState(f.s.Fleet, own.State)
			return f.switchWithoutKey(ctx)
		}
	}
	if err = cmp.Or(err, f.checkFrom(found.Nodes())); err != nil {
		return nil, err
	}
	if found.Elsewhere(f.From) != nil || found.Master.Node == f.To {
		return &FailoverResult{Group: new(found.Unchanged())}, nil
	}
	if err := f.s.Confirm(ctx, f.Yes, faultQuestion(rehearsal.Options{Kind: drill.Failover, Group: f.Group, To: f.To}, found)); err != nil {
		return nil, err
	}
	op := f.request(found.Master.Node)
	if !f.Wait {
		return f.submitOnly(ctx, op)
	}
	result, err := switchOver(ctx, f.s, op, requestSwitchover, runner)
	switch {
	case errors.Is(err, switchover.ErrLocked):
		return nil, admin.WithCode(admin.ExitLocked, err)
	case f.From != "" && errors.Is(err, switchover.ErrElsewhere): // the master has already moved
		if found, err = runner.Check(ctx, op); err != nil {
			return nil, err
		}
		return &FailoverResult{Group: new(found.Unchanged())}, nil
	case result.Group == "":
		return nil, err
	}
	return f.finish(ctx, result, err)
}

// switchWithoutKey leaves the health checks to the coordinator, and has no local fallback.
func (f *failoverRun) switchWithoutKey(ctx context.Context) (*FailoverResult, error) {
	f.state = f.state.Only(f.Group)
	a := f.state.Groups[0]
	a.Master = cmp.Or(a.Master, assess.ForSwitchover(f.state.Records, f.Group).Master)
	if a.Master == nil {
		return nil, fmt.Errorf("%w: group %q has no known master: %s", switchover.ErrRefused, f.Group, a.Reason)
	}
	nodes := []string{a.Master.Node}
	for _, r := range a.Replicas {
		nodes = append(nodes, r.Node)
	}
	if err := cmp.Or(f.checkFrom(nodes), f.checkTarget()); err != nil {
		return nil, err
	}
	from := a.Master.Node
	if f.From != "" && f.From != from || f.To == from {
		return f.unchanged(from)
	}
	question := fmt.Sprintf("The master of %s is on %s (%s). Writes will be paused until the server on %s is master.\nContinue?",
		f.Group, from, a.Master.Addr, cmp.Or(f.To, "another node"))
	if err := f.s.Confirm(ctx, f.Yes, question); err != nil {
		return nil, err
	}
	if !f.Wait {
		return f.submitOnly(ctx, f.request(from))
	}
	op, err := f.s.RunOperation(ctx, f.state, f.request(from), f.Timeout+switchoverTimeout)
	if !admin.IsDone(op) {
		return nil, err
	}
	result, err := switchover.DecodeResult(op)
	if result.Group == "" {
		return nil, cmp.Or(err, fmt.Errorf("operation %s was not carried out: %s", op.ID, op.Outcome))
	}
	return f.finish(ctx, result, err)
}

func (f *failoverRun) finish(ctx context.Context, result decide.Result, err error) (*FailoverResult, error) {
	if err == nil {
		f.awaitSyncs(ctx, &result, f.Timeout)
	}
	return &FailoverResult{Group: &result}, switchoverError(result, err)
}

// awaitSyncs continues the wait for a healthy group while a server makes progress, and updates result. The operation
// itself has ended, so that it blocks no other.
func (f *failoverRun) awaitSyncs(ctx context.Context, result *decide.Result, timeout time.Duration) {
	if result.Whole {
		return
	}
	began := time.Now()
	state, err := f.awaitHealthy(ctx, result.Group, began, timeout)
	if err == nil && f.extended(state, result.Group, timeout) && f.failedChecks(state, result.Group) == "" {
		result.Whole, result.Why = true, ""
		result.WholeMS += time.Since(began).Milliseconds()
	}
}

func (f *failoverRun) extended(state admin.State, group string, timeout time.Duration) bool {
	return timeout > 0 && f.s.UsesDefault("timeout") && state.Records.AdvancedWithin(timeout, group)
}

func (f *failoverRun) submitOnly(ctx context.Context, op fleet.Operation) (*FailoverResult, error) {
	entry, err := f.s.SubmitOnly(ctx, f.state, op)
	if err != nil {
		return nil, err
	}
	return &FailoverResult{Operation: entry}, nil
}

// unchanged reports that the master need not move, or fails if the group is unhealthy.
func (f *failoverRun) unchanged(master string) (*FailoverResult, error) {
	for _, c := range fleetstatus.New(f.state.Records, f.state.Groups).Failed() {
		if !slices.Contains(switchover.Tolerated(f.state.Records, f.Group, f.Force), c.Name) {
			return nil, fmt.Errorf("%w: group %q is not healthy:\n  %s: %s; expected: %s",
				switchover.ErrRefused, f.Group, c.Name, c.Seen, c.Want)
		}
	}
	change := decide.Move{Fleet: f.s.Fleet, Group: f.Group, At: time.Now(), MasterBefore: master, MasterAfter: master,
		Forced: []string{}}
	return &FailoverResult{Group: &decide.Result{Move: change, Whole: true, Warnings: []string{}}}, nil
}

// checkTarget refuses a --to whose server cannot become the master.
func (f *failoverRun) checkTarget() error {
	if f.To == "" {
		return nil
	}
	var nodes []string
	for _, i := range decide.Instances(f.state.Records, f.Group, fleet.KindRedis) {
		nodes = append(nodes, i.Node)
	}
	if len(nodes) > 0 && !slices.Contains(nodes, f.To) {
		return admin.Usagef("--to %s: group %s has no server on that node; its servers are on %s", f.To, f.Group, strings.Join(nodes, ", "))
	}
	if why := decide.WhyNotTarget(f.state.Records, assess.ForSwitchover(f.state.Records, f.Group), f.To); why != "" {
		return fmt.Errorf("%w: %s", switchover.ErrRefused, why)
	}
	return nil
}

// checkFrom refuses a --from that names none of the nodes with a server of the group.
func (f *failoverRun) checkFrom(nodes []string) error {
	if f.From != "" && !slices.Contains(nodes, f.From) {
		return admin.Usagef("--from %s: group %s has no server on that node%s", f.From, f.Group, admin.DidYouMean(f.From, nodes))
	}
	return nil
}
