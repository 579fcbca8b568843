// Package ops defines the commands that operate running groups, clusters, nodes and sites.
package ops

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{
		newFailover(app), newRestart(app), newDrain(app), newUndrain(app), newNode(app), newCluster(app), newSite(app), newDrill(app),
	}
}

func newRestart(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, ops.Restart, cmdutil.Nothing[operation.Entry], cmdutil.Options{TextInAPI: true}, &cobra.Command{
		Use:   "restart GROUP...",
		Short: "Perform a rolling restart without losing acknowledged writes",
		Long: `The coordinator performs a rolling restart without changing any settings. One replica (the canary) restarts first and
must stay healthy for --soak. The other replicas follow, and the master restarts last, after a switchover. A cluster
restarts node by node: a node's masters are switched over, then its servers restart. Sentinels keep running, except
adopted ones that are still under their old units: those restart last, one at a time, and move to redfleet's units.

Before each restart, the group's checks must pass, except drift, read-only and a cluster's masters check. A group whose
memory is full can be restarted too. No save may be in progress, and the node must have enough free disk space and
memory. After each restart, errors, latency and disk speed must return to their previous levels.
Otherwise the rollout halts; use redfleet operations to see the reason and to resume it.

While a node of a group is drained, its restart waits. redfleet operations abort ends a restart before its next server.

Exit codes: 0 submitted, or completed with --wait · 1 refused or halted · 2 not confirmed · 5 the spec was changed
concurrently · 6 --timeout expired, or cannot reach Consul.`,
		Example: `  redfleet restart sessions --wait
  redfleet restart --all --soak 10m --max-unavailable 2 --yes
  redfleet restart --all --masters-together 30s --notice 10m`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newFailover(app *cmdutil.App) *cobra.Command {
	options := cmdutil.Options{Key: true, Documents: []any{switchover.Result{}, ops.ShardFailover{}, operation.Entry{}}}
	cmd := cmdutil.Define(app, ops.Failover, printFailover, options, &cobra.Command{
		Use:   "failover GROUP",
		Short: "Perform a switchover without losing acknowledged writes",
		Long: `Performs a switchover (planned failover): moves a group's master to another node, for example before maintenance. No
acknowledged write is lost. Writes are paused for about 0.3 s, until every promotable replica has caught up, one
sentinel has started the failover, a majority of sentinels report the new master, and the old master is its replica.

Sentinel chooses the new master unless you pass --to NODE. That node's replica is then given priority, and writes
continue for up to 10 s until the sentinels notice. NODE must have a replica that is in sync, and must not be drained.
If it already has the master, nothing is done.

If the group has a preferred_master, a preferred replica is chosen when possible, and a master that is elsewhere
returns after a wait. A master that you move with --to stays until you run failover --release, or until it fails or is
moved again. --from does not keep the master away from a node; use redfleet drain for that.

In a synchronous group, the agents promote a replica of the in-sync set, and the sentinels only announce it.

The coordinator does the work, even if this command exits. If no coordinator is leader, the command performs the
switchover itself, except with --to. With a leader, you need no key, only the role operator in the fleet or in this
group (see redfleet role policy).

With --from NODE, the master moves only if it is on NODE. If it is already elsewhere and the group is healthy, the
command succeeds without changes, and maintenance on NODE can begin.

The switchover is refused if a check of redfleet verify fails (--force CHECK ignores it), no majority of sentinels
agrees, a sentinel is in TILT mode, a promotable replica is lagging or not responding, or down_after is below 3 s.

In a cluster, select the masters with --shard N, --from NODE or --all. They move one at a time, and a coordinator is
required. A shard that has just failed over waits for up to four node timeouts.

Exit codes: 0 completed and healthy again, nothing to do, or submitted with --wait=false · 1 refused, nothing was
changed, or the new master is not the --to node · 2 not confirmed · 3 writes may have been lost, or Sentinel was left to
finish · 5 a drill or switchover is in progress · 6 not healthy in time, interrupted while the switchover continues,
or Consul is unreachable.`,
		Example: `  redfleet failover sessions
  redfleet failover sessions --to n2
  redfleet failover sessions --release
  redfleet failover shop --shard 2
  redfleet failover sessions --from n1 --yes && ssh root@n1 systemctl reboot`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
	for _, name := range []string{"from", "to"} {
		_ = cmd.RegisterFlagCompletionFunc(name, cmdutil.Complete(serverNodes)) // the flag exists
	}
	return cmd
}

// serverNodes returns the server nodes of the group named by the first argument.
func serverNodes(state admin.State, args []string) (nodes []cobra.Completion) {
	if len(args) > 0 {
		t, _ := switchover.TargetOf(state.Records, state.Name, args[0])
		for _, m := range t.Servers {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

func printFailover(t *cmdutil.Terminal, r *ops.FailoverResult) error {
	var lines []string
	switch {
	case r.Group != nil:
		return printOutcome(t, r.Group.Summary()...)
	case r.Cluster == nil:
		return nil
	case r.Cluster.Operation == "":
		lines = []string{"no master needs to move; nothing was changed"}
	}
	for _, m := range r.Cluster.Shards {
		if m.Moved && m.Held > 0 {
			lines = append(lines, fmt.Sprintf("%s; writes were paused for at most %d ms", m, m.Held.Std().Milliseconds()))
		} else if m.Moved {
			lines = append(lines, m.String())
		}
	}
	return printOutcome(t, append(lines, r.Cluster.Warnings...)...)
}

// printOutcome ignores a failed write, because exit code 1 would tell a script that no master has moved.
func printOutcome(t *cmdutil.Terminal, lines ...string) error {
	_ = t.Lines(lines...)
	return nil
}

func newDrain(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, ops.Drain, printDrain, cmdutil.Options{}, &cobra.Command{
		Use:   "drain NODE",
		Short: "Prepare a node for maintenance by moving its masters elsewhere",
		Long: `Performs a switchover for every master on a node, and waits until the node is safe to shut down. The node stays drained
until redfleet undrain, even across reboots: Sentinel does not promote its servers, no new instances start on it, and
rolling restarts leave its groups alone. Its replicas and sentinels keep running, and start again after a reboot.

A drain is refused if a group would lose its sentinel quorum, its master, or the replicas that it needs to accept
writes. Other drained nodes count as down. --skip GROUP accepts this for one group and leaves its master in place.
A cluster is checked per shard. A drain is also refused if an adopted server on the node still runs under its old unit,
or if another Consul server has failed and Consul needs this node's server for its quorum.

If a known engine bug may have changed a group's replicas, they are first compared with their master. The drain stops
if one differs. --skip-gate copies promotes it anyway.

If a master fails, a cluster or a synchronous group can still promote a replica on the drained node.

The command does not prompt and is safe to repeat. The coordinator does the work, even if this command exits.

Exit codes: 0 the node is safe to shut down (with --wait=false, only submitted) · 1 refused · 3 a switchover may have
lost writes · 6 not completed within --deadline, no coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet drain n1 && ssh root@n1 systemctl reboot
  redfleet drain n1 --deadline 2m --skip scratch`,
		ValidArgsFunction: cmdutil.CompleteFirst(func(state admin.State) []cobra.Completion { return state.Records.KnownNodes() }),
	})
}

func newUndrain(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Define(app, ops.Undrain, printDrain, cmdutil.Options{}, &cobra.Command{
		Use:   "undrain NODE",
		Short: "Return a drained node to service",
		Long: `Makes the servers of a drained node eligible for promotion again, and waits until they are in sync and its sentinels
are reachable. You can then drain the next node. Masters are not moved back; use redfleet failover GROUP --to NODE
for that. In a cluster, or a group with a preferred_master, the coordinator moves them automatically.

Exit codes: 0 the node is back in service (with --wait=false, only submitted) · 6 not back within --deadline, no
coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet undrain n1
  redfleet undrain n1 --deadline 30m && redfleet drain n2`,
		ValidArgsFunction: cmdutil.CompleteFirst(func(state admin.State) []cobra.Completion {
			return slices.DeleteFunc(state.Records.KnownNodes(), func(node string) bool { return !state.Records.Drained(node) })
		}),
	})
	for _, flag := range []string{"ignore-consul", "skip-gate"} { // they affect only drain, which has the same request
		_ = cmd.Flags().MarkHidden(flag)
	}
	return cmd
}

func printDrain(t *cmdutil.Terminal, r *ops.DrainResult) error {
	if t.Failed {
		return nil
	}
	return printOutcome(t, r.Outcome)
}

func newNode(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:     "node",
		Short:   "Remove or replace a node",
		Example: `  redfleet node remove n3 --replace-with n4`,
	}, newNodeRemove(app))
}

func newNodeRemove(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *ops.NodeRemoval) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, ops.NodeRemove, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from all its groups, or replace it",
		Long: `Decommissions a node by removing it from all its groups. With --replace-with, a node that has already joined takes
over its data and sentinels. The command shows the changes and prompts for confirmation.

If the node is online, its instances are stopped. No files are deleted. The remaining sentinels are then reset one at
a time, and only while the master is healthy and the other sentinels could promote a replica.
The coordinator performs these steps, so they continue after this command exits.

If NODE is online and runs a master, the removal requires --failover. This first performs a switchover, as
redfleet failover does, without losing acknowledged writes.

In a cluster, the node's instances are recreated on the other nodes or on its replacement. Once they are in sync, its
masters are switched over, with or without --failover.

A new host that reuses the old node name needs no command.

Exit codes: 0 submitted, or completed with --wait · 1 refused · 2 not confirmed · 5 the spec was changed concurrently,
or another operation is queued or is changing the members · 6 cannot reach Consul, or --timeout expired.`,
		Example: `  redfleet node remove n3 --replace-with n4 --wait
  redfleet node remove n3                  # without a replacement
  redfleet node remove n1 --failover       # n1 is a master
  redfleet node remove n3 --yes -o json`,
		ValidArgsFunction: cobra.NoFileCompletions,
	})
}
