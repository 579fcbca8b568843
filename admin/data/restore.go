package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// RestoreRequest is the request of [Restore]. Its Group is the target, and its From is ignored.
type RestoreRequest struct {
	BackupLocation
	BackupSelection
	admin.Engines
	// Inputs are data files, or one store. The default is the store in the spec.
	Inputs []string
	// OrFrom is a second store, where the Kubernetes operator kept backups up to release 0.3.0.
	OrFrom string
	// Of is the [FLEET/]GROUP that was backed up. The default is the target.
	Of string
	// Overwrite repeats the group's name to confirm that its data may be deleted. Yes does not confirm that.
	Overwrite string
	// Match, if set, is a pattern of SCAN. Only the keys that match it are restored, and all other data stays as it is.
	// Replace lets them replace existing keys.
	Match   *string
	Replace bool
	// DB, if set, limits Match to a database. AddPrefix, if set, is put before the name of each key that it restores.
	DB        *int
	AddPrefix *string
	// Nodes are the nodes on which the group is created if the spec lacks it.
	Nodes  []string
	DryRun bool
	admin.FleetCreation
	admin.Confirmation
	Console
}

// Console describes the standard input and output of a command that may read data from one and prompt on it.
type Console struct {
	Stdin           io.Reader
	StdinIsTerminal bool
	// JSON is set if the output is JSON, which rules out prompts.
	JSON bool
}

// RestoreResult is the JSON output of restore.
type RestoreResult struct {
	Group string `json:"group"`
	restore.Plan
	// Result is set once the group is restored.
	Result *restore.Result `json:"result,omitempty"`
}

// RestorePreview shows what a restore will load and delete. Zone is the time zone of the point in time.
type RestorePreview struct {
	Group string
	Plan  restore.Plan
	Zone  *time.Location
}

// Restore fills a group from a backup or from data files.
func Restore(ctx context.Context, c *admin.Client, r RestoreRequest, ui admin.UI) (_ *RestoreResult, err error) {
	s := c.Begin("restore", ui)
	defer s.End(&err)
	return runRestore(ctx, s, r)
}

// restoreRun is one run of Restore.
type restoreRun struct {
	RestoreRequest
	s *admin.Session
	// stdinIsData is set if an input is standard input, which rules out prompts.
	stdinIsData bool
}

func runRestore(ctx context.Context, s *admin.Session, request RestoreRequest) (*RestoreResult, error) {
	r := &restoreRun{RestoreRequest: request, s: s}
	r.From = ""
	if err := r.validate(); err != nil {
		return nil, err
	}
	o, err := tempServerOptions(ctx, s, r.Engines)
	if err != nil {
		return nil, err
	}
	o.Progress("reading the source", 0)
	source, err := r.source(ctx)
	if err != nil {
		return nil, nothingChanged(err)
	}
	defer source.close()
	if err := r.ensureGroup(ctx, source.spec); err != nil {
		return nil, err
	}
	g, err := s.OpenGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	defer keycopy.CollectLessOften()()
	o.Modules, o.Config = g.Spec.Modules, g.Spec.Config
	o.DownAfter = downAfter(g.Spec)
	if r.Match != nil {
		o.Match, o.Replace, o.DB = *r.Match, r.Replace, r.DB
	}
	if r.AddPrefix != nil {
		o.Prefix = *r.AddPrefix
	}
	prepared, err := restore.Prepare(ctx, source.Source, g.Servers, o)
	if err != nil {
		if r.From != "" || len(r.Inputs) == 0 { // the source is a backup
			err = withLastResort(err)
		}
		return nil, nothingChanged(err)
	}
	defer prepared.Close()
	if m := prepared.Match; m != nil && m.Missing.Keys == 0 && source.earlier != nil {
		m.EarlierBackup = source.earlier()
	}
	result := &RestoreResult{Group: r.Group, Plan: prepared.Plan}
	if err := s.UI.Show(RestorePreview{r.Group, prepared.Plan, source.zone}); err != nil {
		return result, err
	}
	if err := refuseMatch(prepared.Plan); err != nil {
		return nil, nothingChanged(err)
	} else if r.DryRun {
		return result, nil
	}
	overwrite := r.Overwrite != ""
	if !overwrite && !r.Replace && prepared.Lost.Any() {
		overwrite = !r.Yes && !r.JSON && !r.stdinIsData && s.UI.Confirm(ctx, admin.Question{Name: r.Group})
		if !overwrite {
			return result, overwriteError(restore.ErrNotNamed, r.Group)
		}
	}
	done, err := r.copyKeys(ctx, prepared, overwrite)
	if err != nil {
		return nil, err
	}
	result.Result = &done
	if differing := done.Compared.Differing(); differing > 0 {
		return result, admin.WithCode(admin.ExitCheckFailed,
			fmt.Errorf("the restore completed, but clients wrote to the group meanwhile (keys that "+
				"differ: %d); for an exact copy of the backup, stop the clients and restore with --overwrite %s", differing, r.Group))
	}
	return result, nil
}

