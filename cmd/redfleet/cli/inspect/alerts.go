package inspect

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
)

func newAlerts(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, inspect.Alerts, printAlerts, cmdutil.Options{}, &cobra.Command{
		Use:   "alerts [GROUP]",
		Short: "Show the alerts that are firing, and what to do first",
		Long: `Shows each alert with its severity, its start and its first step, the most urgent first. The leading coordinator
raises the same alerts as the Prometheus rules, but does not need Prometheus. While there is no leader, this command
shows the current problems instead. It is read-only, and exits with 0 even if alerts are firing.

With GROUP, shows only the alerts of that group and of the whole fleet, and a group-scoped token is sufficient.`,
		Example: `  redfleet alerts
  redfleet alerts -o json | jq -r '.alerts[].summary'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func printAlerts(t *cmdutil.Terminal, list *inspect.AlertList) error {
	return view.Alerts(t.Out, list.Fleet, list.Alerts, t.Style())
}
