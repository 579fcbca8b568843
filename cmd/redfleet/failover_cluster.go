package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// shardsSwitched is the JSON output of failover for a cluster.
type shardsSwitched struct {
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

// reportsRefreshIn is how long the agents' reports may still show a link as down that has reconnected.
const reportsRefreshIn = 2 * time.Second

// failoverShards runs failover for a cluster, which requires a coordinator.
func (f *drillFlags) failoverShards(cmd *cobra.Command, o rehearsal.Options, w world) error {
	c := shardfailover.Look(w.world, o.Group)
	if len(c.Shards) == 0 {
		return fmt.Errorf("%w: the cluster is not serving yet; see: redfleet status %s", rehearsal.ErrRefused, o.Group)
	}
	r, err := f.shardRequest(o, w.world.Groups[o.Group].Cluster, c)
	if err != nil {
		return err
	}
	if f.unwell(w, o.Group) != "" {
		if w, err = f.awaitHealthy(cmd.Context(), o.Group, reportsRefreshIn); err != nil {
			return err
		}
		c = shardfailover.Look(w.world, o.Group)
	}
	if why := f.unwell(w, o.Group); why != "" {
		return fmt.Errorf("%w: group %q is not healthy (--force CHECK ignores a check):\n  %s", rehearsal.ErrRefused, o.Group, why)
	}
	d := shardsSwitched{Fleet: o.Fleet, Group: o.Group, Shards: []shardfailover.Move{}, Whole: true, Warnings: []string{}}
	if len(c.Due(r)) == 0 {
		return f.showShards(cmd, d)
	}
	if err := f.agreedShards(cmd, c, r); err != nil {
		return err
	}
	if r, err = askCoordinator(cmd, &f.conn, w, r, o.Timeout+time.Duration(len(c.Due(r)))*movesIn); r.Result == nil {
		return err
	}
	d.Operation, d.Shards = r.ID, shardfailover.Moves(r)
	if err == nil {
		err = f.awaitShards(cmd.Context(), o, &d)
	} else {
		d.Whole, d.Why = false, "not every master was moved"
	}
	return errors.Join(f.showShards(cmd, d), err)
}

// shardRequest builds the request from the flags.
func (f *drillFlags) shardRequest(o rehearsal.Options, l *fleet.Layout, c shardfailover.Cluster) (fleet.Request, error) {
	r := shardfailover.New(ulid.Make().String(), o.Who, time.Now(), o.Group, slices.Compact(slices.Sorted(slices.Values(f.shards)))...)
	r.Node, r.To, r.Force = f.from, f.to, o.Force
	switch {
	case f.all && len(f.shards) > 0:
		return r, usagef("use --shard or --all, not both")
	case !f.all && len(f.shards) == 0 && f.from == "":
		return r, usagef("%s is a cluster: select the masters to move with --shard N, --from NODE or --all; redfleet status %[1]s shows the shards", o.Group)
	case f.to != "" && !slices.Contains(l.Seated(), f.to):
		return r, usagef("--to %s: group %s has no server on that node; its servers are on %s", f.to, o.Group, strings.Join(l.Seated(), ", "))
	}
	for _, n := range f.shards {
		if err := knownShard(l, o.Group, "shard", n); err != nil {
			return r, err
		}
	}
	for _, s := range c.Shards {
		if f.all && (s.Master == nil || shardfailover.Owns(s)) {
			r.Cluster.Shards = append(r.Cluster.Shards, s.Number)
		}
	}
	return r, f.knowsFrom(o.Group, l.Seated())
}

func knownShard(l *fleet.Layout, group, flag string, number int) error {
	if _, known := l.Shard(number); known {
		return nil
	}
	var numbers []string
	for _, s := range l.Shards {
		numbers = append(numbers, strconv.Itoa(s.Number))
	}
	return usagef("--%s %d: %s has no such shard; it has %s", flag, number, group, strings.Join(numbers, ", "))
}

// agreedShards prints the planned moves and prompts for confirmation. It fails on obstacles that
// waiting cannot clear.
func (f *drillFlags) agreedShards(cmd *cobra.Command, c shardfailover.Cluster, r fleet.Request) error {
	var lines []string
	for _, number := range c.Due(r) {
		switch m, lasts := c.Plan(r, number); {
		case m.Error == "":
			lines = append(lines, fmt.Sprintf("  shard %d: from %s to %s", number, m.From, m.To))
		case lasts > 0:
			lines = append(lines, fmt.Sprintf("  shard %d: within %s, because %s", number, lasts, m.Error))
		default:
			return fmt.Errorf("%w: shard %d: %s", rehearsal.ErrRefused, number, m.Error)
		}
	}
	question := fmt.Sprintf("These masters of %s will be switched over one at a time, briefly pausing each shard's writes.\n%s\nContinue?", c.Spec.Name, strings.Join(lines, "\n"))
	if !f.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
	}
	return nil
}

