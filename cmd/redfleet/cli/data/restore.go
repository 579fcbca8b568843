package data

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newRestore() *cobra.Command { return new(restoreFlags).command() }

type restoreFlags struct {
	locationFlags
	request data.RestoreRequest
	to      string
	db      int
}

func (f *restoreFlags) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore GROUP",
		Short: "Restore a group from a backup or RDB/AOF files, with optional point-in-time recovery",
		Long: `Copies the keys to the group's masters, from the snapshot or a temporary server on this host, so a backup can be
restored to any topology and number of shards. Use --to for point-in-time recovery (PITR). If a backup log continues
after the newest backup, you must choose: --to TIME, --to latest for the end of the log, or --backup for a backup alone.

--from is a backup store or data files: an RDB file, an AOF file or directory, or a server's data directory. Files can
be compressed (gzip, zstd, bzip2), archived (tar, zip) or piped in (--from -). For a sharded data set, pass a directory
with one file or subdirectory per shard, repeat --from, or use a wildcard.

Before changing the group, restore verifies the checksums and checks that the data loads, is compatible with the group's
engine and fits in its maxmemory. If existing data would be deleted, confirm by typing the group name or with
--overwrite. Stop the clients first: during the restore they see partial data. Keys that they create meanwhile are
replaced only with --overwrite.

To finish an interrupted restore, run it again. The last step compares every key.

--match restores only the keys that match a pattern, in all databases or in --db, while the clients keep running. It
leaves other keys and functions alone, replaces existing keys only with --replace, and is refused if it would cause
evictions. It reports the keys that have expired, and does not restore them. With --add-prefix, the keys return under
other names, alongside those that have taken their place.

Exit codes: 0 restored, or --dry-run completed · 1 refused or interrupted · 2 overwrite not confirmed · 3 restored, but
keys differ from the backup · 5 another restore or import into the group is in progress · 6 cannot reach Consul.`,
		Example: `  redfleet restore copy --of main --to 12:03:17 --nodes n1,n2,n3   # into a new group configured like main
  redfleet restore main --to "2026-12-26 12:03:17" --dry-run        # show what would be lost
  redfleet restore main --match 'sessions:*' --to "15m ago"         # bring back deleted keys
  redfleet restore main --match queue:mail --add-prefix restored:   # as restored:queue:mail
  redfleet restore main --to latest                                 # the newest backup and all of its log
  redfleet restore main --backup 20261226T0300 --overwrite main
  redfleet restore main --from s3://backups/redis --of shop/main --old-key shop.key
  redfleet restore main --from dump.rdb.gz
  redfleet restore main --from export/*.rdb                         # one file per shard
  ssh old tar cz -C /var/lib/redis . | redfleet restore main --from -`,
		Args: func(cmd *cobra.Command, args []string) error {
			return cmdutil.ExactArgs("GROUP")(cmd, f.withoutPaths(args))
		},
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		group := f.withoutPaths(args)
		at := slices.Index(args, group[0]) // a directory can have the same name
		f.request.Inputs = slices.Concat(f.request.Inputs, args[:at], args[at+1:])
		return f.run(cmd, group)
	}
	f.add(cmd)
	param.Bind(cmd.Flags(), &f.request.Engines)
	param.Bind(cmd.Flags(), &f.request.FleetCreation)
	flags := cmd.Flags()
	repeatable := pflag.NewFlagSet("", pflag.ContinueOnError)
	repeatable.StringArrayVar(&f.request.Inputs, "from", nil, "`WHERE` the data is: a file or directory "+
		"(repeat it for several shards), - for standard input, or a store: "+storeForms)
	*flags.Lookup("from") = *repeatable.Lookup("from")
	flags.StringVar(&f.request.OrFrom, "or-from", "", "`STORE` to try if the first has no such backup")
	flags.Lookup("or-from").Hidden = true
	flags.Lookup("old-key").Usage = "`FILE` with the key that encrypted the backup, if it is an earlier key or another fleet's; repeatable"
	flags.StringVar(&f.request.Of, "of", "", "`[FLEET/]GROUP` that was backed up (default: the target group)")
	flags.StringVar(&f.request.ID, "backup", "", "`ID` or ID prefix of the backup, or latest (default: the latest suitable backup)")
	flags.StringVar(&f.to, "to", "", "point-in-time recovery: restore all writes before `TIME`, such as 12:03:17 or \"2026-12-26 "+
		"12:03:17 UTC\", or latest for the end of the log")
	flags.StringVar(&f.request.Overwrite, "overwrite", "", "repeat the `GROUP` name to confirm deleting its data")
	flags.Var(keyFlag{&f.request.Match, "pattern"}, "match", "restore only the keys that match `PATTERN`, as in SCAN, and keep all other data")
	flags.IntVar(&f.db, "db", 0, "with --match, restore only the keys of database `N` (default: all databases)")
	flags.Var(keyFlag{&f.request.AddPrefix, "prefix"}, "add-prefix", "with --match, put `TEXT` before the name of each restored key")
	flags.BoolVar(&f.request.Replace, "replace", false, "with --match, also replace the matching keys that exist")
	flags.StringSliceVar(&f.request.Nodes, "nodes", nil, "if the group is not in the spec, create it on these `NODES` with the configuration from the backup")
	flags.BoolVar(&f.request.Yes, "yes", false, "create the group without prompting; does not confirm data loss")
	flags.BoolVar(&f.request.DryRun, "dry-run", false, "check everything, show what would be lost, and change nothing")
	return cmd
}

