package setup

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/consul"
)

func newMaintain(app *cmdutil.App) *cobra.Command {
	do := func(ctx context.Context, c *admin.Client, r deploy.MaintainRequest, ui admin.UI) (*deploy.MaintainResult, error) {
		if err := consul.ForgetEnvironment(); err != nil { // it may belong to another fleet
			return nil, err
		}
		return deploy.Maintain(ctx, c.Caller, r, ui)
	}
	render := func(t *cmdutil.Terminal, result *deploy.MaintainResult) error {
		return view.Maintenance(t.Out, *result, t.Failed)
	}
	return cmdutil.Define(app, do, render, cmdutil.Options{Offline: true}, &cobra.Command{
		Use:   "maintain DIR",
		Short: "Patch and reboot the hosts of a fleet, one at a time",
		Long: `Takes the hosts in DIR/hosts.toml one at a time: drains the host, runs the command as root, reboots if asked to, waits
until the host and its Consul server are healthy, and undrains it. At the end, the masters return to where they were, or
to their preferred_master. A host that somebody else has drained stays drained.

It needs a healthy fleet, keeps Consul's quorum, and stops at the first failure. It stops before the reboot if the command
has changed a group's engine series or removed its pinned version. Run it again to continue. It never asks for
confirmation, and refuses to run twice at once.

The command runs in sh, without a terminal or input, and continues if the connection is lost.

Exit codes: 0 done · 1 refused, or the command failed · 4 a health, quorum or engine check stopped the run · 5 another
run is in progress · 6 cannot reach a host or Consul, timed out, or interrupted.`,
		Example: `  redfleet maintain shop --run 'apt-get update && apt-get -y upgrade' --reboot-if-needed
  redfleet maintain shop --run 'dnf -y upgrade' --reboot --dry-run
  redfleet maintain shop --run true --reboot      # only reboot`,
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
	})
}
