package data

import (
	"context"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/data/backup"
)

const storeForms = data.StoreKinds + " (default: from the spec)"

// commonFlags are the flags of every command in this package.
type commonFlags struct {
	conn cmdutil.Connection
	out  cmdutil.Format
}

func (f *commonFlags) add(cmd *cobra.Command) {
	f.conn.AddFlags(cmd)
	f.conn.AddKeyFlag(cmd)
	f.out.AddFlag(cmd)
}

// locationFlags are the flags of commands that read a group's backups.
type locationFlags struct {
	commonFlags
	from    string
	oldKeys []string
}

func (f *locationFlags) add(cmd *cobra.Command) {
	f.commonFlags.add(cmd)
	cmd.ValidArgsFunction = cmdutil.CompleteGroups
	cmd.Flags().StringVar(&f.from, "from", "", "backup `STORE`: "+storeForms)
	cmd.Flags().StringArrayVar(&f.oldKeys, "old-key", nil, "`FILE` with a previous fleet key, for older backups; repeatable")
	param.MarkLocal(cmd.Flags(), "old-key")
}

func (f *locationFlags) locate(group string) data.BackupLocation {
	return data.BackupLocation{Group: group, From: f.from, OldKeys: f.oldKeys, FleetGiven: f.conn.Fleet != "",
		Environment: storeEnvironment()}
}

func storeEnvironment() data.StoreEnvironment {
	return data.StoreEnvironment{S3Role: os.Getenv("REDFLEET_S3_ROLE"), FleetID: os.Getenv("REDFLEET_BACKUP_FLEET_ID")}
}

// given returns value if the flag was set, and otherwise nil.
func given[T any](cmd *cobra.Command, flag string, value *T) *T {
	if cmd.Flags().Changed(flag) {
		return value
	}
	return nil
}

func (f *commonFlags) console(cmd *cobra.Command) data.Console {
	return data.Console{Stdin: cmd.InOrStdin(), StdinIsTerminal: cmdutil.IsTerminal(cmd.InOrStdin()), JSON: f.out.JSON()}
}

// terminal is the admin.UI of these commands. The plan of a group that restore creates goes to stderr.
type terminal struct {
	*cmdutil.Terminal
	cmd            *cobra.Command
	out            cmdutil.Format
	backupProgress func(backup.Progress)
}

func (f *commonFlags) terminal(cmd *cobra.Command) terminal {
	stderr := cmd.ErrOrStderr()
	return terminal{&cmdutil.Terminal{In: cmd.InOrStdin(), Out: stderr, Err: stderr}, cmd, f.out, backupProgress(stderr)}
}

// Show implements admin.UI.
func (t terminal) Show(preview admin.Preview) error {
	switch p := preview.(type) {
	case data.BackupProgress:
		t.backupProgress(p.Progress)
	case data.RestorePreview:
		view.RestorePlan(t.out.Text(t.cmd), p.Group, p.Plan, time.Now().In(p.Zone))
	case data.RecoveryPreview:
		if stdout := t.cmd.OutOrStdout(); !t.out.JSON() {
			return view.Recovery(stdout, p.Document, cmdutil.Style(stdout))
		}
	default:
		return t.Terminal.Show(preview)
	}
	return nil
}

// Confirm implements admin.UI.
func (t terminal) Confirm(ctx context.Context, q admin.Question) bool {
	switch {
	case t.out.JSON():
		return false
	case q.Text == "": // a restore, whose preview has shown what is lost
		return cmdutil.Prompt(t.In, t.Err, "Type the group name to delete its data: ") == q.Name
	}
	return t.Terminal.Confirm(ctx, q)
}
