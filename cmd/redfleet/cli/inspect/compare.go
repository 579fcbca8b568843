package inspect

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
)

func newCompare(app *cmdutil.App) *cobra.Command {
	options := cmdutil.Options{Key: true}
	return cmdutil.Define(app, inspect.Compare, cmdutil.Table(view.Comparison), options, &cobra.Command{
		Use:   "compare GROUP",
		Short: "Compare the data of each replica with its master",
		Long: `Compares the keys, values, expiries and function libraries of each replica with its master while the group serves.
Without --repair, it writes nothing and never pauses writes. It shows key names, so it needs the admin role, and the
fleet key. With Consul ACLs, --api works without the key.

A key is reported only if it stayed unchanged on the master while a replica that had caught up was read. Keys that keep
changing are counted as not compared, and do not affect the exit code. Keys above 4 MiB are compared by length, and then
in pieces. For --rate, a large key counts once for each KiB.

--repair then asks for confirmation, and makes each replica that differs restart and sync in full, one at a time. The
replica keeps its previous data files. The repair is refused if the master would stop accepting writes meanwhile.

Exit codes: 0 no difference was found, or all were repaired · 3 a replica differs · 1 a replica could not be compared,
or the repair was refused or failed · 2 the repair was not confirmed.`,
		Example: `  redfleet compare sessions
  redfleet compare sessions --rate 0 -o json | jq -r '.replicas[].keys[]? | [.key.name, .how] | @tsv'
  redfleet compare sessions --repair`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}
