package data

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/data/importer"
	"github.com/redfleet/redfleet/internal/text"
)

func newImport() *cobra.Command {
	var f commonFlags
	var r data.ImportRequest
	cmd := &cobra.Command{
		Use:   "import GROUP",
		Short: "Migrate the keys of a running Redis into a group, then cut over",
		Long: `With --from, copies all keys from a server, Sentinel group or cluster into an empty group, and keeps the group in sync
until the cutover. Do not connect applications to the group before then.

--cut-over briefly pauses writes on the source, copies the last changes, and makes the source reject further writes.
Without --from, it applies to the import in progress. With --from, the cutover starts as soon as the group is in sync.

If the source is another group of this fleet, it stays closed until you run redfleet group reopen, and its clients are
disconnected. With --move-proxies, the proxies then serve its ports, sockets and DNS names from GROUP, so their clients
only reconnect. The command first checks both groups, reports what cannot follow, and prompts for confirmation. If it is
interrupted, run it again: that finishes the cutover or undoes it.

If the source blocks CLIENT or CONFIG, as managed services do, stop its writers and use --cut-over --writers-stopped.

To load an RDB or AOF file, use redfleet restore GROUP --from FILE.

Exit codes: 0 cutover completed · 1 refused or interrupted, and the source is unchanged · 5 another import or restore
into the group is in progress · 2 not confirmed · 6 the outcome is not known yet; run the command again.`,
		Example: `  redfleet import cart --from redis://10.0.9.1:26379/mymaster --password-file old.password
  redfleet import cart --cut-over
  redfleet import big --from redis://10.0.0.11:26379/cart --password-file cart.password --cut-over --move-proxies
  redfleet import cart --from rediss://app@cache.example.com:6380 --password-file p --cut-over --writers-stopped`,
		Args:              cmdutil.ExactArgs("GROUP"),
		ValidArgsFunction: cmdutil.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			defer cmdutil.CatchSIGPIPE()()
			began := time.Now()
			r.Group, r.PauseGiven = args[0], cmd.Flags().Changed("pause")
			r.Console, r.Environment = f.console(cmd), storeEnvironment()
			outcome, err := data.Import(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
			if result := outcome.Imported; result != nil {
				return f.out.Print(cmd, result, func(w io.Writer) error { return printImported(w, r.Group, result.Result) })
			}
			return errors.Join(f.printRestore(cmd, outcome.Restored, false, began), err)
		},
	}
	f.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.From, "from", "", "`SOURCE`: redis://HOST:PORT, redis://SENTINEL:PORT/MASTER-NAME or rediss://USER@HOST:PORT")
	flags.StringVar(&r.PasswordFile, "password-file", "", "`FILE` with the source's password")
	flags.StringVar(&r.CAFile, "ca-file", "", "`FILE` with the CA of a TLS source, if this host does not already trust it")
	flags.StringVar(&r.ClientCert, "client-cert", "", "`FILE` with a client certificate, if the source requires one")
	flags.StringVar(&r.ClientKey, "client-key", "", "`FILE` with the client's private key, unless the certificate file contains it")
	flags.StringVar(&r.ServerName, "server-name", "", "`NAME` in the source's certificate, if not the host in --from")
	flags.StringVar(&r.Overwrite, "overwrite", "", "repeat the `GROUP` name to confirm deleting its data")
	flags.BoolVar(&r.CutOver, "cut-over", false, "finish the import: copy the last changes and make the source reject writes")
	param.DurationVar(flags, &r.How.Pause, "pause", 2*time.Second, "maximum time to pause writes on the source during the cutover")
	flags.BoolVar(&r.How.WritersStopped, "writers-stopped", false, "confirm that all writers are stopped, and cut over without pausing "+
		"or reconfiguring the source")
	flags.BoolVar(&r.MoveProxies, "move-proxies", false, "serve the proxy addresses of the source, a group of this fleet, from GROUP")
	flags.BoolVar(&r.Yes, "yes", false, "skip the confirmation prompt of --move-proxies")
	param.MarkLocal(flags, "ca-file", "client-cert", "client-key")
	return cmd
}

func printImported(w io.Writer, group string, r importer.Result) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Group %s imported %s from %s.", group, text.Count(int(r.Keys), "key"), r.From)
	if len(r.Fenced) > 0 {
		fmt.Fprintf(&b, " Writes were paused for %d ms.\nThese servers now reject writes: %s.", r.PausedMS, strings.Join(r.Fenced, ", "))
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(&b, "\nwarning: %s", warning)
	}
	if r.ClosedGroup != "" {
		fmt.Fprintf(&b, "\nGroup %s is closed. To undo that: redfleet group reopen %[1]s", r.ClosedGroup)
	}
	if r.ProxiesMoved {
		_, err := fmt.Fprintf(w, "%s\nThe proxies now serve its addresses from %s.\n", b.String(), group)
		return err
	}
	_, err := fmt.Fprintf(w, "%s\nPoint your applications at the group. To get its password: redfleet credentials show %s\n", b.String(), group)
	return err
}
