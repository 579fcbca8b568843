package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
)

type exportFlags struct {
	archive
	scratchFlags
	out         output
	dir, id, to string
	// take has the flags for backing up a group that is named "export".
	take backupFlags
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
		Args: func(cmd *cobra.Command, given []string) error {
			own := []string{"out", "from", "old-key", "backup", "redis-server", "valkey-server"}
			if len(given) == 0 && !slices.ContainsFunc(own, cmd.Flags().Changed) {
				return nil
			}
			return args("GROUP")(cmd, given)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return f.backUpGroupNamedExport(cmd)
			}
			return f.run(cmd, args[0])
		},
	}
	f.archive.flags(cmd)
	engineFlags(cmd, &f.where)
	f.out.flag(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.dir, "out", "", "`DIR` for the files; it is created if it does not exist")
	flags.StringVar(&f.id, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	flags.StringVar(&f.to, "to", "", "`TIME` before which all writes are included (default: the backup's own)")
	f.take.sendFlags(cmd)
	flags.Lookup("rate").Hidden, flags.Lookup("spool").Hidden = true, true
	return cmd
}

// backUpGroupNamedExport keeps the meaning that `redfleet backup export` had before there was such a command.
func (f *exportFlags) backUpGroupNamedExport(cmd *cobra.Command) error {
	f.take.conn, f.take.out, f.take.to = f.conn, f.out, f.to
	if err := f.take.run(cmd, cmd.Name()); err != nil {
		return fmt.Errorf("%w\nwithout GROUP, this backs up a group named %q; to export, run: %s",
			err, cmd.Name(), cmd.UseLine())
	}
	return nil
}

func (f *exportFlags) run(cmd *cobra.Command, group string) (err error) {
	switch {
	case f.dir == "":
		return usagef("--out is missing: name the directory for the files; usage: %s", cmd.UseLine())
	case cmd.Flags().Changed("rate"), cmd.Flags().Changed("spool"):
		return usagef("--rate and --spool are for taking a backup; an export unpacks in $TMPDIR")
	}
	var to time.Time
	if cmd.Flags().Changed("to") {
		if to, err = restore.ParseMoment(f.to, time.Now()); err != nil {
			return usagef("--to %w", err)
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
		found.Warnings = append(found.Warnings, laterInLog(ctx, b, found)...)
	}
	if x.Partial != "" {
		found.Warnings = append(found.Warnings, "the data is incomplete, because the group was being filled: "+x.Partial)
	}
	for _, warning := range found.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	if f.out.json() {
		return writeJSON(cmd.OutOrStdout(), x)
	}
	return view.Exported(cmd.OutOrStdout(), b.fleet+"/"+group, x, style(cmd.OutOrStdout()))
}
