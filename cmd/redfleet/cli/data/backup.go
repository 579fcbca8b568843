package data

import (
	"encoding"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

type backupFlags struct {
	commonFlags
	to, spool string
	rate      fleet.Rate
}

func newBackup() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup GROUP",
		Short: "Back up a group, or list, verify, analyze, export and expire its backups",
		Long: `Takes a snapshot from replicas that are in sync, compresses it, encrypts it with the fleet key and uploads it to a
store. Masters never fork for a backup, so a group without such a replica is refused. A cluster backup is consistent
across shards, which pauses their writes for tens of milliseconds.

The complete backup is spooled to local disk before the upload. If the upload is interrupted, the next run resumes it first.

Exit codes: 0 the backup is stored · 1 failed · 6 Consul is unreachable.`,
		Example: `  redfleet backup main                     # to the store in the spec
  redfleet backup main --to /mnt/backups
  redfleet backup main --to s3://backups/redis --rate 20MB
  redfleet backup list main`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 { // a misspelled subcommand and its group
				return cmdutil.NoSubcommand(cmd, args)
			}
			return cmdutil.ExactArgs("GROUP")(cmd, args)
		},
		ValidArgsFunction: cmdutil.CompleteGroups,
		RunE:              func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
	}
	f.add(cmd)
	cmd.Flags().StringVar(&f.to, "to", "", "destination `STORE`: "+storeForms)
	f.sendFlags(cmd)
	cmd.AddCommand(newBackupList(), newBackupVerify(), newBackupExpire(), newBackupExport(), newBackupAnalyze(), newBackupRestore())
	return cmd
}

func (f *backupFlags) sendFlags(cmd *cobra.Command) {
	cmd.Flags().Var(textValue{&f.rate}, "rate", "upload limit in `BYTES` per second, such as 20MB (default: from the spec)")
	cmd.Flags().StringVar(&f.spool, "spool", "", "`DIR` that holds the backup until it is uploaded (default: redfleet/spool in your cache directory)")
}

func (f *backupFlags) run(cmd *cobra.Command, group string) error {
	began := time.Now()
	r := data.BackupRequest{Group: group, To: f.to, Rate: given(cmd, "rate", &f.rate), Spool: f.spool, Environment: storeEnvironment()}
	result, err := data.Backup(cmd.Context(), f.conn.Client([]string{group}), r, f.terminal(cmd))
	if err != nil {
		return err
	}
	return f.out.Print(cmd, result.Manifest, func(w io.Writer) error {
		return view.Backup(w, result.Manifest, result.Store, time.Since(began))
	})
}

// backupProgress returns a callback that prints unusual stages immediately and other progress every
// few seconds.
func backupProgress(w io.Writer) func(backup.Progress) {
	const every = 3 * time.Second
	var mu sync.Mutex
	shown, seen := time.Now(), map[backup.Stage]bool{backup.Reading: true, backup.Sending: true}
	return func(p backup.Progress) {
		mu.Lock()
		defer mu.Unlock()
		if seen[p.Stage] && time.Since(shown) < every {
			return
		}
		shown, seen[p.Stage] = time.Now(), true
		switch {
		case p.Total > 0:
			fmt.Fprintf(w, "%s: %s of %s\n", p.Stage, text.Bytes(p.Done), text.Bytes(p.Total))
		case p.Done > 0:
			fmt.Fprintf(w, "%s: %s\n", p.Stage, text.Bytes(p.Done))
		default:
			fmt.Fprintln(w, p.Stage)
		}
	}
}

// textValue is a flag value that uses the spec's syntax.
type textValue struct {
	value interface {
		encoding.TextUnmarshaler
		fmt.Stringer
	}
}

// String returns "" for a zero value, so that the help shows no default.
func (v textValue) String() string {
	if text := v.value.String(); text[0] != '0' {
		return text
	}
	return ""
}

// Set parses text.
func (v textValue) Set(text string) error { return v.value.UnmarshalText([]byte(text)) }

// Type returns the type name for the help.
func (textValue) Type() string { return "string" }

// keepGroupNamed makes the subcommand cmd of backup, if it has no argument and none of its own flags, back up the group
// that has its name. That was the meaning before the subcommand existed.
func keepGroupNamed(cmd *cobra.Command, common *commonFlags, to *string, own ...string) {
	var take backupFlags
	take.sendFlags(cmd)
	cmd.Flags().Lookup("rate").Hidden, cmd.Flags().Lookup("spool").Hidden = true, true
	check, run := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && !slices.ContainsFunc(own, cmd.Flags().Changed) {
			return nil
		}
		return check(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 0 && (cmd.Flags().Changed("rate") || cmd.Flags().Changed("spool")):
			return admin.Usagef("--rate and --spool are for taking a backup; %s unpacks in $TMPDIR", cmd.Name())
		case len(args) > 0, slices.ContainsFunc(own, cmd.Flags().Changed):
			return run(cmd, args)
		}
		take.commonFlags, take.to = *common, *to
		if err := take.run(cmd, cmd.Name()); err != nil {
			return fmt.Errorf("%w\nwithout GROUP, this backs up a group named %q; to %[2]s, run: %s", err, cmd.Name(), cmd.UseLine())
		}
		return nil
	}
}

// newBackupRestore returns restore as a hidden subcommand of backup.
func newBackupRestore() *cobra.Command {
	f := &restoreFlags{}
	cmd := f.command()
	cmd.Long = "The same as redfleet restore.\n\n" + cmd.Long
	cmd.Hidden = true
	keepGroupNamed(cmd, &f.commonFlags, &f.to,
		"from", "old-key", "backup", "redis-server", "valkey-server", "of", "overwrite", "nodes", "yes", "dry-run")
	return cmd
}
