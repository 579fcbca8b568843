package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
)

// tempServerOptions selects the given engine binaries for a temporary server, or all installed engines if none is given.
func tempServerOptions(ctx context.Context, s *admin.Session, given admin.Engines) (restore.Options, error) {
	o := restore.Options{Host: s.EnginePaths, Progress: stepProgress(s)}
	for name, path := range map[string]string{fleet.EngineRedis: given.RedisServer, fleet.EngineValkey: given.ValkeyServer} {
		if path == "" {
			continue
		}
		e, err := s.EnginePaths.Find(ctx, name, path)
		if err != nil {
			return o, err
		}
		o.Engines = append(o.Engines, e)
	}
	return o, nil
}

// stepProgress returns a callback for the current step and the fraction of it that is done, if that is known.
func stepProgress(s *admin.Session) func(what string, share float64) {
	step := s.Steps()
	return func(what string, share float64) {
		if share > 0 {
			what += fmt.Sprintf(": %.0f%%", 100*share)
		}
		step(what)
	}
}

// BackupVerifyRequest is the request of [VerifyBackup].
type BackupVerifyRequest struct {
	BackupLocation
	admin.Engines
	// ID is the backup's ID or a prefix of it. The default is the newest.
	ID string
}

// BackupVerification is the result of verifying a backup of the fleet.
type BackupVerification struct {
	Proof backup.Proof
	Fleet string
}

// VerifyBackup loads a backup into a temporary server, and stores the result with the backup.
func VerifyBackup(ctx context.Context, c *admin.Client, r BackupVerifyRequest, ui admin.UI) (_ *BackupVerification, err error) {
	s := c.Begin("backup verify", ui)
	defer s.End(&err)
	o, err := tempServerOptions(ctx, s, r.Engines)
	if err != nil {
		return nil, err
	}
	b, err := openBackups(ctx, s, r.BackupLocation)
	if err != nil {
		return nil, err
	}
	defer b.store.Close()
	proof, err := restore.Verify(ctx, b.Repo, r.ID, o)
	if proof.Backup == "" {
		return nil, err
	}
	if !proof.OK {
		failure := fmt.Errorf("backup %s failed verification: %s; take a new one: redfleet backup %s", proof.Backup, proof.Problem, r.Group)
		err = admin.WithCode(admin.ExitCheckFailed, errors.Join(failure, err))
	}
	return &BackupVerification{proof, b.fleet}, err
}

// BackupSelection selects a backup, or a point in time.
type BackupSelection struct {
	// ID is the backup's ID or a prefix of it. The default is the newest that fits.
	ID string
	// To is the point in time, as it was typed, or "latest" for the end of the log. An empty variable in a script must
	// not mean the newest backup.
	To *string
}

func (b BackupSelection) toLogEnd() bool {
	return b.To != nil && strings.EqualFold(strings.TrimSpace(*b.To), backup.Latest)
}

// isDefault reports whether neither a backup nor a point in time was selected.
func (b BackupSelection) isDefault() bool { return b.ID == "" && b.To == nil }

// time returns the point in time, or zero if there is none or it is the end of the log.
func (b BackupSelection) time() (time.Time, error) {
	if b.To == nil || b.toLogEnd() {
		return time.Time{}, nil
	}
	to, err := restore.ParseTime(*b.To, time.Now())
	if err != nil {
		return to, admin.Usagef("--to %w", err)
	}
	return to, nil
}

// BackupExportRequest is the request of [ExportBackup].
type BackupExportRequest struct {
	BackupLocation
	BackupSelection
	admin.Engines
	// Dir receives the files.
	Dir string
}

// BackupExport lists the files that were written for a group of the fleet.
type BackupExport struct {
	Exported restore.Exported
	Fleet    string
}

// ExportBackup writes a backup or a point in time as plain RDB files.
func ExportBackup(ctx context.Context, c *admin.Client, r BackupExportRequest, ui admin.UI) (_ *BackupExport, err error) {
	s := c.Begin("backup export", ui)
	defer s.End(&err)
	to, err := r.time()
	if err != nil {
		return nil, err
	}
	o, err := tempServerOptions(ctx, s, r.Engines)
	if err != nil {
		return nil, err
	}
	b, err := openBackups(ctx, s, r.BackupLocation)
	if err != nil {
		return nil, err
	}
	defer b.store.Close()
	var found backup.Found
	if r.toLogEnd() {
		found, err = b.FindLogEnd(ctx, r.ID)
	} else {
		found, err = b.Find(ctx, r.ID, to)
	}
	if errors.Is(err, backup.ErrNone) {
		if all := storedGroups(ctx, b.store); !slices.Contains(all, b.fleet+"/"+r.Group) {
			err = withStoredGroups(err, all)
		} else if !to.IsZero() {
			err = fmt.Errorf("--to is understood as %s, and %w", to.Format(restore.TimeLayout), err)
		}
	}
	if err != nil {
		return nil, withLastResort(err)
	}
	audited := s.StartReadAudit(ctx, r.Group, found.Manifest.ID)
	exported, err := restore.Export(ctx, b.Repo, found, r.Dir, o)
	audited()
	if err != nil {
		return nil, fmt.Errorf("nothing was exported: %w", withLastResort(err))
	}
	if r.isDefault() {
		exported.Warnings = append(exported.Warnings, laterWritesWarning(ctx, b)...)
	}
	warn(s, exported.Warnings...)
	if exported.Partial != "" {
		warn(s, "the data is incomplete, because the group was being filled: "+exported.Partial)
	}
	return &BackupExport{exported, b.fleet}, nil
}

// laterWritesWarning returns a warning if the store has writes from after the newest backup.
func laterWritesWarning(ctx context.Context, b groupBackups) []string {
	end, err := b.FindLogEnd(ctx, backup.Latest)
	if err != nil {
		return []string{"cannot check whether the log has later writes: " + err.Error()}
	}
	if end.Logged {
		return []string{fmt.Sprintf("the log continues after this backup until %s; to include those writes, add --to latest",
			end.At.Format(time.RFC3339))}
	}
	return nil
}

// withLastResort adds what remains possible if err means that a backup is damaged or does not load.
func withLastResort(err error) error {
	for _, known := range []error{backup.ErrDamaged, storage.ErrUnreadable, tempserver.ErrRefused} {
		if errors.Is(err, known) {
			return fmt.Errorf("%w\nTry another backup with --backup, or an earlier time with --to. As a last resort, this decrypts "+
				"the snapshot of shard 0 in a backup's directory:\n"+
				"  for f in 0.base.*; do age -d -i fleet.key $f | zstd -d; done > dump.rdb", err)
		}
	}
	return err
}
