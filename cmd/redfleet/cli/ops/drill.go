package ops

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/admin/param"
	machine "github.com/redfleet/redfleet/agent/drill"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

func newDrill(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Parent(&cobra.Command{
		Use:   "drill",
		Short: "Rehearse a failure on a live group, and measure what clients see",
		Long: `Rehearses a failure on a live group: a switchover, a master crash, or a network partition that isolates the master.
Two test clients each send 50 writes per second, using Sentinel, to keys with the prefix redfleet:drill, which are
deleted afterwards. The drill reports how long writes were unavailable, which acknowledged writes were lost, and
when the group was healthy again.

In a cluster, the drill targets the master of one shard (--shard), and the clients write to that shard.

In a group with synchronous durability, more clients write through the proxies on the group's nodes, and those named
with --proxy. The drill fails if a write that a proxy has acknowledged is lost.

The failure also affects your applications.`,
		Example: `  redfleet drill failover sessions
  redfleet drill kill sessions --via 'ssh root@{node}'
  redfleet drill isolate sessions --for 20s
  redfleet drill kill shop --shard 2`,
	}, newDrillAct())
	for _, kind := range drill.Kinds() {
		cmd.AddCommand(newDrillOf(app, kind))
	}
	return cmd
}

func newDrillOf(app *cmdutil.App, kind drill.Kind) *cobra.Command {
	var via string
	var partition time.Duration
	do := func(ctx context.Context, c *admin.Client, r ops.DrillRequest, ui admin.UI) (*ops.DrillResult, error) {
		r.Kind, r.Via, r.Partition, r.Lab = kind, via, partition, lab.DirOf(os.Getenv("REDFLEET_AGENT_CONFIG"))
		return ops.Drill(ctx, c, r, ui)
	}
	cmd := cmdutil.Define(app, do, printDrill, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   string(kind) + " GROUP",
		Short: map[drill.Kind]string{drill.Failover: "Rehearse a switchover", drill.Kill: "Kill the master process to rehearse a failover", drill.Isolate: "Isolate the master's node with a temporary network partition"}[kind],
		Long: map[drill.Kind]string{
			drill.Failover: `Performs a switchover like redfleet failover, without losing acknowledged writes: pauses writes on the master, requests
a failover from one sentinel, makes the old master a replica, and waits until the group is healthy.`,
			drill.Kill: `Kills the master process (SIGKILL) and waits until the group is healthy. This needs root on the master's node, which
agents do not provide. Use --via to run the command there; otherwise it is printed for you to run. In a lab, the
drill kills the process itself.`,
			drill.Isolate: `Partitions the master's node from the group's other servers and sentinels for the duration of --for, while clients can
still reach it, and waits until the group is healthy. The partition expires automatically, even if redfleet crashes.
This needs root on that node. Use --via to run the command there; otherwise it is printed for you to run. Run the drill
from a host outside the group, because the group's other nodes lose their connection to the master.`,
		}[kind] + `

The drill is refused if a check of redfleet verify fails (--force CHECK ignores it), no majority of sentinels agrees,
a sentinel is in TILT mode, or no replica can be promoted.

Exit codes: 0 completed and healthy again · 1 refused or failed · 2 not confirmed · 3 a guarantee was violated ·
5 a drill or switchover is in progress · 6 not healthy in time, or Consul is unreachable.`,
		Example: map[drill.Kind]string{
			drill.Failover: "  redfleet drill failover sessions\n  redfleet drill failover sessions --yes -o json",
			drill.Kill:     "  redfleet drill kill sessions --via 'ssh root@{node}'\n  redfleet drill kill sessions          # shows what to run on the master's node",
			drill.Isolate:  "  redfleet drill isolate sessions --for 20s --via 'ssh root@{address}'",
		}[kind],
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
	if kind.OnNode() {
		cmd.Flags().StringVar(&via, "via", "", "`COMMAND` prefix for running as root on the master's node, containing {node} or {address}")
		param.MarkLocal(cmd.Flags(), "via")
	}
	if kind == drill.Isolate {
		param.DurationVar(cmd.Flags(), &partition, "for", drill.DefaultIsolation, "duration of the partition")
	}
	return cmd
}

func printDrill(t *cmdutil.Terminal, r *ops.DrillResult) (err error) {
	if r.Done {
		err = view.History(t.Out, r.Checked, t.Style())
	}
	return errors.Join(err, t.Lines(r.Summary()...))
}

// actDocument is the JSON of `drill act`.
type actDocument struct {
	Node     string           `json:"node"`
	Instance fleet.InstanceID `json:"instance"`
	// PID is the killed process. For is the duration of the partition.
	PID int            `json:"pid,omitempty"`
	For fleet.Duration `json:"for,omitempty"`
}

func newDrillAct() *cobra.Command {
	var out cmdutil.Format
	var config string
	var cut time.Duration
	var yes bool
	var shard int
	cmd := &cobra.Command{
		Use:   "act kill|isolate GROUP",
		Short: "Inject a drill's failure on this node, as root",
		Long: `Runs the part of a drill that must happen on the master's node. kill sends SIGKILL to the local server of GROUP. isolate
blocks traffic in both directions between this node and the group's other servers and sentinels, for the duration of
--for. Nothing is measured: redfleet drill kill or isolate does that, and tells you when to run this command.

isolate requires nft. The partition expires automatically, even if redfleet or your connection dies: the kernel rules
time out, and a systemd timer removes the table. To end it immediately, run: nft delete table inet redfleet_drill

Exit codes: 0 completed · 1 refused or failed · 2 not confirmed.`,
		Example: `  redfleet drill act kill sessions
  redfleet drill act isolate sessions --for 20s --yes`,
		Args: cmdutil.ExactArgs("kill|isolate", "GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind := drill.Kind(args[0])
			if !kind.OnNode() {
				return admin.Usagef("unknown action %q%s; use kill or isolate", args[0], admin.DidYouMean(args[0], []string{string(drill.Kill), string(drill.Isolate)}))
			}
			if out.JSON() && !yes {
				return cmdutil.CannotPrompt()
			}
			if err := ops.CheckPartition(cut); err != nil {
				return err
			}
			cfg, err := specfile.ReadAgent(cmdutil.AgentFile(cmd, config))
			if err != nil {
				return err
			}
			g, err := machine.Instance(cfg, args[1], shard)
			if err != nil {
				return err
			}
			if err := cmdutil.Confirm(cmd, yes, fmt.Sprintf("%s %s on %s?", kind, g.ID, cfg.Node)); err != nil {
				return err
			}
			doc := actDocument{Node: cfg.Node, Instance: g.ID}
			if kind == drill.Isolate {
				if err := machine.Isolate(cmd.Context(), cfg, g, cut, effect.New(nil)); err != nil {
					return err
				}
				doc.For = fleet.Duration(cut)
				return out.Printf(cmd, doc, "%s is isolated from its peers in group %s for %s\n", cfg.Node, g.Group, cut)
			}
			if doc.PID, err = machine.Kill(cmd.Context(), cfg, g, effect.New(nil)); err != nil {
				return err
			}
			return out.Printf(cmd, doc, "killed %s on %s (pid %d)\n", g.ID, cfg.Node, doc.PID)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/agent.toml")
	param.DurationVar(cmd.Flags(), &cut, "for", drill.DefaultIsolation, "with isolate: duration of the partition")
	cmd.Flags().IntVar(&shard, "shard", 0, "`NUMBER` of the server's shard, in a cluster")
	cmdutil.YesFlag(cmd, &yes)
	out.AddFlag(cmd)
	return cmd
}
