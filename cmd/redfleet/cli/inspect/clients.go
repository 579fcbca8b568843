package inspect

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
)

func newClients(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.Clients, cmdutil.Table(view.BusiestClients), cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "clients GROUP",
		Short: "Show a group's busiest clients and hottest keys",
		Long: `Samples a group's traffic for 2 seconds, and shows the busiest clients of its proxies and servers, and the hottest keys.
It needs the admin role, and the fleet key; with Consul ACLs, --api works without the key. This command is read-only.

Connections with the same host, name, user and proxy are shown as one client. In the ranking, 10 KiB count as one command.
The top client by time, commands, bytes, connections and buffered replies is always shown. A client's share of the servers'
time is estimated from its commands and their mean times in INFO commandstats. Only the first key of each command is counted.
The connections of redfleet, Sentinel and replicas are omitted.

Direct clients are measured with MONITOR, which slows a busy server for up to 1.25 seconds. It does not see administrative
or rejected commands. Bytes sent to direct clients are shown only if the engine counts them, which Redis 7 does not.

A proxy or server that does not answer is named first. The connections of such a proxy are shown in place of its clients.
For a master at maxclients, its agent lists the connections. The command fails if a master cannot be sampled and no client
was seen elsewhere.`,
		Example: `  redfleet clients sessions
  redfleet clients sessions --count 100 -o json | jq -r '.clients[] | [.address, .name, .commands_per_s] | @tsv'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}