// unwell lists the failed checks that were not forced. It ignores master placement, which the
// failover changes.
func (f *drillFlags) unwell(w world, group string) string {
	var lines []string
	for _, c := range fleetstatus.New(w.world, w.groups, group).Failed() {
		if c.Name != cluster.CheckMasters && !slices.Contains(rehearsal.Tolerated(w.world, group, f.force), c.Name) {
			lines = append(lines, fmt.Sprintf("%s: %s; expected: %s", c.Name, c.Seen, c.Want))
		}
	}
	return strings.Join(lines, "\n  ")
}

// awaitHealthy polls until no check fails or the time is up, and returns the last state.
func (f *drillFlags) awaitHealthy(ctx context.Context, group string, timeout time.Duration) (world, error) {
	for end := time.Now().Add(timeout); ; time.Sleep(250 * time.Millisecond) {
		if w, err := f.conn.loadGroup(ctx, group); err != nil || f.unwell(w, group) == "" || time.Now().After(end) {
			return w, err
		}
	}
}

// awaitShards waits until the cluster is healthy and warns if masters are poorly spread.
func (f *drillFlags) awaitShards(ctx context.Context, o rehearsal.Options, d *shardsSwitched) error {
	w, err := f.awaitHealthy(ctx, o.Group, o.Timeout)
	if err != nil {
		return err
	}
	d.Why = f.unwell(w, o.Group)
	if d.Whole = d.Why == ""; !d.Whole {
		return switchedAs(drill.Switched{Move: drill.Move{Group: o.Group}, Why: d.Why}, nil)
	}
	for _, c := range fleetstatus.New(w.world, w.groups, o.Group).Failed() {
		if c.Name == cluster.CheckMasters {
			d.Warnings = append(d.Warnings, c.Seen+"; the coordinator rebalances the masters after a minute; use redfleet drain to keep them off a node")
		}
	}
	return nil
}

func (f *drillFlags) showShards(cmd *cobra.Command, d shardsSwitched) error {
	if f.out.json() {
		return writeJSON(cmd.OutOrStdout(), d)
	}
	var lines []string
	for _, m := range d.Shards {
		if m.Moved && m.Held > 0 {
			lines = append(lines, fmt.Sprintf("%s; writes were paused for at most %d ms", m, m.Held.Std().Milliseconds()))
		} else if m.Moved {
			lines = append(lines, m.String())
		}
	}
	if d.Operation == "" {
		lines = []string{"no master needs to move; nothing was changed"}
	}
	for _, line := range append(lines, d.Warnings...) {
		fmt.Fprintln(cmd.OutOrStdout(), line)
	}
	return nil
}

// moveShard moves a shard's master for a drill.
func (f *drillFlags) moveShard(cmd *cobra.Command, w world, o rehearsal.Options) (drill.Switched, error) {
	r := shardfailover.New(ulid.Make().String(), o.Who, time.Now(), o.Group, o.Shard)
	r.Node, r.Force = o.From, o.Force
	_, err := askCoordinator(cmd, &f.conn, w, r, o.Timeout+movesIn)
	return drill.Switched{}, err
}

// askCoordinator submits r and waits for it, withdrawing it if it has not started in time.
func askCoordinator(cmd *cobra.Command, conn *connection, w world, r fleet.Request, timeout time.Duration) (fleet.Request, error) {
	if leader := w.world.Leader; leader != nil && *leader == "" {
		return r, &exitError{exitUnreachable, errors.New("no coordinator is leader, and this command requires one; nothing was changed; " +
			"start a coordinator")}
	}
	client, err := conn.client()
	if err != nil {
		return r, err
	}
	defer client.Close()
	if r, err = conn.request(cmd.Context(), w.name, r); err != nil {
		return r, err
	}
	r, err = followRequest(cmd.Context(), client, w.name, r, timeout, func(r fleet.Request, words string) {
		if r.Waits != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), words)
		}
	}, func(fleet.Request) bool { return false })
	if r.Phase == fleet.RequestMade && withdraw(context.WithoutCancel(cmd.Context()), rehearsal.Options{Client: client, Fleet: w.name}, r) == nil {
		return r, &exitError{exitUnreachable, errors.New("no coordinator started the operation, so it was withdrawn; nothing was changed")}
	}
	return r, err
}

func (w world) isCluster(group string) bool {
	if w.world.Spec == nil {
		return false
	}
	g, _ := w.world.Spec.Spec.Group(group)
	return g.Topology == fleet.Cluster
}

// checkShard requires --shard for a cluster and rejects it otherwise.
func (f *drillFlags) checkShard(cmd *cobra.Command, w world, group string) error {
	switch given, l := cmd.Flags().Changed("shard"), w.world.Groups[group].Cluster; {
	case given && l != nil:
		return knownShard(l, group, "shard", f.shard)
	case l != nil:
		return usagef("%s is a cluster: select a master with --shard N; redfleet status %[1]s shows the shards", group)
	case given:
		return usagef("group %s is not a cluster, or has not been created yet; omit --shard", group)
	}
	return nil
}
