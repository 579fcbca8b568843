package inspect

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
)

func newOperations(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Define(app, (*admin.Client).Operations, printOperations, cmdutil.Options{}, &cobra.Command{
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
		newChange(app, (*admin.Client).Pause, "pause", "paused", "Pause an operation until it is resumed",
			`The coordinator starts no further steps. Agents finish the steps already assigned to them, and nothing is rolled back.
Other operations on the same groups wait behind the paused one, except short-lived ones.`),
		newChange(app, (*admin.Client).Resume, "resume", "resumed", "Resume a paused or halted operation",
			`The operation continues from where it stopped, based on the current state of the fleet. With --skip-gate, a rollout
skips that gate from now on. This also works for a rollout that is only waiting for the gate.`),
		newChange(app, (*admin.Client).Abort, "abort", "aborted", "Cancel an operation that has not changed anything yet",
			`Cancels the operation and restores the previous spec in Consul. An operation that has started cannot be aborted, because
that would leave a group partly changed. Pause it, or submit another change, which takes over the remaining work.`))
	return cmd
}

func printOperations(t *cmdutil.Terminal, list *operation.List) error {
	return view.Operations(t.Out, *list, time.Local, t.Style())
}

// newChange returns the pause, resume or abort command.
func newChange[Request any](app *cmdutil.App, method cmdutil.Method[Request, operation.Entry], name, done, short, long string) *cobra.Command {
	render := func(t *cmdutil.Terminal, e *operation.Entry) error {
		return t.Printf("%s: %s (%s)\n", done, e.What, e.ID)
	}
	return cmdutil.Define(app, method, render, cmdutil.Options{}, &cobra.Command{
		Use:   name + " [ID]",
		Short: short,
		Long: long + `

ID is optional if only one operation is in progress.

Exit codes: 0 done · 1 refused · 64 the ID is unknown, or was omitted with several in progress · 6 cannot reach Consul.`,
		Example: fmt.Sprintf("  redfleet operations %s\n  redfleet operations %[1]s 01JG3Z9V7Q8W2N5T4M6R1X0YAB", name),
		ValidArgsFunction: cmdutil.CompleteFirst(func(w admin.State) (ids []cobra.Completion) {
			for _, r := range operation.Open(w.World) {
				ids = append(ids, cobra.CompletionWithDesc(r.ID, kinds.All().InWords(r)))
			}
			return ids
		}),
	})
}
