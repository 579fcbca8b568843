package main

import "github.com/spf13/cobra"

func newNode() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:     "node",
		Short:   "Remove or replace nodes",
		Example: `  redfleet node remove n3 --replace-with n4`,
	})
	cmd.AddCommand(newNodeRemove())
	return cmd
}
