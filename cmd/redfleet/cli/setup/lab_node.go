package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func newLabKill() *cobra.Command {
	var flags labFlags
	var only string
	cmd := &cobra.Command{
		Use:   "kill NODE",
		Short: "Simulate a crash by killing a node's processes (SIGKILL)",
		Long: `Simulates a power loss by sending SIGKILL to all processes of a lab node, or to one component with --only.
Processes of other nodes are never killed.`,
		Example: `  redfleet lab kill n1
  redfleet lab kill n1 --only redis`,
		Args:              cmdutil.ExactArgs("NODE"),
		ValidArgsFunction: flags.completeNodes,
		RunE: func(cmd *cobra.Command, args []string) error {
			if only != "" && !slices.Contains(lab.Parts(), only) {
				return admin.Usagef("unknown part %q%s; valid values are %s", only, admin.DidYouMean(only, lab.Parts()), strings.Join(lab.Parts(), ", "))
			}
			return flags.with(cmd, func(l *lab.Lab) error {
				ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second)
				defer cancel()
				killed, err := l.Kill(ctx, args[0], lab.Part(only))
				for _, p := range killed {
					fmt.Fprintf(cmd.OutOrStdout(), "killed %s on %s (pid %d)\n", p.Name, p.Node, p.PID)
				}
				if err == nil && len(killed) == 0 {
					fmt.Fprintf(cmd.OutOrStdout(), "no matching process was running on %s\n", args[0])
				}
				return err
			})
		},
	}
	flags.flags(cmd)
	cmd.Flags().StringVar(&only, "only", "", "kill only this `PART`: redis, sentinel, agent, coordinator or proxy")
	cmdutil.Choices(cmd, "only", lab.Parts())
	return cmd
}

func newLabStart() *cobra.Command {
	var flags labFlags
	cmd := &cobra.Command{
		Use:   "start NODE",
		Short: "Start the agent, coordinator and proxy of a node again",
		Long: `Starts the node's agent, and its coordinator and proxy if it has them. The agent then starts Redis and Sentinel
according to its goal. A master that was replaced rejoins as a replica.`,
		Example:           `  redfleet lab start n1`,
		Args:              cmdutil.ExactArgs("NODE"),
		ValidArgsFunction: flags.completeNodes,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.with(cmd, func(l *lab.Lab) error {
				started, err := l.Start(cmd.Context(), args[0])
				for _, p := range started {
					fmt.Fprintf(cmd.OutOrStdout(), "started %s (pid %d)\n", p.Name, p.PID)
				}
				if err == nil && len(started) == 0 {
					fmt.Fprintf(cmd.OutOrStdout(), "redfleet is already running on %s\n", args[0])
				}
				return err
			})
		},
	}
	flags.flags(cmd)
	return cmd
}
