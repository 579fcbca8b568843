// Package inspect defines the commands that show the state and history of a fleet.
//
// It is not a supported Go API.
package inspect

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{
		newStatus(app), newVerify(app), newNodes(app), newOperations(app), newEvents(app), newReplay(app), newAudit(app), newNotify(),
	}
}

func newStatus(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).Status, printStatus, cmdutil.Options{SVG: true}, &cobra.Command{
		Use:   "status [GROUP]",
		Short: "Show the groups of a fleet: state, master, replicas, sentinels",
		Long: `Shows each group's state and the reason for it, its master, replication status, sentinels and proxies, and a cluster's
shards and slots. The status is computed from the records in Consul, so it is available even if all coordinators are
down. This command is read-only.

With GROUP, shows only that group, and a group-scoped token is sufficient (redfleet group policy).`,
		Example: `  redfleet status
  redfleet status sessions --watch
  redfleet status -o svg > fleet.svg
  redfleet status -o json | jq -r '.groups[].master.addr'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printStatus(t *cmdutil.Terminal, status *fleetstatus.Status) error {
	switch {
	case t.Format == "svg" && t.Watching:
		return admin.Usagef("-o svg draws a snapshot and cannot be combined with --watch")
	case t.Format == "svg":
		return view.SVG(t.Out, *status)
	}
	err := errors.Join(view.Status(t.Out, *status, t.Style()), view.Leader(t.Out, *status, t.Style()))
	if err == nil && t.Watching {
		err = t.Printf("\n")
	}
	return err
}

func newVerify(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).Verify, cmdutil.Table(view.Verdict), cmdutil.Options{}, &cobra.Command{
		Use:   "verify [GROUP]",
		Short: "Run the health checks for a fleet or one group",
		Long: `Runs the named health checks for each group: roles, replication links and IDs, the sentinels' views, quorum, passwords,
proxies and their virtual address. It also fails if a daemon runs a deleted binary. Each check shows what was observed
and how long ago. With --wait, the checks repeat until all pass. This command is read-only.

Exit codes: 0 all checks passed · 3 a check failed · 6 cannot read from Consul.`,
		Example: `  redfleet verify
  redfleet verify sessions --wait --timeout 2m
  redfleet verify -o json | jq '.checks[] | select(.ok | not)'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newNodes(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, (*admin.Client).Nodes, cmdutil.Table(view.Nodes), cmdutil.Options{}, &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes of a fleet and their instances",
		Long: `Lists every node that reports to Consul or appears in the spec, with its address, zone, engines, agent status and
instances. This command is read-only.`,
		Example: `  redfleet nodes
  redfleet nodes -o json | jq -r '.nodes[] | select(.ok | not) | .name'`,
	})
}
