// Package inspect defines the commands that show the state and history of a fleet.
package inspect

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{
		newStatus(app), newAlerts(app), newVerify(app), newCompare(app), newNodes(app), newOperations(app), newEvents(app),
		newReplay(app), newAudit(app), newNotify(), newTop(app), newSlowLog(app), newClients(app), newReport(),
	}
}

func newStatus(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.Status, printStatus, cmdutil.Options{SVGUnless: "watch"}, &cobra.Command{
		Use:   "status [GROUP]",
		Short: "Show the groups of a fleet: state, master, replicas, sentinels",
		Long: `Shows each group's state and the reason for it, its master, replication status, sentinels and proxies, and a cluster's
shards and slots. The status is computed from the records in Consul, so it is available even if all coordinators are
down. This command is read-only.

It adds each server's memory, keys and load (see redfleet top) if its agent responds within 0.3 seconds, except with
--watch or for more than 100 nodes.

With GROUP, shows only that group, and a group-scoped token is sufficient (redfleet group policy).`,
		Example: `  redfleet status
  redfleet status sessions --watch
  redfleet status -o svg > fleet.svg
  redfleet status -o json | jq -r '.groups[].master.addr'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printStatus(t *cmdutil.Terminal, status *fleetstatus.Status) error {
	if t.Format == "svg" {
		return view.SVG(t.Out, *status)
	}
	err := errors.Join(view.Status(t.Out, *status, t.Style()), view.Leader(t.Out, *status, t.Style()))
	if err == nil && t.Watching {
		err = t.Printf("\n")
	}
	return err
}

func newVerify(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.Verify, cmdutil.Table(view.Verdict), cmdutil.Options{}, &cobra.Command{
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
	return cmdutil.Define(app, inspect.Nodes, cmdutil.Table(view.Nodes), cmdutil.Options{}, &cobra.Command{
		Use:   "nodes",
		Short: "List the nodes of a fleet and their instances",
		Long: `Lists every node that reports to Consul or appears in the spec, with its address, zone, engines, agent status and
instances. This command is read-only.`,
		Example: `  redfleet nodes
  redfleet nodes -o json | jq -r '.nodes[] | select(.ok | not) | .name'`,
	})
}

func newEvents(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.Events, printEvents, cmdutil.Options{}, &cobra.Command{
		Use:   "events [GROUP]",
		Short: "Show the event history of a fleet",
		Long: `Shows the fleet's retained events, oldest first. This command is read-only.

With GROUP, only the events of that group are shown, and a token scoped to that group is sufficient.`,
		Example: `  redfleet events
  redfleet events sessions --since 10m
  redfleet events --watch -o json`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printEvents(t *cmdutil.Terminal, list *inspect.EventList) error {
	var events []fleet.Event
	for _, e := range list.Events {
		events = append(events, e.Event)
	}
	return view.Events(t.Out, events, time.Local, t.Style())
}

func newAudit(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.Audit, printAudit, cmdutil.Options{}, &cobra.Command{
		Use:   "audit [GROUP]",
		Short: "Show the audit log: who changed the fleet, or read its secrets or data",
		Long: `Shows the audit log, oldest first. It lists the commands that made a change, whether from the web UI, the API or the
command line, except init, recover and fleet remove. It also lists those that showed a password or gave access to data,
such as credentials show, cli and backup export. Repeats of those within 10 minutes can share one entry.

With GROUP, only the entries for that group are shown, which omits commands that name only a node, such as drain. This
command is read-only.`,
		Example: `  redfleet audit --since 24h
  redfleet audit sessions -o json | jq -r '.entries[] | [.at, .who, .verb] | @tsv'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printAudit(t *cmdutil.Terminal, log *audit.Log) error {
	return view.Audit(t.Out, log.Entries, time.Local, t.Style())
}

func newReplay(app *cmdutil.App) *cobra.Command {
	options := cmdutil.Options{SVGUnless: "list", Documents: []any{replay.Replay{}, inspect.FailoverList{}}}
	return cmdutil.Define(app, inspect.Replay, printReplay, options, &cobra.Command{
		Use:   "replay GROUP",
		Short: "Show the timeline of a failover and its impact on clients",
		Long: `Shows the timeline of the group's latest failover, or an earlier one from the event history: when the old master was
last seen, who requested the failover, each sentinel's report and vote, the promotion and the replicas. It reports the
write outage, possible data loss, the impact on proxy clients, and any missing information.

With --list, it lists the failovers, and the unplanned outages with their causes and durations.

This command is read-only and works with a group-scoped token.`,
		Example: `  redfleet replay sessions
  redfleet replay sessions --list
  redfleet replay sessions --at 03:12 -o svg > failover.svg`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printReplay(t *cmdutil.Terminal, r *inspect.ReplayResult) error {
	switch {
	case r.Timeline != nil && t.Format == "svg":
		return replay.SVG(t.Out, *r.Timeline, r.Zone)
	case r.Timeline != nil:
		return view.Replay(t.Out, *r.Timeline, r.Zone, t.Style())
	}
	var err error
	if len(r.List.Failovers) == 0 {
		err = t.Printf("the history has no failover of group %s\n", r.List.Group)
	} else {
		err = view.Failovers(t.Out, r.List.Failovers, r.Zone, t.Style())
	}
	if err != nil || len(r.List.Outages) == 0 {
		return err
	}
	return view.Outages(t.Out, r.List.Outages, r.Zone, t.Style())
}

func newOperations(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Define(app, ops.Operations, printOperations, cmdutil.Options{}, &cobra.Command{
		Use:   "operations",
		Short: "List, pause, resume or abort operations",
		Long: `Lists long-running operations, such as node removals and replacements, group adoptions and removals, configuration
changes and switchovers. It shows the progress of each and what it is waiting for. The coordinator runs them one at a
time per group, and they continue if you close your terminal.`,
		Example: `  redfleet operations
  redfleet operations --watch
  redfleet operations pause
  redfleet operations --all -o json | jq -r '.operations[] | select(.refused) | .outcome'`,
		Args: cmdutil.NoSubcommand,
	})
	cmd.AddCommand(
		newChange(app, ops.Pause, "pause", "paused", "Pause an operation until it is resumed",
			`The coordinator starts no further steps. Agents finish the steps already assigned to them, and nothing is rolled back.
Other operations on the same groups wait behind the paused one, except short-lived ones.`),
		newChange(app, ops.Resume, "resume", "resumed", "Resume a paused or halted operation",
			`The operation continues from where it stopped, based on the current state of the fleet. With --skip-gate, it skips
that gate from now on. This also works for an operation that is only waiting for the gate.`),
		newChange(app, ops.Abort, "abort", "aborted", "End a restart, or cancel an operation that has changed nothing",
			`An operation from redfleet restart ends before its next server, and the spec stays as it is. A server that is restarting
or a switchover in progress completes first. This needs the same role as the restart.

For any other operation, it needs the role admin, and restores the previous spec in Consul. Such an operation cannot be
aborted once it has started, because that would leave a group partly changed. Pause it, or submit another change, which
takes over the remaining work.

With the ID of an interrupted restore or import, it only dismisses the warning in redfleet status.`))
	return cmd
}

func printOperations(t *cmdutil.Terminal, list *operation.List) error {
	return view.Operations(t.Out, *list, time.Local, t.Style())
}

// newChange returns the pause, resume or abort command.
func newChange[Request any](app *cmdutil.App, do cmdutil.Func[Request, operation.Entry], name, done, short, long string) *cobra.Command {
	render := func(t *cmdutil.Terminal, e *operation.Entry) error {
		if e.State == operation.Aborting {
			return t.Printf("aborting: %s, which ends once no server is restarting (%s)\n", e.What, e.ID)
		}
		return t.Printf("%s: %s (%s)\n", done, e.What, e.ID)
	}
	return cmdutil.Define(app, do, render, cmdutil.Options{}, &cobra.Command{
		Use:   name + " [ID]",
		Short: short,
		Long: long + `

ID is optional if only one operation is in progress.

Exit codes: 0 done · 1 refused · 64 the ID is unknown, or was omitted with several in progress · 6 cannot reach Consul.`,
		Example: fmt.Sprintf("  redfleet operations %s\n  redfleet operations %[1]s 01JG3Z9V7Q8W2N5T4M6R1X0YAB", name),
		ValidArgsFunction: cmdutil.CompleteFirst(func(state admin.State) (ids []cobra.Completion) {
			for _, op := range operation.Open(state.Records) {
				ids = append(ids, cobra.CompletionWithDesc(op.ID, kinds.All().DescribeProgress(op)))
			}
			return ids
		}),
	})
}
