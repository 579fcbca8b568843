package data

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
)

type exportFlags struct {
	archive
	tempServerFlags
	out         cmdutil.Format
	dir, id, to string
}

func newBackupExport() *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:   "export GROUP --out DIR",
		Short: "Export a backup or a point in time as plain RDB files",
		Long: `Decrypts a backup and writes one RDB file for each shard: dump.rdb, or shard-001.rdb and so on for a
cluster. A plain server loads them, and so does redfleet restore --from DIR. The files are not encrypted.

With --from it needs only the store, the fleet key and an installed engine: no fleet and no Consul. A directory
that already has RDB files is refused.

Exit codes: 0 all files were written · 1 failed, and no files were written.`,
		Example: `  redfleet backup export main --out ./main
  redfleet backup export main --from /mnt/backups --key fleet.key --out ./main
  redfleet backup export main --to "2026-12-26 12:03:17 UTC" --out ./before`,
		Args: cmdutil.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
	}
	f.archive.flags(cmd)
	param.Bind(cmd.Flags(), &f.where)
	f.out.AddFlag(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.dir, "out", "", "`DIR` for the files; it is created if it does not exist")
	flags.StringVar(&f.id, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	flags.StringVar(&f.to, "to", "", "`TIME` before which all writes are included (default: the backup's own)")
	keepGroupNamed(cmd, &f.conn, &f.out, &f.to, "out", "from", "old-key", "backup", "redis-server", "valkey-server")
	return cmd
}

func (f *exportFlags) run(cmd *cobra.Command, group string) (err error) {
	if f.dir == "" {
		return admin.Usagef("--out is missing: name the directory for the files; usage: %s", cmd.UseLine())
	}
	var to time.Time
	if cmd.Flags().Changed("to") {
		if to, err = restore.ParseMoment(f.to, time.Now()); err != nil {
			return admin.Usagef("--to %w", err)
		}
	}
	ctx := cmd.Context()
	o, err := f.options(cmd)
	if err != nil {
		return err
	}
	b, err := f.open(ctx, group)
	if err != nil {
		return err
	}
	defer b.store.Close()
	found, err := b.Find(ctx, f.id, to)
	if errors.Is(err, backup.ErrNone) {
		if all := storedGroups(ctx, b.store); !slices.Contains(all, b.fleet+"/"+group) {
			err = withStoredGroups(err, all)
		} else if !to.IsZero() {
			err = fmt.Errorf("--to is understood as %s, and %w", to.Format(restore.Shown), err)
		}
	}
	if err != nil {
		return err
	}
	x, err := restore.Export(ctx, b.Repo, found, f.dir, o)
	if err != nil {
		return fmt.Errorf("nothing was exported: %w", err)
	}
	if f.id == "" && to.IsZero() {
		found.Warnings = append(found.Warnings, laterWritesWarning(ctx, b, found)...)
	}
	if x.Partial != "" {
		found.Warnings = append(found.Warnings, "the data is incomplete, because the group was being filled: "+x.Partial)
	}
	for _, warning := range found.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	return f.out.Print(cmd, x, func(w io.Writer) error {
		return view.Exported(w, b.fleet+"/"+group, x, cmdutil.Style(w))
	})
}
