package data

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/text"
)

func newBackupList() *cobra.Command {
	var f locationFlags
	cmd := &cobra.Command{
		Use:   "list GROUP",
		Short: "List a group's backups and its point-in-time recovery ranges",
		Long: `Reads the manifest of each backup and checks that its chunks exist. Only a restore or redfleet backup verify checks
their contents. With --from, only the store and the fleet key are needed.`,
		Example: `  redfleet backup list main
  redfleet backup list main --from /mnt/backups --fleet shop --key fleet.key -o json`,
		Args: cmdutil.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := data.ListBackups(cmd.Context(), f.conn.Client(args), f.locate(args[0]), f.terminal(cmd))
			if err != nil {
				return err
			}
			return f.out.Print(cmd, list.Listing, func(w io.Writer) error {
				return view.Backups(w, list.Fleet+"/"+args[0], list.Store, list.Listing, time.Now(), cmdutil.Style(w))
			})
		},
	}
	f.add(cmd)
	return cmd
}

func newBackupExpire() *cobra.Command {
	var f locationFlags
	var r data.BackupExpireRequest
	cmd := &cobra.Command{
		Use:   "expire GROUP",
		Short: "Delete backups that are past their retention",
		Long: `A backup is kept while it is among the newest --keep good backups or is younger than --keep-for. If neither flag is
set, the retention in the spec applies. The last good backup, the last verified backup and the point-in-time recovery
log since the oldest backup are always kept. Files left by an interrupted backup are deleted after 24 hours.

If --keep is 7, the default, or more, the last backup from before the group lost most of its keys is kept for 30 days,
without its log.

Only this fleet's backups and log are deleted. To include those from before a key rotation, pass --old-key.

Exit codes: 0 deleted, or nothing to delete · 1 failed · 2 not confirmed.`,
		Example: `  redfleet backup expire main
  redfleet backup expire main --from /mnt/backups --keep 3 --keep-for 14d --yes`,
		Args: cmdutil.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case f.out.JSON() && !r.Yes:
				return cmdutil.CannotPrompt()
			case cmd.Flags().Changed("keep") && r.Rule.Keep < 1:
				return admin.Usagef("--keep is %d, but the last good backup is always kept; use 1 or more", r.Rule.Keep)
			case cmd.Flags().Changed("keep-for") && r.Rule.KeepFor == 0:
				r.Rule.Keep = max(r.Rule.Keep, 1)
			}
			r.BackupLocation = f.locate(args[0])
			result, err := data.ExpireBackups(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
			switch {
			case err != nil:
				return err
			case result.Empty():
				return f.out.Printf(cmd, result.Expired, "nothing to remove; kept: %s\n", text.Count(result.Kept, "backup"))
			}
			return f.out.Printf(cmd, result.Expired, "removed %s\n", result.Describe())
		},
	}
	f.add(cmd)
	cmd.Flags().IntVar(&r.Rule.Keep, "keep", 0, "keep the newest `N` good backups")
	cmd.Flags().Var(textValue{&r.Rule.KeepFor}, "keep-for", "keep each backup for this `TIME`, such as 36h or 14d")
	cmdutil.YesFlag(cmd, &r.Yes)
	return cmd
}
