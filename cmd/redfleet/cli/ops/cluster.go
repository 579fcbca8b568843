package ops

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func newCluster(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "cluster",
		Short: "Scale, rebalance and repair a Redis Cluster online",
		Example: `  redfleet cluster scale shop --shards 6
  redfleet cluster repair shop`,
	}, newClusterScale(app), newClusterRebalance(app), newClusterMove(app), newClusterRemove(app), newClusterRepair(app))
}

// scalingExits is the help footer of commands that scale a cluster or move slots.
const scalingExits = `

The command shows its plan and prompts for confirmation. The coordinator does the work, even if this command exits. Use
"redfleet operations" to follow, pause or resume it.

Exit codes: 0 submitted (with --wait, completed), or nothing to change · 1 refused or halted · 2 not confirmed ·
5 the spec was changed concurrently · 6 Consul is unreachable, or --timeout expired.`

// defineScaling defines a command that changes the size or slots of a cluster. movesSlots adds --key.
func defineScaling[Request any](
	app *cmdutil.App, do cmdutil.Func[Request, ops.ScalingResult], movesSlots bool, cmd *cobra.Command,
) *cobra.Command {
	cmd.Long, cmd.ValidArgsFunction = cmd.Long+scalingExits, cmdutil.CompleteGroups
	render := func(t *cmdutil.Terminal, r *ops.ScalingResult) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, do, render, cmdutil.Options{Key: movesSlots}, cmd)
}

func newClusterScale(app *cmdutil.App) *cobra.Command {
	return defineScaling(app, ops.ClusterScale, true, &cobra.Command{
		Use:   "scale GROUP",
		Short: "Change the shards, replicas or nodes of a running cluster",
		Long: `Updates the spec and scales the cluster to match. Values that you omit stay the same. First, new instances start and
sync. If the number of shards changed, resharding then moves the fewest slots that give each shard an equal number.
Finally, departing masters are switched over and unneeded instances are stopped. Their directories are kept.

--instances sets how many instances a node may run. Without it, each server needs one core and its maxmemory. A new
scaling operation replaces one that is in progress. Update your spec file too, or the next apply reverts the change;
"redfleet spec show" prints the current spec.`,
		Example: `  redfleet cluster scale shop --shards 6 --dry-run
  redfleet cluster scale shop --shards 4 --replicas 2 --wait
  redfleet cluster scale shop --shards 4 --nodes n1,n2,n3,n4 --keys-per-second 20000`,
	})
}

func newClusterRebalance(app *cmdutil.App) *cobra.Command {
	return defineScaling(app, ops.ClusterRebalance, true, &cobra.Command{
		Use:   "rebalance GROUP",
		Short: "Rebalance a cluster's shards by slots, memory or load",
		Long: `Moves slots until the shards have the same number of slots, or about the same memory usage or load.

Memory and load are measured on the masters from this host, which needs the fleet key. CLUSTER SLOT-STATS is used if
the engine collects these statistics. Otherwise, memory is estimated with MEMORY USAGE on some keys of each slot, and
load with MONITOR, which slows the master down for --sample or 100,000 commands. Shards within 5% of each other are
not rebalanced. A single slot cannot be split.`,
		Example: `  redfleet cluster rebalance shop
  redfleet cluster rebalance shop --by memory --dry-run
  redfleet cluster rebalance shop --by load --sample 10s --wait`,
	})
}

func newClusterMove(app *cmdutil.App) *cobra.Command {
	return defineScaling(app, ops.ClusterMove, true, &cobra.Command{
		Use:   "move GROUP --slots A-B --to SHARD",
		Short: "Move a range of slots to another shard",
		Long:  `Reshards a cluster online by migrating slots and their keys from their current owners to one shard.`,
		Example: `  redfleet cluster move shop --slots 100-199 --to 3
  redfleet cluster move shop --slots 42,7000-7099 --to 1 --keys-per-second 5000 --wait`,
	})
}

func newClusterRemove(app *cmdutil.App) *cobra.Command {
	return defineScaling(app, ops.ClusterRemove, false, &cobra.Command{
		Use:   "remove GROUP SHARD",
		Short: "Remove a shard that owns no slots",
		Long: `Removes one shard and lowers the number of shards in the spec. A shard that owns slots is refused; move them first with
"redfleet cluster move". Its instances are stopped and removed from the cluster. Their directories are kept.`,
		Example: `  redfleet cluster move shop --slots 4096-8191 --to 1 --wait
  redfleet cluster remove shop 2`,
	})
}

func newClusterRepair(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, ops.ClusterRepair, printRepair, cmdutil.Options{}, &cobra.Command{
		Use:   "repair GROUP",
		Short: "Repair a cluster, and list the options if data could be lost",
		Long: `The coordinator queries every instance of the cluster and makes the repairs that cannot lose data: open slots, unowned
slots, keys on the wrong master, and instances that disagree. It also does this automatically, within seconds.

If a repair could lose data, the command stops and lists each option with what it loses. Run it again with the flag of
the option that you choose. Bringing the failed node back is always preferable.

Exit codes: 0 nothing left to repair · 1 problems remain, or the repair failed · 2 a choice is required or was not
confirmed · 6 not completed within --timeout, no coordinator is leader, or Consul is unreachable.`,
		Example: `  redfleet cluster repair shop
  redfleet cluster repair shop --promote n4:6379 --promote n5:6379
  redfleet cluster repair shop --give-up 3 --yes`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printRepair(t *cmdutil.Terminal, r *ops.RepairResult) error {
	var lines []string
	for _, f := range r.Repaired {
		lines = append(lines, "repaired: "+f.What+": "+f.Repair)
	}
	for _, f := range r.Left {
		lines = append(lines, "not repaired: "+f.What)
		for _, fix := range f.Ways {
			lines = append(lines, "  "+fix.Flag, "      loses "+fix.Loses)
		}
	}
	if r.Checked && len(r.Left) == 0 {
		lines = append(lines, "each slot of "+r.Group+" has one owner, none is open, and all reachable instances agree")
	}
	return t.Lines(lines...)
}