func (r *restoreRun) validate() error {
	switch {
	case r.Match == nil && r.Replace:
		return admin.Usagef("--replace requires --match; to replace all of the group's data, use --overwrite %s", r.Group)
	case r.Match == nil && (r.DB != nil || r.AddPrefix != nil):
		return admin.Usagef("--db and --add-prefix require --match; to select every key, use --match '*'")
	case r.DB != nil && *r.DB < 0:
		return admin.Usagef("--db is %d; pass the number of a database, 0 or more", *r.DB)
	case r.Match != nil && *r.Match == "":
		return admin.Usagef("--match is empty; pass a pattern as for SCAN, such as --match 'sessions:*'")
	case r.Match != nil && r.Overwrite != "":
		return admin.Usagef("--overwrite deletes every key of the group, so it cannot be combined with --match; " +
			"to replace the matching keys, use --replace")
	case r.Overwrite != "" && r.Overwrite != r.Group:
		return admin.Usagef("--overwrite %q does not match the target group %q", r.Overwrite, r.Group)
	case r.AddPrefix != nil:
		return checkKeyPrefix(*r.AddPrefix)
	}
	return nil
}

// checkKeyPrefix validates --add-prefix. Its errors omit the prefix, which can be a key name.
func checkKeyPrefix(prefix string) error {
	const maxLength = 256
	_, afterBrace, opens := strings.Cut(prefix, "{")
	switch {
	case prefix == "" || len(prefix) > maxLength:
		return admin.Usagef("--add-prefix must have 1 to %d bytes, such as --add-prefix restored:", maxLength)
	case strings.HasPrefix(prefix, "redfleet:"):
		return admin.Usagef("--add-prefix cannot begin with redfleet:, which is reserved; use another, such as restored:")
	case opens && strings.Index(afterBrace, "}") < 1:
		return admin.Usagef("--add-prefix has an empty or unclosed hash tag, which would separate keys that share a slot; " +
			"remove the brace, or use a whole tag such as {restored}:")
	}
	return nil
}

// refuseMatch returns why a restore with a pattern should not run, or nil.
func refuseMatch(p restore.Plan) error {
	switch {
	case p.Match == nil:
	case p.Unfinished != "": // a completed restore would remove the warning about that one from the status
		return errors.New("the group has an unfinished restore or import; run that again first, or accept its partial " +
			"data by deleting the key redfleet:copy:unfinished")
	case p.Match.Keys() == 0 && p.Match.Expired.Keys > 0:
		return fmt.Errorf("no unexpired key matches, and %s expired; if they were renewed later, choose a time just before "+
			"the deletion with --to, or a later backup with --backup", text.Count(int(p.Match.Expired.Keys), "matching key"))
	case p.Match.Keys() == 0:
		return errors.New("no unexpired key matches. The pattern must match the whole name, such as 'user:*'; " +
			"if the keys were already deleted at that time, choose an earlier one with --to or --backup")
	}
	return nil
}

