package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/restore"
	"github.com/redfleet/redfleet/internal/speccheck"
)

// scratchFlags holds the flags of commands that load data into a temporary server.
type scratchFlags struct{ where speccheck.Options }

// options selects the engine binaries named by flags, or all installed engines if none is named.
func (f *scratchFlags) options(cmd *cobra.Command) (restore.Options, error) {
	o := restore.Options{Progress: stages(cmd.ErrOrStderr())}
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
		scratch scratchFlags
		out     output
		id      string
	)
	cmd := &cobra.Command{
		Use:   "verify GROUP",
		Short: "Prove a backup by restoring it into a scratch server",
		Long: `Checks every piece of a backup, has a scratch server on this machine load it shard by shard, and compares its keys' numbers
with those that the masters had. The outcome is filed beside the backup, also a bad one: a backup whose proof has failed is
restored only where it is named. No group is touched, and with --from it needs nothing of the fleet but its name and key.

Exit codes: 0 it is good · 1 it could not be tried, as without an engine or the memory for it · 3 it is bad.`,
		Example: `  redfleet backup verify main
  redfleet backup verify main --from /mnt/backups --backup 20261226T0300 -o json`,
		Args: args("GROUP"),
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
			if out.json() {
				err = errors.Join(err, writeJSON(cmd.OutOrStdout(), proof))
			} else if proof.OK {
				fmt.Fprintf(cmd.OutOrStdout(), "backup %s of %s/%s is good: %s %s has loaded %s, as many as were counted when it was taken\n",
					proof.Backup, b.fleet, args[0], proof.Engine, proof.Version, count(int(proof.Keys), "key"))
			}
			if !proof.OK {
				return &exitError{exitCheckFailed, errors.Join(fmt.Errorf("backup %s is bad: %s; take a new one: redfleet backup %s", proof.Backup, proof.Problem, args[0]), err)}
			}
			return err
		},
	}
	a.flags(cmd)
	engineFlags(cmd, &scratch.where)
	out.flag(cmd)
	cmd.Flags().StringVar(&id, "backup", "", "`ID` of the backup, or its beginning (else the newest)")
	return cmd
}