// keyFlag is the value of a flag that can contain a key name.
type keyFlag struct {
	value **string
	what  string
}

func (f keyFlag) Set(text string) error {
	if *f.value != nil {
		return fmt.Errorf("a restore takes one %s; run the command once for each", f.what)
	}
	*f.value = &text
	return nil
}

// String hides the value from the audit log, whose readers may not see key names.
func (f keyFlag) String() string {
	if *f.value == nil {
		return ""
	}
	return "(hidden)"
}

func (keyFlag) Type() string { return "string" }

// withoutPaths removes the paths that the shell made of a wildcard after --from. The group is the first argument or
// the last.
func (f *restoreFlags) withoutPaths(args []string) []string {
	if len(f.request.Inputs) == 0 || len(args) < 2 {
		return args
	}
	group, last := args[0], args[len(args)-1]
	if pathExists(group) && (!pathExists(last) || !fleet.ValidName(group) && fleet.ValidName(last)) {
		group = last
	}
	isPath := func(arg string) bool { return arg == group || pathExists(arg) }
	return append([]string{group}, slices.DeleteFunc(slices.Clone(args), isPath)...)
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func (f *restoreFlags) run(cmd *cobra.Command, group []string) error {
	defer cmdutil.CatchSIGPIPE()()
	began, r := time.Now(), f.request
	r.BackupLocation, r.To, r.Console = f.locate(group[0]), given(cmd, "to", &f.to), f.console(cmd)
	r.DB = given(cmd, "db", &f.db)
	result, err := data.Restore(cmd.Context(), f.conn.Client(group), r, f.terminal(cmd))
	return errors.Join(f.printRestore(cmd, result, r.DryRun, began), err)
}

// printRestore prints the result of a restore, if there is one.
func (f *commonFlags) printRestore(cmd *cobra.Command, result *data.RestoreResult, dryRun bool, began time.Time) error {
	switch {
	case result == nil:
		return nil
	case dryRun:
		fmt.Fprintln(f.out.Text(cmd), "nothing was changed: --dry-run")
	case result.Result != nil:
		view.Restored(f.out.Text(cmd), result.Group, *result.Result, time.Since(began))
	}
	return f.out.Print(cmd, result, nil)
}
