package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/coordinator/switchover/planned"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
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
	o, w := f.o, f.state
	if why := w.World.Dormant(o.Group); why != "" {
		return nil, fmt.Errorf("%w: %s", planned.ErrRefused, why)
	}
	c := shardfailover.Look(w.World, o.Group)
	if len(c.Shards) == 0 {
		return nil, fmt.Errorf("%w: the cluster is not serving yet; see: redfleet status %s", planned.ErrRefused, o.Group)
	}
	r, err := f.shardRequest(o, w.World.Groups[o.Group].Cluster, c)
	if err != nil {
		return nil, err
	}
	if f.failedChecks(w, o.Group) != "" {
		if w, err = f.awaitHealthy(ctx, o.Group, reportDelay); err != nil {
			return nil, err
		}
		c = shardfailover.Look(w.World, o.Group)
	}
	if why := f.failedChecks(w, o.Group); why != "" {
		return nil, fmt.Errorf("%w: group %q is not healthy (--force CHECK ignores a check):\n  %s", planned.ErrRefused, o.Group, why)
	}
	d := ShardFailover{Fleet: o.Fleet, Group: o.Group, Shards: []shardfailover.Move{}, Whole: true, Warnings: []string{}}
	if len(c.Due(r)) == 0 {
		return &FailoverResult{Cluster: &d}, nil
	}
	if err := f.confirmShards(ctx, c, r); err != nil {
		return nil, err
	}
	if !f.Wait {
		return f.submitOnly(ctx, r)
	}
	if r, err = f.s.runOperation(ctx, w, r, o.Timeout+time.Duration(len(c.Due(r)))*switchoverTimeout); r.Result == nil {
		return nil, err
	}
	d.Operation, d.Shards = r.ID, shardfailover.Moves(r)
	if err == nil {
		err = f.awaitShards(ctx, o, &d)
	} else {
		d.Whole, d.Why = false, "not every master was moved"
	}
	return &FailoverResult{Cluster: &d}, err
}

// shardRequest builds the request from the flags.
func (f *failoverRun) shardRequest(o planned.Options, l *fleet.Layout, c shardfailover.Cluster) (fleet.Operation, error) {
	r := shardfailover.New(ulid.Make().String(), o.Who, time.Now(), o.Group, slices.Compact(slices.Sorted(slices.Values(f.Shards)))...)
	r.Node, r.To, r.Force = f.From, f.To, o.Force
	switch {
	case f.All && len(f.Shards) > 0:
		return r, Usagef("use --shard or --all, not both")
	case !f.All && len(f.Shards) == 0 && f.From == "":
		return r, Usagef("%s is a cluster: select the masters to move with --shard N, --from NODE or --all; redfleet status %[1]s shows the shards", o.Group)
	case f.To != "" && !slices.Contains(l.OccupiedNodes(), f.To):
		return r, Usagef("--to %s: group %s has no server on that node; its servers are on %s", f.To, o.Group, strings.Join(l.OccupiedNodes(), ", "))
	}
	for _, n := range f.Shards {
		if err := checkShardExists(l, o.Group, "shard", n); err != nil {
			return r, err
		}
	}
	for _, s := range c.Shards {
		if f.All && (s.Master == nil || shardfailover.Owns(s)) {
			r.Cluster.Shards = append(r.Cluster.Shards, s.Number)
		}
	}
	return r, f.checkFrom(l.OccupiedNodes())
}

func checkShardExists(l *fleet.Layout, group, flag string, number int) error {
	if _, known := l.Shard(number); known {
		return nil
	}
	var numbers []string
	for _, s := range l.Shards {
		numbers = append(numbers, strconv.Itoa(s.Number))
	}
	return Usagef("--%s %d: %s has no such shard; it has %s", flag, number, group, strings.Join(numbers, ", "))
}

// confirmShards prints the planned moves and prompts for confirmation. It fails on obstacles that
// waiting cannot clear.
func (f *failoverRun) confirmShards(ctx context.Context, c shardfailover.Cluster, r fleet.Operation) error {
	var lines []string
	for _, number := range c.Due(r) {
		switch m, lasts := c.Plan(r, number); {
		case m.Error == "":
			lines = append(lines, fmt.Sprintf("  shard %d: from %s to %s", number, m.From, m.To))
		case lasts > 0:
			lines = append(lines, fmt.Sprintf("  shard %d: within %s, because %s", number, lasts, m.Error))
		default:
			return fmt.Errorf("%w: shard %d: %s", planned.ErrRefused, number, m.Error)
		}
	}
	question := fmt.Sprintf("These masters of %s will be switched over one at a time, briefly pausing each shard's writes.\n%s\nContinue?", c.Spec.Name, strings.Join(lines, "\n"))
	return f.s.confirm(ctx, f.Yes, question)
}

// failedChecks lists the failed checks that were not forced. It ignores master placement, which the
// failover changes.
func (f *failoverRun) failedChecks(w State, group string) string {
	var lines []string
	for _, c := range fleetstatus.New(w.World, w.Groups, group).Failed() {
		if c.Name != cluster.CheckMasters && !slices.Contains(planned.Tolerated(w.World, group, f.Force), c.Name) {
			lines = append(lines, fmt.Sprintf("%s: %s; expected: %s", c.Name, c.Seen, c.Want))
		}
	}
	return strings.Join(lines, "\n  ")
}

// awaitHealthy polls until no check fails or the time is up, and returns the last state.
func (f *failoverRun) awaitHealthy(ctx context.Context, group string, timeout time.Duration) (State, error) {
	for end := time.Now().Add(timeout); ; time.Sleep(250 * time.Millisecond) {
		if w, err := f.s.LoadGroup(ctx, group); err != nil || f.failedChecks(w, group) == "" || time.Now().After(end) {
			return w, err
		}
	}
}

// awaitShards waits until the cluster is healthy and warns if masters are poorly spread.
func (f *failoverRun) awaitShards(ctx context.Context, o planned.Options, d *ShardFailover) error {
	w, err := f.awaitHealthy(ctx, o.Group, o.Timeout)
	if err != nil {
		return err
	}
	d.Why = f.failedChecks(w, o.Group)
	if d.Whole = d.Why == ""; !d.Whole {
		return switchoverError(drill.Switched{Move: drill.Move{Group: o.Group}, Why: d.Why}, nil)
	}
	for _, c := range fleetstatus.New(w.World, w.Groups, o.Group).Failed() {
		if c.Name == cluster.CheckMasters {
			d.Warnings = append(d.Warnings, c.Seen+"; the coordinator rebalances the masters after a minute; use redfleet drain to keep them off a node")
		}
	}
	return nil
}
