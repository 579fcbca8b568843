package data

import (
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newBackupAnalyze() *cobra.Command {
	var f locationFlags
	var r data.BackupAnalyzeRequest
	cmd := &cobra.Command{
		Use:   "analyze [GROUP]",
		Short: "Show which keys use the memory, and what changed, from backups or an RDB file",
		Long: `Estimates the MEMORY USAGE of each key in a backup, and lists the totals by key pattern and type, the largest keys,
and what grew and shrank since an earlier backup. A pattern has a star in place of each ID, as in celery-task-meta-*.
With --depth or --separator, keys are grouped by prefix instead.

It contacts no server. With --from, only the store and the fleet key are needed. --from also takes an uncompressed RDB
file, which needs neither GROUP nor a key. At a type that it does not know, it prints the partial result and exits with 1.`,
		Example: `  redfleet backup analyze main
  redfleet backup analyze main --depth 2 --since 7d
  redfleet backup analyze --from dump.rdb --since yesterday.rdb`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && f.from != "" {
				return nil
			}
			if len(args) == 1 && !fleet.ValidName(args[0]) && pathExists(args[0]) {
				return admin.Usagef("%q is not a group name; to analyze an RDB file, pass it with --from", args[0])
			}
			return cmdutil.ExactArgs("GROUP")(cmd, args)
		},
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) > 0 || f.from != "") && slices.ContainsFunc([]string{"to", "rate", "spool"}, cmd.Flags().Changed) {
				return admin.Usagef("--to, --rate and --spool are for taking a backup; select the one to analyze with --backup")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			r.BackupLocation = f.locate(strings.Join(args, ""))
			r.Patterns = !cmd.Flags().Changed("depth") && !cmd.Flags().Changed("separator")
			result, err := data.AnalyzeBackup(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
			if result == nil {
				return err
			}
			group := ""
			if result.Fleet != "" {
				group = result.Fleet + "/" + r.Group
			}
			return errors.Join(f.out.Print(cmd, result.Report, func(w io.Writer) error {
				return view.Analysis(w, group, result.Report, time.Now(), cmdutil.Style(w))
			}), err)
		},
	}
	f.add(cmd)
	flags := cmd.Flags()
	flags.Lookup("from").Usage = "`WHERE` the data is: an RDB file, or a store: " + storeForms
	flags.StringVar(&r.ID, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	flags.StringVar(&r.Since, "since", "", "compare with this `BACKUP`: an ID, a time such as 7d, none, or for an RDB file "+
		"an earlier file (default: the previous backup)")
	flags.StringVar(&r.Separator, "separator", ":", "`TEXT` between the parts of a key name")
	flags.IntVar(&r.Depth, "depth", 1, "use up to `N` parts as the prefix")
	flags.IntVar(&r.Count, "count", 10, "show `N` rows in each list")
	keepGroupNamed(cmd, &f.commonFlags, flags.String("to", "", ""), "from", "old-key", "backup", "since", "separator", "depth", "count")
	flags.Lookup("to").Hidden = true
	return cmd
}
