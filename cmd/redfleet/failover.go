package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newFailover() *cobra.Command {
	f := &drillFlags{}
	cmd := &cobra.Command{
		Use:   "failover GROUP",
		Short: "Move the master of a group to another node, and lose no write",
		Long: `Moves the master of a group to another node, for work on the master's machine. No acknowledged write is lost:
writes are held until every replica that could be promoted has them all, one sentinel was asked for a failover,
most sentinels name the new master, and the old one is its replica. Writes wait meanwhile, for about a third of a
second.

Sentinel chooses the new master. With --to NODE it is that one: its replica is preferred until the sentinels have
seen that, which takes up to 10 s in which writes go on. NODE must have a replica that is in step, and must not be
drained. Where it has the master already there is nothing to do.

The coordinator does it, so that this command may end before. Where none leads the command does it itself, but
for --to. While one leads the role operator is enough, also in this group alone (redfleet role policy), and
needs no key.

With --from NODE it does so only where the master is on NODE. Where it is on another one already, and the group
is well, there is nothing to do, which is good too: NODE may then be worked on.

Where it cannot be done so, nothing is changed: a check of redfleet verify fails (--force CHECK passes over it),
most sentinels do not agree, one is in TILT, a replica that could be promoted lags or does not answer, or
down_after is below 3 s.

In a cluster say which masters move: --shard N, --from NODE for those of a node, or --all. They move one after the
other, and only a coordinator does it. A shard that has just failed over waits for up to four node timeouts.

Exit codes: 0 done, and whole again, or nothing to do · 1 refused, nothing was changed, or not led to --to ·
2 shown, and not agreed to · 3 writes may have been lost, or Sentinel decides · 5 a drill or failover is under
way · 6 not whole in time, interrupted while it goes on, or Consul cannot be reached.`,
		Example: `  redfleet failover sessions
  redfleet failover sessions --to n2
  redfleet failover shop --shard 2
  redfleet failover sessions --from n1 --yes && ssh root@n1 systemctl reboot`,
		Args:              args("GROUP"),
		ValidArgsFunction: completeGroups(&f.conn),
		RunE:              func(cmd *cobra.Command, args []string) error { return f.failover(cmd, args[0]) },
	}
	f.usual(cmd)
	cmd.Flags().StringVar(&f.from, "from", "", "`NODE` that the master moves away from; nothing is done where it is elsewhere")
	cmd.Flags().StringVar(&f.to, "to", "", "`NODE` that the master moves to; nothing is done where it is there")
	cmd.Flags().IntSliceVar(&f.shards, "shard", nil, "`NUMBER` of a cluster's shard whose master moves; repeatable")
	cmd.Flags().BoolVar(&f.all, "all", false, "move the master of every shard of a cluster")
	for _, name := range []string{"from", "to"} {
		namesOf(cmd, name, "servers")
	}
	return cmd
}

func (f *drillFlags) failover(cmd *cobra.Command, group string) error {
	if err := f.checkTo(cmd); err != nil {
		return err
	}
	o, err := f.options(cmd, drill.Failover, group)
	if err != nil {
		return err
	}
	defer o.Client.Close()
	defer lostOutput()()
	w, err := f.conn.loadGroup(cmd.Context(), group)
	if err == nil && w.isCluster(group) {
		return f.failoverShards(cmd, o, w)
	}
	if err == nil && w.group(group) == nil && (f.all || len(f.shards) > 0) {
		return usagef("group %s is no cluster, and has one master; leave --shard and --all out", group)
	}
	if err == nil && f.conn.holder != nil {
		return f.byCoordinator(cmd, o, w)
	}
	var noKey error
	if !errors.Is(err, consul.ErrDenied) {
		o.Key, noKey = f.conn.loadKey()
	}
	var found rehearsal.Finding
	if err = cmp.Or(noKey, err); err == nil {
		err = f.canLeadTo(w, group)
	}
	if err == nil {
		found, err = f.fit(cmd, o)
	}
	// A token that may submit requests for the group needs neither key nor secret.
	if f.conn.holder == nil && w.group(group) == nil && (noKey != nil || errors.Is(err, consul.ErrDenied)) {
		f.conn.filed = true
		if w, err := f.conn.loadNow(cmd.Context()); err == nil {
			return f.byCoordinator(cmd, o, w)
		}
	}
	if err != nil {
		return err
	}
	if err := f.knowsFrom(group, found.Nodes()); err != nil {
		return err
	}
	if found.Elsewhere(f.from) != nil || found.Master.Node == f.to {
		return f.show(cmd, rehearsal.Idle(o, found))
	}
	if err := f.agreed(cmd, &o, found); err != nil {
		return err
	}
	return f.move(cmd, o)
}

