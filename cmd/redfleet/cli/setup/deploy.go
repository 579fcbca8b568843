package setup

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// defineRemote defines a command that works on the hosts of a fleet directory. Consul's variables are ignored, because
// they may belong to another fleet.
func defineRemote[Request any](app *cmdutil.App, run func(context.Context, admin.Caller, Request, admin.UI) (*deploy.Result, error),
	show func(io.Writer, deploy.Result) error, cmd *cobra.Command) *cobra.Command {
	cmd.ValidArgsFunction = func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return nil, cobra.ShellCompDirectiveFilterDirs
	}
	do := func(ctx context.Context, c *admin.Client, r Request, ui admin.UI) (*deploy.Result, error) {
		if err := consul.ForgetEnvironment(); err != nil {
			return nil, err
		}
		return run(ctx, c.Caller, r, ui)
	}
	render := func(t *cmdutil.Terminal, result *deploy.Result) error {
		if t.Failed && !result.Changed { // a dry run whose spec is refused
			return nil
		}
		return show(t.Out, *result)
	}
	return cmdutil.Define(app, do, render, cmdutil.Options{Offline: true}, cmd)
}

func newDeploy(app *cmdutil.App) *cobra.Command {
	return defineRemote(app, deploy.Deploy, view.Deployment, &cobra.Command{
		Use:   "deploy DIR",
		Short: "Install, change or upgrade a fleet over SSH",
		Long: `Brings the hosts in DIR/hosts.toml to the described state. redfleet init creates that directory. The command checks
all hosts before it changes any. It then installs redfleet and the engine, sets up Consul with ACLs, TLS and gossip
encryption, joins the hosts, applies DIR/fleet.toml, and waits until the fleet is verified.

It also gives the daemons the settings in [backup], [[notify]] and [proxy] of hosts.toml, with the secret files that
these name, and restarts a coordinator or reloads a proxy if needed. A setting that the file omits stays as it is.

Run it again after any change to these files. It adds hosts, replaces dead ones, upgrades redfleet one host at a time,
and takes over hosts that were joined manually. If nothing differs, it restarts nothing. If it was interrupted, it
continues.

It runs ssh, so your OpenSSH configuration applies. A user other than root needs sudo, and is asked for its password.

It stops if the files would undo changes that were made from elsewhere since this copy of DIR was last deployed, or
overwrite a manual edit of those settings on a host. redfleet pull updates the copy, or rebuilds a lost one.

Exit codes: 0 verified · 1 refused or failed · 2 not confirmed · 3 a check failed · 4 the health gate stopped an
upgrade · 6 cannot reach a host or Consul.`,
		Example: `  redfleet deploy shop
  redfleet deploy shop --dry-run
  redfleet deploy shop --rotate-secrets                         # after a host was lost or stolen
  redfleet deploy shop --accept-new-host-keys --yes -o json     # in a CI job`,
	})
}

func newPull(app *cmdutil.App) *cobra.Command {
	return defineRemote(app, deploy.Pull, view.Pull, &cobra.Command{
		Use:   "pull DIR [HOST]",
		Short: "Rebuild or update a fleet directory from its hosts",
		Long: `Writes the deployed hosts.toml and fleet.toml, the fleet key and Consul's credentials into DIR. It needs only root on the
hosts, and restarts nothing. Files that differ are kept under another name.

Manual edits of the backup settings, the receivers and the proxies' options on the hosts are added to hosts.toml, and
their secrets to DIR/secrets.

If DIR has no hosts.toml, give the SSH destination of a coordinator's host as HOST.

If the management token is lost, Consul gets a new one. If the key of Consul's CA is lost, the next redfleet deploy adds
a new CA, which restarts Consul and redfleet's daemons one host at a time.

Exit codes: 0 written · 1 refused or failed · 6 cannot reach a host or Consul.`,
		Example: `  redfleet pull shop
  redfleet pull shop admin@10.0.0.11`,
	})
}

func newUninstall(app *cmdutil.App) *cobra.Command {
	return defineRemote(app, deploy.Uninstall, view.Deployment, &cobra.Command{
		Use:   "uninstall DIR [HOST…]",
		Short: "Remove redfleet from the hosts of a fleet over SSH",
		Long: `Stops the fleet in DIR/hosts.toml, and removes the package, the keys and the tokens from its hosts. A Consul that
redfleet deploy set up is stopped and loses its configuration. The data and the packages of Consul and the engine are
kept, so that redfleet deploy can start the fleet again. The command prompts for confirmation.

With HOST, it removes only those hosts from the running fleet. A running host must not be in any group. A dead host is
removed from its groups and shut out of Consul. It need not be listed in hosts.toml.

Exit codes: 0 uninstalled · 1 refused or failed · 2 not confirmed · 6 cannot reach a host or Consul.`,
		Example: `  redfleet uninstall shop n4
  redfleet uninstall shop --delete-data`,
	})
}
