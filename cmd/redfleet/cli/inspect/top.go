package inspect

import (
	"bytes"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/ha/stats"
)

func newTop(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.ShowTop, printTop, cmdutil.Options{WatchOnTerminal: true}, &cobra.Command{
		Use:   "top [GROUP]",
		Short: "Show memory, keys, load and replication lag, with the last hour of one group",
		Long: `Shows each group's memory, keys, commands per second, clients, hit rate, evictions, replication lag and latency, busiest
group first. With GROUP, or in a fleet with one group, it shows each server, the last hour with failovers (F) and operations
(O) marked, and the slow log without arguments. This command is read-only, and works with a group-scoped token.

Above the figures, it shows the group's state and warnings as in redfleet status.

A group's figures are the sum over its masters. Rates are averages over 5 to 10 seconds, and include the commands of
redfleet and Sentinel. Clients include those behind proxies. Lag is that of the slowest connected replica. Latency is the
longest round trip of a command that the agent sends to the master every second.

The figures come from the agents' HTTP port, 6480 by default. If this host cannot reach it, use --api. The agents of a master
and of its replicas keep its history in memory, so it is lost only when all of them have restarted.

On a terminal, the output refreshes until you press q or Ctrl-C.`,
		Example: `  redfleet top
  redfleet top sessions
  redfleet top sessions --watch=false
  redfleet top -o json | jq -r '.groups[] | [.name, .total.memory_bytes] | @tsv'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

// printTop writes a frame at once, so that it does not flicker, and keeps a refreshing one from scrolling.
func printTop(t *cmdutil.Terminal, top *inspect.Top) error {
	var frame bytes.Buffer
	style := t.Style()
	if err := view.Top(&frame, *top, time.Local, style); err != nil {
		return err
	}
	lines := bytes.SplitAfter(frame.Bytes(), []byte("\n"))
	switch {
	case t.Watching && style.Height > 2 && len(lines) > style.Height:
		return t.Printf("%s(%d more lines; to see all, use --watch=false)\n", bytes.Join(lines[:style.Height-2], nil), len(lines)-style.Height+1)
	case t.Watching && style.Height == 0:
		frame.WriteString("\n")
	}
	return t.Printf("%s", &frame)
}

func newSlowLog(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, log *inspect.SlowLog) error {
		err := view.SlowLog(t.Out, log.Entries, time.Local, t.Style())
		if err != nil || !slices.ContainsFunc(log.Entries, func(e stats.SlowEntry) bool { return e.Proxy+e.MaybeProxy != "" }) {
			return err
		}
		return t.Printf("\na proxy hides the addresses of its clients; to see who sends these commands, run: redfleet clients %s\n", log.Group)
	}
	return cmdutil.Define(app, inspect.ShowSlowLog, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "slowlog GROUP",
		Short: "Show a group's slow log with the arguments",
		Long: `Shows the newest slow log entries of all servers of a group. The arguments contain keys and values, so this command needs
the admin role, and the fleet key. With Consul ACLs, --api works without the key. Other roles see the entries without
arguments in redfleet top. This command is read-only.

Redis logs commands that take longer than slowlog-log-slower-than, 10 ms by default. The arguments of commands that can
carry a password are redacted. The commands with which redfleet and Sentinel monitor and configure a server are omitted.

An entry that came through a proxy is marked, and has the proxy's address. To find the application, use redfleet clients.`,
		Example: `  redfleet slowlog sessions
  redfleet slowlog sessions --count 100 -o json`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}
