package ops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

// ShardFailover is the JSON output of failover for a cluster.
type ShardFailover struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Operation is empty if there was nothing to do. Whole is true if `verify` passed afterwards; otherwise Why has the
	// reason.
	Operation string               `json:"operation"`
	Shards    []shardfailover.Move `json:"shards"`
	Whole     bool                 `json:"whole"`
	Why       string               `json:"why"`
	Warnings  []string             `json:"warnings"`
}

// reportDelay is how long the agents' reports may still show a link as down that has reconnected.
const reportDelay = 2 * time.Second

// switchShards runs failover for a cluster, which requires a coordinator.
func (f *failoverRun) switchShards(ctx context.Context) (*FailoverResult, error) {
	state := f.state
	if why := state.Records.Dormant(f.Group); why != "" {
		return nil, fmt.Errorf("%w: %s", switchover.ErrRefused, why)
	}
	c := shardfailover.ClusterOf(state.Records, f.Group)
	if len(c.Shards) == 0 {
		return nil, fmt.Errorf("%w: the cluster is not serving yet; see: redfleet status %s", switchover.ErrRefused, f.Group)
	}
	op, err := f.shardRequest(state.Records.Groups[f.Group].Cluster, c)
	if err != nil {
		return nil, err
	}
	if f.failedChecks(state, f.Group) != "" {
		if state, err = f.awaitHealthy(ctx, f.Group, time.Now().Add(reportDelay), 0); err != nil {
			return nil, err
		}
		c = shardfailover.ClusterOf(state.Records, f.Group)
	}
	if why := f.failedChecks(state, f.Group); why != "" {
		return nil, fmt.Errorf("%w: group %q is not healthy (--force CHECK ignores a check):\n  %s", switchover.ErrRefused, f.Group, why)
	}
	d := ShardFailover{Fleet: f.s.Fleet, Group: f.Group, Shards: []shardfailover.Move{}, Whole: true, Warnings: []string{}}
	if len(c.Due(op)) == 0 {
		return &FailoverResult{Cluster: &d}, nil
	}
	if err := f.confirmShards(ctx, c, op); err != nil {
		return nil, err
	}
	if !f.Wait {
		return f.submitOnly(ctx, op)
	}
	if op, err = f.s.RunOperation(ctx, state, op, f.Timeout+time.Duration(len(c.Due(op)))*switchoverTimeout); op.Result == nil {
		return nil, err
	}
	d.Operation, d.Shards = op.ID, shardfailover.Moves(op)
	if err == nil {
		err = f.awaitShards(ctx, &d)
	} else {
		d.Whole, d.Why = false, "not every master was moved"
	}
	return &FailoverResult{Cluster: &d}, err
}

// shardRequest builds the request from the flags.
func (f *failoverRun) shardRequest(l *fleet.Layout, c shardfailover.Cluster) (fleet.Operation, error) {
	op := shardfailover.New(ulid.Make().String(), f.s.Caller.Name, time.Now(), f.Group,
		slices.Compact(slices.Sorted(slices.Values(f.Shards)))...)
	op.Node, op.To, op.Force, op.SkipGates = f.From, f.To, f.Force, f.SkipGates
	switch {
	case f.All && len(f.Shards) > 0:
		return op, admin.Usagef("use --shard or --all, not both")
	case !f.All && len(f.Shards) == 0 && f.From == "":
		return op, admin.Usagef("%s is a cluster: select the masters to move with --shard N, --from NODE or --all; "+
			"redfleet status %[1]s shows the shards", f.Group)
	case f.To != "" && !slices.Contains(l.OccupiedNodes(), f.To):
		return op, admin.Usagef("--to %s: group %s has no server on that node; its servers are on %s", f.To, f.Group,
			strings.Join(l.OccupiedNodes(), ", "))
	}
	for _, n := range f.Shards {
		if err := checkShardExists(l, f.Group, "shard", n); err != nil {
			return op, err
		}
	}
	for _, s := range c.Shards {
		if f.All && (s.Master == nil || shardfailover.Owns(s)) {
			op.Cluster.Shards = append(op.Cluster.Shards, s.Number)
		}
	}
	return op, f.checkFrom(l.OccupiedNodes())
}

