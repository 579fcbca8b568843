package main

import "github.com/spf13/cobra"

func newGroup() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "group",
		Short: "Print a group's ACL policy, remove a group, or purge its data",
		Example: `  redfleet group policy sessions
  redfleet group remove sessions`,
	})
	cmd.AddCommand(newGroupPolicy(), newGroupRemove(), newGroupPurge())
	return cmd
}
