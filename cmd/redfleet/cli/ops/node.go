package ops

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func newDrain(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).Drain, printDrain, cmdutil.Options{}, &cobra.Command{
		Use:   "drain NODE",
		Short: "Prepare a node for maintenance by moving its masters elsewhere",
		Long: `Performs a switchover for every master on a node, and waits until the node is safe to shut down. The node stays drained
until redfleet undrain, even across reboots: its servers are not promoted, no new instances start on it, and rolling
restarts leave its groups alone. Its replicas and sentinels keep running, and start again after a reboot.

A drain is refused if a group would lose its sentinel quorum, its master, or the replicas that it needs to accept
writes. Other drained nodes count as down. --skip GROUP accepts this for one group and leaves its master in place.
A cluster is checked per shard, and can still elect a replica on the drained node after a crash.

The command does not prompt and is safe to repeat. The coordinator does the work, even if this command exits.

Exit codes: 0 the node is safe to shut down (with --wait=false, only submitted) · 1 refused · 3 a switchover may have
lost writes · 6 not completed within --deadline, no coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet drain n1 && ssh root@n1 systemctl reboot
  redfleet drain n1 --deadline 2m --skip scratch`,
		ValidArgsFunction: cmdutil.CompleteFirst(func(w admin.State) []cobra.Completion { return w.World.KnownNodes() }),
	})
}

func newUndrain(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).Undrain, printDrain, cmdutil.Options{}, &cobra.Command{
		Use:   "undrain NODE",
		Short: "Return a drained node to service",
		Long: `Makes the servers of a drained node eligible for promotion again, and waits until they are in sync and its sentinels
are reachable. You can then drain the next node. Masters are not moved back; use redfleet failover GROUP --to NODE
for that. In a cluster, the coordinator rebalances the masters automatically.

Exit codes: 0 the node is back in service (with --wait=false, only submitted) · 6 not back within --deadline, no
coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet undrain n1
  redfleet undrain n1 --deadline 30m && redfleet drain n2`,
		ValidArgsFunction: cmdutil.CompleteFirst(func(w admin.State) []cobra.Completion {
			return slices.DeleteFunc(w.World.KnownNodes(), func(node string) bool { return !w.World.Drained(node) })
		}),
	})
}

func printDrain(t *cmdutil.Terminal, r *admin.DrainResult) error {
	if t.Failed {
		return nil
	}
	return t.Lines(r.Outcome)
}

func newNode(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:     "node",
		Short:   "List, drain, remove or replace nodes",
		Example: `  redfleet node remove n3 --replace-with n4`,
	}, newNodeRemove(app))
}

func newNodeRemove(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *admin.NodeRemoval) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, (*admin.Client).NodeRemove, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from all its groups, or replace it",
		Long: `Decommissions a node by removing it from all its groups. With --replace-with, a node that has already joined takes
over its data and sentinels. The command shows the changes and prompts for confirmation.

If the node is online, its instances are stopped. No files are deleted. The remaining sentinels are then reset one at
a time, at least 30 s apart, and only while the master is healthy and the other sentinels could promote a replica.
The coordinator performs these steps, so they continue after this command exits.

If NODE is online and runs a master, the removal requires --failover. This first performs a switchover, as
redfleet failover does, without losing acknowledged writes.

In a cluster, the node's instances are recreated on the other nodes or on its replacement. Once they are in sync, its
masters are switched over, with or without --failover.

A new host that reuses the old node name needs no command. If its address differs and other nodes run version 0.1.0
agents, use "remove NODE --replace-with NODE" to make the sentinels forget the old address.

Exit codes: 0 submitted, or completed with --wait · 1 refused · 5 the spec was changed concurrently, or another
operation is queued or is changing the members · 6 cannot reach Consul, or --timeout expired.`,
		Example: `  redfleet node remove n3 --replace-with n4 --wait
  redfleet node remove n3                  # without a replacement
  redfleet node remove n1 --failover       # n1 is a master
  redfleet node remove n3 --yes -o json`,
		ValidArgsFunction: cobra.NoFileCompletions,
	})
}
