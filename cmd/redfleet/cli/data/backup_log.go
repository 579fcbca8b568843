package data

import (
	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func newBackupLog() *cobra.Command {
	var f commonFlags
	r := data.BackupLogRequest{BackupRequest: data.BackupRequest{Environment: storeEnvironment()}}
	cmd := &cobra.Command{
		Use:     "backup-log GROUP",
		Short:   "Archive every write of a group until stopped, in a pod of the Kubernetes operator",
		Hidden:  true,
		Example: `  redfleet backup-log main --to s3://backups/redis --spool /tmp/spool --status-file /tmp/status`,
		Args:    cmdutil.ExactArgs("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log := logrus.New()
			log.SetOutput(cmd.ErrOrStderr())
			r.Group, r.Log = args[0], log
			return data.BackupLog(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
		},
	}
	f.conn.AddFlags(cmd)
	f.conn.AddKeyFlag(cmd)
	cmd.Flags().StringVar(&r.To, "to", "", "destination `STORE`: "+data.StoreKinds)
	cmd.Flags().StringVar(&r.Spool, "spool", "", "`DIR` that holds the data until it is uploaded")
	cmd.Flags().StringVar(&r.StatusFile, "status-file", "", "`FILE` that contains ok while writes are archived, and otherwise the reason")
	return cmd
}