// move runs the confirmed switchover and prints the result.
func (f *drillFlags) move(cmd *cobra.Command, o rehearsal.Options) error {
	d, err := moveMaster(cmd.Context(), o, cmd.ErrOrStderr())
	switch {
	case errors.Is(err, rehearsal.ErrLocked):
		return &exitError{exitLocked, err}
	case f.from != "" && errors.Is(err, rehearsal.ErrElsewhere): // the master has already moved
		found, err := rehearsal.Look(cmd.Context(), o)
		if err != nil {
			return err
		}
		return f.show(cmd, rehearsal.Idle(o, found))
	}
	if d.Group == "" {
		return err
	}
	return errors.Join(f.show(cmd, d), switchedAs(d, err))
}

// checkTo rejects a --to that is combined with --from or empty, as from an unset variable.
func (f *drillFlags) checkTo(cmd *cobra.Command) error {
	switch {
	case f.to == "" && cmd.Flags().Changed("to"):
		return usagef("--to is empty; give it the name of a node, or leave it out")
	case f.to != "" && f.from != "":
		return usagef("give --from or --to, not both: --to moves the master from wherever it is")
	}
	return nil
}

// canLeadTo refuses a --to whose server cannot become the master.
func (f *drillFlags) canLeadTo(w world, group string) error {
	if f.to == "" {
		return nil
	}
	var nodes []string
	for _, s := range failover.Instances(w.world, group, fleet.KindRedis) {
		nodes = append(nodes, s.Node)
	}
	if len(nodes) > 0 && !slices.Contains(nodes, f.to) {
		return usagef("--to %s: group %s has no server on a node of that name; it has them on %s", f.to, group, strings.Join(nodes, ", "))
	}
	if why := failover.CannotLead(w.world, group, f.to); why != "" {
		return fmt.Errorf("%w: %s", rehearsal.ErrRefused, why)
	}
	return nil
}

// knowsFrom refuses a --from that names none of the nodes with a server of the group.
func (f *drillFlags) knowsFrom(group string, nodes []string) error {
	if f.from != "" && !slices.Contains(nodes, f.from) {
		return usagef("--from %s: group %s has no server on a node of that name%s", f.from, group, didYouMean(f.from, nodes))
	}
	return nil
}

func (f *drillFlags) show(cmd *cobra.Command, d drill.Switched) error {
	if f.out.json() {
		return writeJSON(cmd.OutOrStdout(), d)
	}
	for _, line := range d.Summary() {
		fmt.Fprintln(cmd.OutOrStdout(), line)
	}
	return nil
}

// switchedAs returns the exit error for a switchover that was started.
func switchedAs(d drill.Switched, err error) error {
	switch {
	case errors.Is(err, switchover.ErrLeft), errors.Is(err, switchover.ErrLapsed):
		return &exitError{exitCheckFailed, err}
	case err != nil:
		return err
	case !d.Whole:
		return &exitError{exitUnreachable, fmt.Errorf("group %s is not whole in the time given (--timeout): %s", d.Group, d.Why)}
	}
	return nil
}
