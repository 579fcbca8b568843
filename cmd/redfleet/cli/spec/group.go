package spec

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/security"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
)

func newGroup(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "group",
		Short: "List groups, print a group's ACL policy, remove a group, or purge its data",
		Example: `  redfleet group policy sessions
  redfleet group remove sessions`,
	}, security.GroupPolicy(), newGroupRemove(app), newGroupPurge(app))
}

func newGroupRemove(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *removal.Removal) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, (*admin.Client).GroupRemove, render, cmdutil.Options{}, &cobra.Command{
		Use:   "remove GROUP",
		Short: "Stop a group and remove it from the fleet, keeping its data files",
		Long: `Stops all instances of a group, sentinels and replicas first and the master last, and removes the group from the Consul
catalog and the spec. The command shows what it will stop and prompts for confirmation.

The data directories are kept and listed. A later group with the same name reuses that data. To start empty, run
redfleet group purge first, or choose another name. A generated password is deleted with the group, so clients of a
recreated group need the new one. A cluster keeps its slots and masters, so it must be recreated with the same number
of shards and the nodes that have its data.

The coordinator does the work, even if this command exits. An offline node applies the removal when it returns.

Exit codes: 0 submitted (with --wait, completed) · 1 refused · 2 not confirmed · 5 the spec was changed concurrently ·
6 Consul is unreachable, or --timeout expired.`,
		Example: `  redfleet group remove sessions --wait
  redfleet group remove sessions --yes -o json`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newGroupPurge(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *admin.PurgeResult) error { return t.Lines(r.Outcome) }
	return cmdutil.Define(app, (*admin.Client).GroupPurge, render, cmdutil.Options{}, &cobra.Command{
		Use:   "purge GROUP",
		Short: "Delete the data files of a removed group",
		Long: `Deletes the data directories of a group that was removed with redfleet group remove. This cannot be undone. The command
lists the nodes that have data, and prompts you to type the group's name.

An offline node keeps its copy; run the command again when its agent is back.

Exit codes: 0 submitted (with --wait, completed), or nothing to delete · 1 refused · 2 not confirmed ·
6 Consul is unreachable, or --timeout expired.`,
		Example: `  redfleet group purge sessions --wait
  redfleet group purge sessions --yes -o json`,
	})
}
