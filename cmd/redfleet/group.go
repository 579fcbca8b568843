package main

import "github.com/spf13/cobra"

func newGroup() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "group",
		Short: "Open a group to a token of its own, or take it out of a fleet",
		Example: `  redfleet group policy sessions
  redfleet group remove sessions`,
	})
	cmd.AddCommand(newGroupPolicy(), newGroupRemove(), newGroupPurge())
	return cmd
}