// copyKeys runs a prepared restore, and records it as an operation and in the events.
func (r *restoreRun) copyKeys(ctx context.Context, prepared *restore.Restore, overwrite bool) (restore.Result, error) {
	source := fmt.Sprintf("%s, as of %s", prepared.Source, prepared.At.UTC().Format(time.RFC3339))
	if r.Match != nil { // the pattern can be a key name, which not every reader of the events may see
		source = "the matching keys of " + source
	}
	record := func(what string) error { return r.s.RecordEvent(ctx, r.Group, what, source) }
	end, err := r.s.BeginCopy(ctx, fleet.OperationRestore, r.Group)
	if err != nil {
		return restore.Result{}, nothingChanged(err)
	}
	if err := record("restore started"); err != nil {
		end(err, false)
		return restore.Result{}, nothingChanged(err)
	}
	done, err := prepared.Run(ctx, overwrite)
	end(err, errors.Is(err, restore.ErrInterrupted))
	switch { // a failure to record a failure adds nothing to the error
	case errors.Is(err, restore.ErrNotNamed):
		_ = record("restore refused: clients wrote to the group after it was checked")
		return done, overwriteError(fmt.Errorf("%w: clients have just written to the group", err), r.Group)
	case errors.Is(err, restore.ErrInterrupted):
		_ = record("restore interrupted: the group contains partial data")
		return done, fmt.Errorf("%w; run the same command again to finish it", err)
	case err != nil:
		_ = record("restore stopped before changing any data")
		return done, nothingChanged(err)
	}
	restored := done.Keys
	if done.Matched != nil {
		restored = done.Matched.Restored
	}
	if err := record("restore completed: " + text.Count(int(restored), "key")); err != nil {
		warn(r.s, "the restore completed, but could not be recorded in redfleet events: "+err.Error())
	}
	return done, nil
}

// ensureGroup creates the group if the spec lacks it.
func (r *restoreRun) ensureGroup(ctx context.Context, like fleet.GroupSpec) error {
	g := spec.NewGroup{Name: r.Group, Nodes: r.Nodes, Like: like, Engines: r.Engines, Confirmation: r.Confirmation,
		FleetCreation: r.FleetCreation}
	switch {
	case r.DryRun:
		g.Refusal = admin.Usagef("--dry-run requires an existing group, and %q does not exist yet; "+
			"to test only the backup, use redfleet backup verify", r.Group)
	case r.JSON && !r.Yes:
		g.Refusal = admin.Usagef("cannot prompt before creating a group with -o json; add --yes")
	case r.stdinIsData && !r.Yes:
		g.Refusal = admin.Usagef("cannot prompt before creating group %s, because the data comes from standard input; add --yes", r.Group)
	}
	return spec.EnsureGroup(ctx, r.s, g)
}

func overwriteError(err error, group string) error {
	return admin.WithCode(admin.ExitPending,
		fmt.Errorf("nothing was changed: %w; confirm with --overwrite %s, or restore into a new group: "+
			"redfleet restore NEW --of %s --nodes …", err, group, group))
}

// downAfter returns how long a master of the group may be silent before it is replaced, or 0 if it never is.
func downAfter(g fleet.GroupSpec) time.Duration {
	if g.IsSynchronous() {
		return cmp.Or(g.Monitor().LostAfter, min(g.Sentinel.DownAfter, fleet.Duration(fleet.MaxBusy))).Std()
	}
	return cmp.Or(g.Cluster.NodeTimeout, g.Sentinel.DownAfter).Std()
}

func nothingChanged(err error) error {
	if errors.Is(err, keycopy.ErrClaimed) {
		err = admin.WithCode(admin.ExitLocked, err)
	}
	return fmt.Errorf("nothing was changed: %w", err)
}
