package data

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// tempServerFlags holds the flags of commands that load data into a temporary server.
type tempServerFlags struct{ where admin.Engines }

// options selects the engine binaries named by flags, or all installed engines if none is named.
func (f *tempServerFlags) options(cmd *cobra.Command) (restore.Options, error) {
	o := restore.Options{Progress: throttledProgress(cmd.ErrOrStderr())}
	for name, path := range map[string]string{fleet.EngineRedis: f.where.RedisServer, fleet.EngineValkey: f.where.ValkeyServer} {
		if path == "" {
			continue
		}
		e, err := engine.Find(cmd.Context(), name, path)
		if err != nil {
			return o, err
		}
		o.Engines = append(o.Engines, e)
	}
	return o, nil
}

func newBackupVerify() *cobra.Command {
	var (
		a       archive
		scratch tempServerFlags
		out     cmdutil.Format
		id      string
	)
	cmd := &cobra.Command{
		Use:   "verify GROUP",
		Short: "Verify a backup by restoring it into a temporary server",
		Long: `Checks every chunk of a backup, loads each shard into a temporary server on this host, and compares the key counts with
those of the masters at the time of the backup. The result is stored with the backup. A backup that fails is restored
only if you select it explicitly. No group is affected. With --from, only the store, fleet name and fleet key are needed.

Exit codes: 0 verified · 1 verification could not run, for example without an engine or enough memory · 3 the backup
failed verification.`,
		Example: `  redfleet backup verify main
  redfleet backup verify main --from /mnt/backups --backup 20261226T0300 -o json`,
		Args: cmdutil.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o, err := scratch.options(cmd)
			if err != nil {
				return err
			}
			b, err := a.open(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer b.store.Close()
			proof, err := restore.Verify(cmd.Context(), b.Repo, id, o)
			if proof.Backup == "" {
				return err
			}
			if out.JSON() {
				err = errors.Join(err, cmdutil.WriteJSON(cmd.OutOrStdout(), proof))
			} else if proof.OK {
				fmt.Fprintf(cmd.OutOrStdout(), "backup %s of %s/%s is verified: %s %s loaded %s, matching the count at backup time\n",
					proof.Backup, b.fleet, args[0], proof.Engine, proof.Version, health.Count(int(proof.Keys), "key"))
			}
			if !proof.OK {
				return admin.WithCode(admin.ExitCheckFailed, errors.Join(fmt.Errorf("backup %s failed verification: %s; take a new one: redfleet backup %s", proof.Backup, proof.Problem, args[0]), err))
			}
			return err
		},
	}
	a.flags(cmd)
	param.Bind(cmd.Flags(), &scratch.where)
	out.AddFlag(cmd)
	cmd.Flags().StringVar(&id, "backup", "", "`ID` of the backup, or a prefix of it (default: the newest)")
	return cmd
}
