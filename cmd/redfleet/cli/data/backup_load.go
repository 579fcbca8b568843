package data

import (
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/text"
)

func newBackupVerify() *cobra.Command {
	var f locationFlags
	var r data.BackupVerifyRequest
	cmd := &cobra.Command{
		Use:   "verify GROUP",
		Short: "Verify a backup by restoring it into a temporary server",
		Long: `Checks every chunk of a backup, loads each shard into a temporary server on this host, and compares the key counts with
those of the masters at the time of the backup. The result is stored with the backup. A damaged backup is restored only if
you select it explicitly; one with other key counts is restored with a warning. No group is affected. With --from, only
the store, fleet name and fleet key are needed.

Exit codes: 0 verified · 1 verification could not run, for example without an engine or enough memory · 3 the backup
failed verification.`,
		Example: `  redfleet backup verify main
  redfleet backup verify main --from /mnt/backups --backup 20261226T0300 -o json`,
		Args: cmdutil.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.BackupLocation = f.locate(args[0])
			result, err := data.VerifyBackup(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
			if result == nil || !result.Proof.OK && !f.out.JSON() {
				return err
			}
			proof := result.Proof
			return errors.Join(err, f.out.Printf(cmd, proof, "backup %s of %s/%s is verified: %s %s loaded %s, matching the count at backup time\n",
				proof.Backup, result.Fleet, args[0], proof.Engine, proof.Version, text.Count(int(proof.Keys), "key")))
		},
	}
	f.add(cmd)
	param.Bind(cmd.Flags(), &r.Engines)
	cmd.Flags().StringVar(&r.ID, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	return cmd
}

func newBackupExport() *cobra.Command {
	var f locationFlags
	var r data.BackupExportRequest
	var to string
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
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.Dir == "" {
				return admin.Usagef("--out is missing: name the directory for the files; usage: %s", cmd.UseLine())
			}
			r.BackupLocation, r.To = f.locate(args[0]), given(cmd, "to", &to)
			result, err := data.ExportBackup(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
			if err != nil {
				return err
			}
			return f.out.Print(cmd, result.Exported, func(w io.Writer) error {
				return view.Exported(w, result.Fleet+"/"+args[0], result.Exported, cmdutil.Style(w))
			})
		},
	}
	f.add(cmd)
	param.Bind(cmd.Flags(), &r.Engines)
	flags := cmd.Flags()
	flags.StringVar(&r.Dir, "out", "", "`DIR` for the files; it is created if it does not exist")
	flags.StringVar(&r.ID, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	flags.StringVar(&to, "to", "", "`TIME` before which all writes are included, or latest for the end of the log "+
		"(default: the backup's own)")
	keepGroupNamed(cmd, &f.commonFlags, &to, "out", "from", "old-key", "backup", "redis-server", "valkey-server")
	return cmd
}
