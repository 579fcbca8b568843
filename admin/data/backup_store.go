package data

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// StoreKinds lists the forms of a backup store's address, for messages.
const StoreKinds = "a directory, s3://… or ssh://…"

// StoreEnvironment holds the environment variables of commands that use a backup store.
type StoreEnvironment struct {
	// S3Role is REDFLEET_S3_ROLE.
	S3Role string
	// FleetID is REDFLEET_BACKUP_FLEET_ID. The Kubernetes operator sets it, so that a restored resource continues the
	// backups of its predecessor.
	FleetID string
}

// openStore is like storage.Open, but also accepts a relative path.
func (e StoreEnvironment) openStore(ctx context.Context, where string) (_ storage.Store, err error) {
	if !strings.Contains(where, ":") && !filepath.IsAbs(strings.TrimSpace(where)) {
		if where, err = filepath.Abs(where); err != nil {
			return nil, err
		}
	}
	role, err := e.usesS3Role()
	if err != nil {
		return nil, err
	}
	return storage.Open(ctx, where, storage.Access{S3Role: role})
}

func (e StoreEnvironment) usesS3Role() (bool, error) {
	role, err := strconv.ParseBool(cmp.Or(e.S3Role, "false"))
	if err != nil {
		return false, admin.Usagef("REDFLEET_S3_ROLE is %q; use true or false", e.S3Role)
	}
	return role, nil
}

// fleetID returns the ID that marks the fleet's backups.
func (e StoreEnvironment) fleetID(state admin.State) string {
	return cmp.Or(e.FleetID, cmp.Or(state.Records.Control, &fleet.Control{}).FleetID)
}

// BackupLocation locates a group's backups for the commands that read them. With From, they do not need Consul.
type BackupLocation struct {
	Group string
	// From is the store. The default comes from the spec.
	From string
	// OldKeys are files with earlier fleet keys.
	OldKeys []string
	// FleetGiven is set if the caller has named the fleet. Otherwise the store may determine it.
	FleetGiven  bool
	Environment StoreEnvironment
	// otherFleet, if set, selects another fleet's backups.
	otherFleet string
}

// groupBackups is a group's backup repository. The caller must close store.
type groupBackups struct {
	*backup.Repo
	store storage.Store
	fleet string
}

func openBackups(ctx context.Context, s *admin.Session, l BackupLocation) (b groupBackups, err error) {
	if err := admin.CheckName("group", l.Group); err != nil {
		return b, err
	}
	key, err := backupKey(ctx, s, l.OldKeys)
	if err != nil {
		return b, err
	}
	name, unnamed := s.Target.FleetName()
	if unnamed != nil && (l.FleetGiven || l.From == "") {
		return b, unnamed
	}
	b.fleet = cmp.Or(l.otherFleet, name)
	where := l.From
	if where == "" {
		spec, err := backupSpec(ctx, s, l.Group)
		if err != nil {
			return b, fmt.Errorf("%w; with --from no spec is needed", err)
		}
		if where = spec.To; where == "" {
			return b, admin.Usagef("the spec has no backup store for group %q; add [group.backup], or pass --from: %s", l.Group, StoreKinds)
		}
	}
	b.store, err = l.Environment.openStore(ctx, where)
	if err != nil {
		return b, err
	}
	if b.fleet == "" { // the store decides, if only one of its fleets has this group
		all := storedGroups(ctx, b.store)
		own := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return path.Base(name) != l.Group })
		if len(own) != 1 {
			_ = b.store.Close()
			return b, withStoredGroups(unnamed, all)
		}
		b.fleet = path.Dir(own[0])
	}
	b.Repo = backup.Open(b.store, b.fleet, l.Group, key)
	b.FleetID = func(ctx context.Context) string {
		state, _ := s.LoadOnce(ctx) // Consul is optional here
		return l.Environment.fleetID(state)
	}
	return b, nil
}

// backupKey returns the fleet key combined with the keys in the files.
func backupKey(ctx context.Context, s *admin.Session, files []string) (secret.Key, error) {
	key, err := s.Target.FleetKey(ctx)
	for _, file := range files {
		if err != nil {
			break
		}
		var old secret.Key
		old, err = keystore.Fleet(ctx, file)
		key = key.With(old)
	}
	return key, err
}

// backupSpec returns the group's backup settings.
func backupSpec(ctx context.Context, s *admin.Session, group string) (fleet.BackupSpec, error) {
	state, err := s.LoadGroup(ctx, group)
	if err != nil || state.Records.Spec == nil {
		return fleet.BackupSpec{}, err
	}
	g, _ := state.Records.Spec.Spec.Group(group)
	return g.Backup, nil
}

// warn reports the warnings that are not empty.
func warn(s *admin.Session, warnings ...string) {
	for _, warning := range warnings {
		if warning != "" {
			s.Progressf("warning: %s", warning)
		}
	}
}

// storedGroups returns each FLEET/GROUP that has backups in a store, or none if the store cannot be listed.
func storedGroups(ctx context.Context, s storage.Store) (names []string) {
	objects, _ := s.List(ctx, "")
	for _, o := range objects { // sorted by name
		if name, _, found := strings.Cut(o.Name, "/backups/"); found && strings.Count(name, "/") == 1 {
			names = append(names, name)
		}
	}
	return slices.Compact(names)
}

func withStoredGroups(err error, names []string) error {
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("%w; the store has backups of %s", err, strings.Join(admin.Abbreviate(names), ", "))
}
