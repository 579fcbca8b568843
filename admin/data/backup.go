// Package data implements the commands that back up, restore and import data, adopt running groups, and recover a
// fleet's records.
package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// BackupRequest is the request of [Backup].
type BackupRequest struct {
	Group string
	// To is the store, and Rate limits the upload. Their defaults come from the spec.
	To   string
	Rate *fleet.Rate
	// Spool holds the backup until it is uploaded. The default is in the user's cache directory.
	Spool       string
	Environment StoreEnvironment
}

// BackupResult is a backup and the store that has it.
type BackupResult struct {
	Manifest backup.Manifest
	Store    string
}

// BackupProgress is the progress of [Backup]. It may be shown from several goroutines.
type BackupProgress struct{ backup.Progress }

// Backup takes a backup of a group.
func Backup(ctx context.Context, c *admin.Client, r BackupRequest, ui admin.UI) (_ *BackupResult, err error) {
	s := c.Begin("backup", ui)
	defer s.End(&err)
	g, err := s.OpenGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	where := cmp.Or(r.To, g.Spec.Backup.To)
	if where == "" {
		return nil, admin.Usagef("the spec has no backup store for group %q; add [group.backup], or pass --to: %s", r.Group, StoreKinds)
	}
	if r.Spool == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return nil, admin.Usagef("%w; use --spool to set a directory that holds the backup until it is uploaded", err)
		}
		r.Spool = filepath.Join(cache, "redfleet", "spool")
	}
	store, err := r.Environment.openStore(ctx, where)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	s.AuditRead(ctx, r.Group)
	repo, fleetID := backup.Open(store, g.Name, r.Group, g.Key), r.Environment.fleetID(g.State)
	repo.FleetID = func(context.Context) string { return fleetID }
	options := backup.TakeOptions{Spool: r.Spool, Rate: int64(*cmp.Or(r.Rate, &g.Spec.Backup.Rate)), Gently: true,
		Progress: func(p backup.Progress) { _ = ui.Show(BackupProgress{p}) }}
	manifest, err := repo.Take(ctx, backup.Group{Spec: g.Spec, ID: g.Record.ID, FleetID: fleetID, Servers: g.Servers}, options)
	if err != nil {
		return nil, fmt.Errorf("backup failed: %w", err)
	}
	all, _ := repo.Backups(ctx) // the backup is stored, even if the others cannot be listed
	warn(s, repo.SharedWarning(all))
	return &BackupResult{manifest, store.String()}, nil
}

// BackupList is what a store has of a group.
type BackupList struct {
	Listing      backup.Listing
	Fleet, Store string
}

// ListBackups lists a group's backups and its point-in-time recovery ranges.
func ListBackups(ctx context.Context, c *admin.Client, r BackupLocation, ui admin.UI) (_ *BackupList, err error) {
	s := c.Begin("backup list", ui)
	defer s.End(&err)
	b, err := openBackups(ctx, s, r)
	if err != nil {
		return nil, err
	}
	defer b.store.Close()
	listing, err := b.List(ctx)
	if err != nil {
		return nil, err
	}
	return &BackupList{listing, b.fleet, b.store.String()}, nil
}

// BackupExpireRequest is the request of [ExpireBackups].
type BackupExpireRequest struct {
	BackupLocation
	// Rule has Keep and KeepFor. If it is zero, the spec's retention applies.
	Rule fleet.BackupSpec
	admin.Confirmation
}

// BackupExpiry is what [ExpireBackups] has deleted.
type BackupExpiry struct{ backup.Expired }

// ExpireBackups deletes the backups that are past their retention.
func ExpireBackups(ctx context.Context, c *admin.Client, r BackupExpireRequest, ui admin.UI) (_ *BackupExpiry, err error) {
	s := c.Begin("backup expire", ui)
	defer s.End(&err)
	b, err := openBackups(ctx, s, r.BackupLocation)
	if err != nil {
		return nil, err
	}
	defer b.store.Close()
	if r.Rule == (fleet.BackupSpec{}) {
		r.Rule, err = backupSpec(ctx, s, r.Group)
		if err != nil {
			return nil, fmt.Errorf("%w; with --keep or --keep-for no spec is needed", err)
		}
	}
	var keep backup.Keep
	keep.Count, keep.For = r.Rule.Retention()
	expired, err := b.Expiring(ctx, keep, time.Now())
	if err != nil {
		return nil, err
	}
	warn(s, expired.Warnings...)
	question := fmt.Sprintf("This permanently deletes from %s: %s. Continue?", b.store, BackupExpiry{expired}.Describe())
	if !expired.Empty() && s.Confirm(ctx, r.Yes, question) != nil {
		return nil, admin.WithCode(admin.ExitPending, errors.New("nothing was removed; use --yes to skip the confirmation prompt"))
	}
	if err := b.Remove(ctx, expired); err != nil {
		return nil, err
	}
	return &BackupExpiry{expired}, nil
}

// Describe lists what is deleted and what is kept.
func (e BackupExpiry) Describe() string {
	var what []string
	if len(e.Backups) > 0 {
		what = append(what, fmt.Sprintf("%s (%s)", text.Count(len(e.Backups), "backup"), strings.Join(admin.Abbreviate(e.Backups), ", ")))
	}
	if len(e.Unfinished) > 0 {
		what = append(what, "the files of "+text.Count(len(e.Unfinished), "interrupted backup"))
	}
	if e.LogParts > 0 {
		what = append(what, text.Count(e.LogParts, "part")+" of the log")
	}
	return fmt.Sprintf("%s, %s in total; kept: %s", strings.Join(what, ", "), text.Bytes(e.Size), text.Count(e.Kept, "backup"))
}