func checkShardExists(l *fleet.Layout, group, flag string, number int) error {
	if _, known := l.Shard(number); known {
		return nil
	}
	var numbers []string
	for _, s := range l.Shards {
		numbers = append(numbers, strconv.Itoa(s.Number))
	}
	return admin.Usagef("--%s %d: %s has no such shard; it has %s", flag, number, group, strings.Join(numbers, ", "))
}

// confirmShards prints the planned moves and prompts for confirmation. It fails on obstacles that
// waiting cannot clear.
func (f *failoverRun) confirmShards(ctx context.Context, c shardfailover.Cluster, op fleet.Operation) error {
	var lines []string
	for _, number := range c.Due(op) {
		switch m, lasts := c.Plan(op, number); {
		case m.Error == "":
			lines = append(lines, fmt.Sprintf("  shard %d: from %s to %s", number, m.From, m.To))
		case lasts > 0:
			lines = append(lines, fmt.Sprintf("  shard %d: within %s, because %s", number, lasts, m.Error))
		default:
			return fmt.Errorf("%w: shard %d: %s", switchover.ErrRefused, number, m.Error)
		}
	}
	question := fmt.Sprintf("These masters of %s will be switched over one at a time, briefly pausing each shard's writes.\n%s\nContinue?", c.Spec.Name, strings.Join(lines, "\n"))
	return f.s.Confirm(ctx, f.Yes, question)
}

// failedChecks lists the failed checks that were not forced. It ignores master placement, which the
// failover changes.
func (f *failoverRun) failedChecks(state admin.State, group string) string {
	var lines []string
	for _, c := range fleetstatus.New(state.Records, state.Groups, group).Failed() {
		if c.Name != cluster.CheckMasters && !slices.Contains(switchover.Tolerated(state.Records, group, f.Force), c.Name) {
			lines = append(lines, fmt.Sprintf("%s: %s; expected: %s", c.Name, c.Seen, c.Want))
		}
	}
	return strings.Join(lines, "\n  ")
}

// awaitHealthy polls until no check fails or the time is up, and returns the last state. Unless the timeout is
// explicit, it continues after end while a server has made progress within idle.
func (f *failoverRun) awaitHealthy(ctx context.Context, group string, end time.Time, idle time.Duration) (admin.State, error) {
	for ; ; time.Sleep(250 * time.Millisecond) {
		state, err := f.s.LoadGroup(ctx, group)
		if err != nil || f.failedChecks(state, group) == "" || time.Now().After(end) && !f.extended(state, group, idle) {
			return state, err
		}
	}
}

// awaitShards waits until the cluster is healthy and warns if masters are poorly spread.
func (f *failoverRun) awaitShards(ctx context.Context, d *ShardFailover) error {
	state, err := f.awaitHealthy(ctx, f.Group, time.Now().Add(f.Timeout), f.Timeout)
	if err != nil {
		d.Whole, d.Why = false, err.Error()
		return err
	}
	d.Why = f.failedChecks(state, f.Group)
	d.Whole = d.Why == ""
	if !d.Whole {
		return switchoverError(decide.Result{Move: decide.Move{Group: f.Group}, Why: d.Why}, nil)
	}
	for _, c := range fleetstatus.New(state.Records, state.Groups, f.Group).Failed() {
		if c.Name == cluster.CheckMasters {
			d.Warnings = append(d.Warnings, c.Seen+"; the coordinator rebalances the masters after a minute; use redfleet drain to keep them off a node")
		}
	}
	if places := cluster.ZonesAtRisk(assess.Cluster(state.Records, f.Group)); len(places) > 0 && len(d.Warnings) == 0 {
		d.Warnings = append(d.Warnings, "the cluster would not survive the loss of "+text.Either(places)+
			" now; the coordinator rebalances the masters after a minute")
	}
	return nil
}
