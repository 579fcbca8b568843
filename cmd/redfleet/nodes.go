package main

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func newNodes() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes of a fleet and their instances",
		Long: `Lists every node that reports to Consul or appears in the spec, with its address, zone, engines, agent status and
instances. This command is read-only.`,
		Example: `  redfleet nodes
  redfleet nodes -o json | jq -r '.nodes[] | select(.ok | not) | .name'`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, err := conn.load(cmd.Context())
			if err != nil {
				return err
			}
			doc := fleetstatus.NewNodes(w.name, w.world)
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), doc)
			}
			return view.Nodes(cmd.OutOrStdout(), doc, style(cmd.OutOrStdout()))
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}
