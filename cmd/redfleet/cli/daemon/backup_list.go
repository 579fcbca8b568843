package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/backups"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// listTimeout limits how long an unresponsive store occupies one of the API's readers.
const listTimeout = 20 * time.Second

// backupListEndpoint serves `backup list` for the store in a group's spec. Unlike the command, it uses the
// coordinator's key and store credentials, so the caller cannot name a store.
func backupListEndpoint(cfg specfile.CoordinatorConfig, snapshots *snapshot.Follower) api.Command {
	const name = "backup list"
	list := func(ctx context.Context, call api.Call) error {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		p, err := snapshots.Now(ctx)
		if err != nil {
			return err
		}
		if p.State.Spec == nil {
			return errors.New("the fleet has no spec, or Consul is unreachable")
		}
		group := strings.Join(call.Values["group"], "") // the API accepts at most one
		g, _ := p.State.Spec.Spec.Group(group)
		if g.Backup.To == "" {
			return admin.Usagef("the spec has no backup store for group %q; add [group.backup]", group)
		}
		l, err := backups.List(ctx, cfg, g)
		switch output := call.Values["output"]; {
		case err != nil:
			return fmt.Errorf("coordinator %s cannot list the backups: %w", cfg.Name, err)
		case len(output) == 1 && output[0] == "json":
			return cmdutil.WriteJSON(call.Out, l)
		}
		return view.Backups(call.Out, cfg.Fleet+"/"+group, g.Backup.To, l, time.Now(), view.Style{})
	}
	return api.Command{
		Command:   rbac.Command{Name: name, Needs: rbac.Viewer, OfGroup: true, Reads: true},
		Summary:   "List a group's backups and its point-in-time recovery ranges",
		Params:    []api.Param{{Name: "group", Type: "string", Arg: true, Required: true}, {Name: "output", Type: "string"}},
		Documents: []any{backup.Listing{}},
		Handle:    func(ctx context.Context, call api.Call) api.End { return cmdutil.End(list(ctx, call), name, cfg.Fleet) },
	}
}
