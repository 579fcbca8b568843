package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/lab"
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
		Args:              args("NODE"),
		ValidArgsFunction: flags.completeNodes,
		RunE: func(cmd *cobra.Command, args []string) error {
			if only != "" && !isPart(only) {
				return usagef("unknown part %q%s; valid values are %s", only, didYouMean(only, lab.Parts()), strings.Join(lab.Parts(), ", "))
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
	choices(cmd, "only", lab.Parts())
	return cmd
}

func isPart(word string) bool {
	for _, p := range lab.Parts() {
		if p == word {
			return true
		}
	}
	return false
}
