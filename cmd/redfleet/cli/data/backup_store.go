package data

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	storeKinds = "a directory, s3://… or ssh://…"
	storeForms = storeKinds + " (default: from the spec)"
)

// openStore is like store.Open, but also accepts a relative path.
func openStore(ctx context.Context, where string) (_ storage.Store, err error) {
	if !strings.Contains(where, ":") && !filepath.IsAbs(strings.TrimSpace(where)) {
		if where, err = filepath.Abs(where); err != nil {
			return nil, err
		}
	}
	return storage.Open(ctx, where, storage.Access{})
}

// archive locates a group's backups for commands that read them. With --from, it does not need
// Consul.
type archive struct {
	conn    cmdutil.Connection
	from    string
	oldKeys []string
	// fleet, if set, selects another fleet's backups.
	fleet string
}

func (a *archive) flags(cmd *cobra.Command) {
	a.conn.AddFlags(cmd)
	a.conn.AddKeyFlag(cmd)
	cmd.ValidArgsFunction = cmdutil.CompleteGroups
	cmd.Flags().StringVar(&a.from, "from", "", "backup `STORE`: "+storeForms)
	cmd.Flags().StringArrayVar(&a.oldKeys, "old-key", nil, "`FILE` with a previous fleet key, for older backups; repeatable")
	param.MarkLocal(cmd.Flags(), "old-key")
}

// groupBackups is a group's backup repository. The caller must close store.
type groupBackups struct {
	*backup.Repo
	store storage.Store
	fleet string
}

func (a *archive) open(ctx context.Context, group string) (b groupBackups, err error) {
	if err := admin.CheckName("group", group); err != nil {
		return b, err
	}
	key, err := a.key(ctx)
	if err != nil {
		return b, err
	}
	name, unnamed := a.conn.FleetName()
	if unnamed != nil && (a.conn.Fleet != "" || a.from == "") {
		return b, unnamed
	}
	b.fleet = cmp.Or(a.fleet, name)
	where := a.from
	if where == "" {
		spec, err := a.spec(ctx, group)
		if err != nil {
			return b, fmt.Errorf("%w; with --from no spec is needed", err)
		}
		if where = spec.To; where == "" {
			return b, admin.Usagef("the spec has no backup store for group %q; set one with --from: %s", group, storeKinds)
		}
	}
	if b.store, err = openStore(ctx, where); err != nil {
		return b, err
	}
	if b.fleet == "" { // the store decides, if only one of its fleets has this group
		all := storedGroups(ctx, b.store)
		own := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return path.Base(name) != group })
		if len(own) != 1 {
			_ = b.store.Close()
			return b, withStoredGroups(unnamed, all)
		}
		b.fleet = path.Dir(own[0])
	}
	b.Repo = backup.Open(b.store, b.fleet, group, key)
	return b, nil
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

// key returns the fleet key combined with any --old-key files.
func (a *archive) key(ctx context.Context) (secret.Key, error) {
	key, err := a.conn.FleetKey(ctx)
	for _, file := range a.oldKeys {
		if err != nil {
			break
		}
		var old secret.Key
		old, err = keystore.Fleet(ctx, file)
		key = key.With(old)
	}
	return key, err
}

// spec returns the group's backup settings.
func (a *archive) spec(ctx context.Context, group string) (fleet.BackupSpec, error) {
	w, err := a.conn.Session().LoadGroup(ctx, group)
	if err != nil || w.World.Spec == nil {
		return fleet.BackupSpec{}, err
	}
	g, _ := w.World.Spec.Spec.Group(group)
	return g.Backup, nil
}
