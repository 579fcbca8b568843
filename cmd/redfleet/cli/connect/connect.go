// Package connect defines the commands that connect people and applications to a group.
package connect

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/connect"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command { return []*cobra.Command{newCLI(), newURL(app)} }

func newCLI() *cobra.Command {
	var conn cmdutil.Connection
	var request connect.LoginRequest
	cmd := &cobra.Command{
		Use:   "cli [GROUP] [-- ARGS]",
		Short: "Open redis-cli or valkey-cli at a group's master, logged in",
		Long: `Runs the client of the group's engine, or else the other one, connected to the current master. ARGS are its options
and command. GROUP is optional if the fleet has only one. You need the fleet key and a token that can read the group's
secret. At a standby site, it connects to a read-only replica.

In a cluster, the client follows redirections, but commands without a key reach only one shard. A note on stderr names
that shard, and shows how to run a command on all masters.

The client replaces this process, so its input, signals and exit code are its own. It does not follow a later failover.

The password is passed in REDISCLI_AUTH, which only you and root can read, because the client has no other way to take
it without a prompt. With TLS, a certificate for up to 12 hours is passed through pipes and never written to disk. The
name given with --user is visible in the process list.`,
		Example: `  redfleet cli sessions
  redfleet cli sessions --user shop -- get cart:1
  redfleet cli sessions -- --scan --pattern 'cart:*'
  redfleet cli sessions -- --pipe < commands.resp
  redfleet cli sessions --sentinel --node n2 -- sentinel masters`,
		ValidArgsFunction: cmdutil.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && cmd.ArgsLenAtDash() != 0 {
				request.Group, args = args[0], args[1:]
			}
			request.AllShards = slices.Contains(args, "--cluster")
			conn.Begin("cli", nil)
			login, err := connect.FindLogin(cmd.Context(), conn.Session(), request)
			if err != nil {
				return err
			}
			return execClient(login, args)
		},
	}
	param.Bind(cmd.Flags(), &request)
	conn.AddFlags(cmd)
	conn.AddKeyFlag(cmd)
	return cmd
}

func newURL(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, connect.URL, printURL, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "url [GROUP]",
		Short: "Print a connection URL for applications",
		Long: `Prints a redis:// or rediss:// URL on stdout. GROUP is optional if the fleet has only one. This command is read-only.

It uses the first kind of address that the group has, unless you pass --via:

  virtual     an address that the proxies share
  proxy       one proxy; proxy-dns is the Consul DNS name of all, and outside an address behind NAT
  cluster     one master of a cluster, for cluster-aware clients
  dns         the Consul DNS name of the master
  local       the proxy on the application's own host
  master      the current master, with a warning, because it does not survive a failover

The URL names the user app if the group has it with the rules that redfleet init writes. Otherwise, and with --user
default, it is for the group password.

The password is left out unless you pass --with-password, which the API does not accept. Notes on stderr name the
commands that provide it and the files for TLS. With -o json, the output also has all other addresses, the sentinels and
the CA.`,
		Example: `  redfleet url sessions
  redfleet url sessions --user shop --with-password > /etc/shop/redis.url
  redfleet url sessions --via proxy-dns`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printURL(t *cmdutil.Terminal, c *connect.Connection) error {
	for _, text := range c.Warnings {
		t.Progress("warning: " + text)
	}
	e := c.Endpoints[slices.IndexFunc(c.Endpoints, func(e connect.Endpoint) bool { return e.Via == c.Via })]
	if len(c.Warnings) == 0 && cmdutil.IsTerminal(t.Out) {
		t.Progress(e.Note)
	}
	if withoutPassword := c.URL == e.URL; withoutPassword && slices.Contains(c.Users, c.User) {
		t.Progress("For the password, run: redfleet credentials show " + c.Group + " --user " + c.User)
	}
	switch {
	case e.ClientCertificate:
		name := cmp.Or(c.User, "NAME")
		t.Progress("For a client certificate and the CA, run: redfleet tls issue " + c.Group + " " + name + " --wait")
	case e.TLS:
		t.Progress("For the CA, run: redfleet tls ca >ca.pem")
	}
	return t.Lines(c.URL)
}
