package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/lab"
)

func newLabStart() *cobra.Command {
	var flags labFlags
	cmd := &cobra.Command{
		Use:   "start NODE",
		Short: "Start the agent, coordinator and proxy of a node again",
		Long: `Starts the node's agent, and its coordinator and proxy if it has them. The agent then starts Redis and Sentinel
according to its goal. A master that was replaced rejoins as a replica.`,
		Example:           `  redfleet lab start n1`,
		Args:              args("NODE"),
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
