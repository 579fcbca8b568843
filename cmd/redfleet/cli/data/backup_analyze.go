package data

import (
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
)

func newBackupAnalyze() *cobra.Command {
	var f locationFlags
	var r admin.BackupAnalyzeRequest
	cmd := &cobra.Command{
		Use:   "analyze GROUP",
		Short: "Show which keys use the memory, and what grew, from backups",
		Long: `Estimates the MEMORY USAGE of each key in a backup, and lists the totals by key prefix and type, the largest keys and the
growth since an earlier backup. It contacts no server. With --from, only the store and the fleet key are needed.`,
		Example: `  redfleet backup analyze main
  redfleet backup analyze main --depth 2 --since 7d`,
		Args: cmdutil.ExactArgs("GROUP"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && slices.ContainsFunc([]string{"to", "rate", "spool"}, cmd.Flags().Changed) {
				return admin.Usagef("--to, --rate and --spool are for taking a backup; select the one to analyze with --backup")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			r.BackupLocation = f.locate(args[0])
			result, err := f.conn.Client(args).BackupAnalyze(cmd.Context(), r, f.terminal(cmd))
			if err != nil {
				return err
			}
			return f.out.Print(cmd, result.Report, func(w io.Writer) error {
				return view.Analysis(w, result.Fleet+"/"+args[0], result.Report, time.Now(), cmdutil.Style(w))
			})
		},
	}
	f.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.ID, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	flags.StringVar(&r.Since, "since", "", "compare with this `BACKUP`: an ID, a time such as 7d, or none (default: the previous one)")
	flags.StringVar(&r.Separator, "separator", ":", "`TEXT` between the parts of a key name")
	flags.IntVar(&r.Depth, "depth", 1, "use up to `N` parts as the prefix")
	flags.IntVar(&r.Count, "count", 10, "show `N` rows in each list")
	keepGroupNamed(cmd, &f.commonFlags, flags.String("to", "", ""), "from", "old-key", "backup", "since", "separator", "depth", "count")
	flags.Lookup("to").Hidden = true
	return cmd
}
