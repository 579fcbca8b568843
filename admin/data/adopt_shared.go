package data

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/fleet"
)

// SharedSentinels is what `redfleet adopt --leave-shared -o json` writes.
type SharedSentinels struct {
	Fleet  string        `json:"fleet"`
	Groups []SharedGroup `json:"groups"`
	// Clients describes the clients of the shared sentinels.
	Clients []string `json:"clients"`
}

// SharedGroup is a group that still uses shared sentinels.
type SharedGroup struct {
	Group      string `json:"group"`
	MasterName string `json:"master_name"`
	Operation  string `json:"operation"`
	// Shared and Own are the addresses of the shared sentinels and of the group's own, to which clients must move.
	Shared []fleet.Addr `json:"shared"`
	Own    []fleet.Addr `json:"own"`
}

// sharedSentinels returns the groups that still use shared sentinels, limited to group if it is not empty.
func sharedSentinels(name string, state fleet.State, group string) (SharedSentinels, error) {
	l := SharedSentinels{Fleet: name, Groups: []SharedGroup{}, Clients: []string{}}
	marked := adopt.Marked(state)
	if _, known := marked[group]; !known && group != "" {
		return l, admin.Usagef("fleet %q has no adopted group %q%s", name, group, admin.DidYouMean(group, slices.Sorted(maps.Keys(marked))))
	}
	for _, one := range slices.Sorted(maps.Keys(marked)) {
		shared := marked[one].Shared
		if group != "" && one != group || len(shared.Watching()) == 0 {
			continue
		}
		op, open := adoption.Unsharing(state, one)
		if !open || op.Phase == adoption.Joining {
			return l, fmt.Errorf("the new sentinels of group %s are not all running yet, so clients cannot have moved to them; nothing "+
				"was changed; see redfleet operations", one)
		}
		spec, _ := state.Spec.Spec.Group(one)
		g := SharedGroup{Group: one, MasterName: spec.Sentinel.MasterName, Operation: op.ID}
		for _, m := range shared.Sentinels {
			g.Shared = append(g.Shared, m.Addr)
			g.Own = append(g.Own, fleet.Addr{Host: m.Addr.Host, Port: spec.Sentinel.Port})
		}
		l.Groups, l.Clients = append(l.Groups, g), append(l.Clients, adopt.Clients(state, shared)...)
	}
	slices.Sort(l.Clients)
	l.Clients = slices.Compact(l.Clients)
	return l, nil
}

// leaveShared records the operator's confirmation that clients use the groups' own sentinels.
func (a *adopter) leaveShared(ctx context.Context, l SharedSentinels) error {
	const question = "Clients that use only the shared sentinels will not find the master. Leave the shared sentinels?"
	switch err := a.Session.UI.Show(a.result); {
	case err != nil || len(l.Groups) == 0:
		return err
	case len(l.Clients) > 0 && !a.IgnoreClients:
		return fmt.Errorf("nothing was changed, because clients could lose access to the master:\n  %s\npoint them at the new sentinels "+
			"and retry after a few seconds; if they only query other masters or are monitoring tools, add --ignore-clients",
			strings.Join(l.Clients, "\n  "))
	case a.DryRun:
		return nil
	case a.Session.Confirm(ctx, a.Yes, question) != nil:
		return admin.WithCode(admin.ExitPending, admin.ErrNotConfirmed)
	}
	agree := func(_ fleet.State, op fleet.Operation) (fleet.Operation, *fleet.SpecRecord, error) {
		op.Agreed = a.Session.Caller.Name
		op.SetWaits("")
		return op, nil, nil
	}
	var asked []fleet.Operation
	for _, g := range l.Groups {
		op, err := ops.ChangeOperation(ctx, a.Session, g.Operation, "agreed", nil, agree)
		if err != nil {
			return err
		}
		asked = append(asked, op)
	}
	return a.await(ctx, asked)
}
