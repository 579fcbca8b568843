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
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newFailover() *cobra.Command {
	f := &drillFlags{}
	cmd := &cobra.Command{
		Use:   "failover GROUP",
		Short: "Perform a switchover without losing acknowledged writes",
		Long: `Performs a switchover (planned failover): moves a group's master to another node, for example before maintenance. No
acknowledged write is lost. Writes are paused for about 0.3 s, until every promotable replica has caught up, one
sentinel has started the failover, a majority of sentinels report the new master, and the old master is its replica.

Sentinel chooses the new master unless you pass --to NODE. That node's replica is then given priority, and writes
continue for up to 10 s until the sentinels notice. NODE must have a replica that is in sync, and must not be drained.
If it already has the master, nothing is done.

The coordinator does the work, even if this command exits. If no coordinator is leader, the command performs the
switchover itself, except with --to. With a leader, you need no key, only the role operator in the fleet or in this
group (see redfleet role policy).

With --from NODE, the master moves only if it is on NODE. If it is already elsewhere and the group is healthy, the
command succeeds without changes, and maintenance on NODE can begin.

The switchover is refused if a check of redfleet verify fails (--force CHECK ignores it), no majority of sentinels
agrees, a sentinel is in TILT mode, a promotable replica is lagging or not responding, or down_after is below 3 s.

In a cluster, select the masters with --shard N, --from NODE or --all. They move one at a time, and a coordinator is
required. A shard that has just failed over waits for up to four node timeouts.

Exit codes: 0 completed and healthy again, or nothing to do · 1 refused, nothing was changed, or the new master is not
the --to node · 2 not confirmed · 3 writes may have been lost, or Sentinel was left to finish · 5 a drill or switchover
is in progress · 6 not healthy in time, interrupted while the switchover continues, or Consul is unreachable.`,
		Example: `  redfleet failover sessions
  redfleet failover sessions --to n2
  redfleet failover shop --shard 2
  redfleet failover sessions --from n1 --yes && ssh root@n1 systemctl reboot`,
		Args:              args("GROUP"),
		ValidArgsFunction: completeGroups(&f.conn),
		RunE:              func(cmd *cobra.Command, args []string) error { return f.failover(cmd, args[0]) },
	}
	f.usual(cmd)
	cmd.Flags().StringVar(&f.from, "from", "", "move the master off `NODE`; does nothing if it is elsewhere")
	cmd.Flags().StringVar(&f.to, "to", "", "move the master to `NODE`; does nothing if it is already there")
	cmd.Flags().IntSliceVar(&f.shards, "shard", nil, "`NUMBER` of the cluster shard to switch over; repeatable")
	cmd.Flags().BoolVar(&f.all, "all", false, "switch over every shard of a cluster")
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
		return usagef("group %s is not a cluster and has only one master; omit --shard and --all", group)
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
		return usagef("--to is empty; specify a node or omit the flag")
	case f.to != "" && f.from != "":
		return usagef("use --from or --to, not both: --to moves the master from wherever it is")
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
		return usagef("--to %s: group %s has no server on that node; its servers are on %s", f.to, group, strings.Join(nodes, ", "))
	}
	if why := failover.CannotLead(w.world, group, f.to); why != "" {
		return fmt.Errorf("%w: %s", rehearsal.ErrRefused, why)
	}
	return nil
}

// knowsFrom refuses a --from that names none of the nodes with a server of the group.
func (f *drillFlags) knowsFrom(group string, nodes []string) error {
	if f.from != "" && !slices.Contains(nodes, f.from) {
		return usagef("--from %s: group %s has no server on that node%s", f.from, group, didYouMean(f.from, nodes))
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
		return &exitError{exitUnreachable, fmt.Errorf("group %s did not become healthy within --timeout: %s", d.Group, d.Why)}
	}
	return nil
}
