package data

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/analysis"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
)

// maxAnalysisRows limits the size of the result, which can have 64 KiB per key name.
const maxAnalysisRows = 1000

// BackupAnalyzeRequest is the request of [AnalyzeBackup]. From can also be an RDB file, which needs no Group.
type BackupAnalyzeRequest struct {
	BackupLocation
	// ID is the backup's ID or a prefix of it. The default is the newest.
	ID string
	// Since is the backup to compare with: an ID or a prefix of it, a time, or "none". The default is the previous one.
	// An RDB file is compared only with another file.
	Since string
	analysis.Options
}

// BackupAnalysis is the memory usage in a backup of the fleet.
type BackupAnalysis struct {
	Report analysis.Report
	// Fleet is empty for an RDB file.
	Fleet string
}

// AnalyzeBackup reports which keys use the memory in a backup. Key names are data, so it needs the fleet key, which
// also unlocks the slow log's arguments. At an unknown type, it returns both a partial result and an error.
func AnalyzeBackup(ctx context.Context, c *admin.Client, r BackupAnalyzeRequest, ui admin.UI) (_ *BackupAnalysis, err error) {
	s := c.Begin("backup analyze", ui)
	defer s.End(&err)
	switch {
	case r.Count < 1 || r.Count > maxAnalysisRows:
		return nil, admin.Usagef("--count is %d; it must be from 1 to %d", r.Count, maxAnalysisRows)
	case r.Depth < 1:
		return nil, admin.Usagef("--depth is %d; use 1 or more", r.Depth)
	case r.Separator == "":
		return nil, admin.Usagef("--separator is empty; give the text between the parts of a key name, such as : or /")
	}
	if stat, err := os.Stat(r.From); r.Group == "" || err == nil && !stat.IsDir() {
		return analyzeFile(ctx, s, r)
	}
	b, err := openBackups(ctx, s, r.BackupLocation)
	if err != nil {
		return nil, err
	}
	defer b.store.Close()
	found, err := b.Find(ctx, r.ID, time.Time{})
	if errors.Is(err, backup.ErrNone) && r.ID == "" {
		err = withStoredGroups(fmt.Errorf("%w; take one with: redfleet backup %s", err, r.Group), storedGroups(ctx, b.store))
	}
	if err != nil {
		return nil, err
	}
	warn(s, found.Warnings...)
	since, err := earlierBackup(ctx, b.Repo, &found.Manifest, strings.TrimSpace(r.Since))
	if err != nil {
		return nil, err
	}
	progress := stepProgress(s)
	reader := func(m *backup.Manifest) tallyReader {
		if m == nil {
			return nil
		}
		return func(ctx context.Context) (*analysis.Tally, error) {
			return analysis.Read(ctx, b.Repo, m, r.Options, progress)
		}
	}
	defer s.StartReadAudit(ctx, r.Group, found.Manifest.ID)()
	return analyzeSnapshot(ctx, s, b.fleet, reader(&found.Manifest), reader(since), r.Since != "")
}

// analyzeFile analyzes the RDB file in r.From.
func analyzeFile(ctx context.Context, s *admin.Session, r BackupAnalyzeRequest) (*BackupAnalysis, error) {
	if strings.EqualFold(r.Since, "none") {
		r.Since = ""
	}
	switch stat, err := os.Stat(r.From); {
	case err != nil || stat.IsDir():
		return nil, admin.Usagef("--from %q is not a file; pass an RDB file, or name the GROUP to analyze in a backup store", r.From)
	case r.ID != "":
		return nil, admin.Usagef("--backup applies only to a backup store, and %s is a file", r.From)
	case r.Since != "" && !pathExists(r.Since):
		return nil, admin.Usagef("--since %q is not a file; an RDB file can be compared only with an earlier RDB file", r.Since)
	}
	progress := stepProgress(s)
	reader := func(path string) tallyReader {
		if path == "" {
			return nil
		}
		return func(ctx context.Context) (*analysis.Tally, error) {
			return analysis.ReadFile(ctx, path, r.Options, progress)
		}
	}
	result, err := analyzeSnapshot(ctx, s, "", reader(r.From), reader(r.Since), true)
	if err == nil && r.Since != "" && result.Report.Since.At.After(result.Report.At) {
		return nil, admin.Usagef("%s is newer than %s; pass the earlier file with --since, and the later one with --from", r.Since, r.From)
	}
	return result, err
}

// tallyReader counts the keys of a backup or file.
type tallyReader func(context.Context) (*analysis.Tally, error)

// analyzeSnapshot compares what read counts with what since counts, if that is set. Unless required, since may fail.
func analyzeSnapshot(ctx context.Context, s *admin.Session, fleet string, read, since tallyReader, required bool) (*BackupAnalysis, error) {
	// Each backup keeps one CPU busy, so both are read at once.
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var earlier *analysis.Tally
	var earlierErr error
	var background sync.WaitGroup
	if since != nil {
		background.Go(func() { earlier, earlierErr = since(reading) })
	}
	tally, err := read(reading)
	if err != nil {
		stop()
	}
	background.Wait()
	switch {
	case tally == nil:
		return nil, err
	case err != nil: // the keys that were not counted would appear as deleted
		earlier = nil
	case earlierErr != nil && (required || ctx.Err() != nil):
		if earlier == nil {
			return nil, earlierErr
		}
		earlier, err = nil, earlierErr
	case earlierErr != nil:
		earlier = nil
		warn(s, fmt.Sprintf("growth is not shown: %v; select another backup with --since", earlierErr))
	}
	return &BackupAnalysis{tally.Report(earlier), fleet}, err
}

// earlierBackup returns the backup that since selects for a comparison with m, or nil for none.
func earlierBackup(ctx context.Context, repo *backup.Repo, m *backup.Manifest, since string) (*backup.Manifest, error) {
	if strings.EqualFold(since, "none") {
		return nil, nil
	}
	until := m.At
	if since != "" {
		found, err := repo.Find(ctx, since, time.Time{})
		switch {
		case err == nil && found.At.Before(m.At):
			return &found.Manifest, nil
		case err == nil:
			return nil, admin.Usagef("--since selects backup %s, which is not older than %s", found.Manifest.ID, m.ID)
		case !errors.Is(err, backup.ErrNone):
			return nil, fmt.Errorf("--since: %w", err)
		}
		if until, err = restore.ParseTime(since, time.Now()); err != nil {
			return nil, admin.Usagef(`--since %q is neither the ID of a backup nor a time in the past, such as 7d or "2026-12-26 03:00"; `+
				"see: redfleet backup list %s", since, m.Group)
		}
	}
	all, err := repo.Backups(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range slices.Backward(all) {
		if e.Restorable() && e.Manifest.FleetID == m.FleetID && e.At.Before(m.At) && !e.At.Truncate(time.Second).After(until) {
			return e.Manifest, nil
		}
	}
	if since == "" {
		return nil, nil
	}
	return nil, fmt.Errorf("--since is understood as %s, and there is no usable backup from then or earlier to compare with; "+
		"see: redfleet backup list %s", until.Format(restore.TimeLayout), m.Group)
}
