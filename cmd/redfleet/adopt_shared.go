package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// leavingShared is what `redfleet adopt --leave-shared -o json` writes.
type leavingShared struct {
	Fleet  string        `json:"fleet"`
	Groups []sharedGroup `json:"groups"`
	// Clients describes the clients of the shared sentinels.
	Clients []string `json:"clients"`
}

type sharedGroup struct {
	Group      string `json:"group"`
	MasterName string `json:"master_name"`
	Operation  string `json:"operation"`
	// Shared and Own are the addresses of the shared sentinels and of the group's own, to which clients must move.
	Shared []fleet.Addr `json:"shared"`
	Own    []fleet.Addr `json:"own"`
}

// sharing returns the groups that still use shared sentinels, limited to group if it is not empty.
func sharing(name string, w fleet.World, group string) (leavingShared, error) {
	l := leavingShared{Fleet: name, Groups: []sharedGroup{}, Clients: []string{}}
	marked := adopt.Marked(w)
	if _, known := marked[group]; !known && group != "" {
		return l, usagef("fleet %q has no adopted group %q%s", name, group, didYouMean(group, slices.Sorted(maps.Keys(marked))))
	}
	for _, one := range slices.Sorted(maps.Keys(marked)) {
		shared := marked[one].Shared
		if group != "" && one != group || len(shared.Watching()) == 0 {
			continue
		}
		r, open := adoption.Unsharing(w, one)
		if !open || r.Phase == adoption.Joining {
			return l, fmt.Errorf("the new sentinels of group %s are not all running yet, so clients cannot have moved to them; nothing "+
				"was changed; see redfleet operations", one)
		}
		spec, _ := w.Spec.Spec.Group(one)
		g := sharedGroup{Group: one, MasterName: spec.Sentinel.MasterName, Operation: r.ID}
		for _, m := range shared.Sentinels {
			g.Shared, g.Own = append(g.Shared, m.Addr), append(g.Own, fleet.Addr{Host: m.Addr.Host, Port: spec.Sentinel.Port})
		}
		l.Groups, l.Clients = append(l.Groups, g), append(l.Clients, adopt.Clients(w, shared)...)
	}
	slices.Sort(l.Clients)
	l.Clients = slices.Compact(l.Clients)
	return l, nil
}

// leaveShared records the operator's confirmation that clients use the groups' own sentinels.
func (a *adoptFlags) leaveShared(ctx context.Context, e *editor) error {
	l, err := sharing(e.name, e.now, a.ask.Group)
	if err == nil {
		err = a.showShared(l)
	}
	switch {
	case err != nil || len(l.Groups) == 0:
		return err
	case len(l.Clients) > 0 && !a.ignoreClients:
		return fmt.Errorf("nothing was changed, because clients could lose access to the master:\n  %s\npoint them at the new sentinels "+
			"and retry after a few seconds; if they only query other masters or are monitoring tools, add --ignore-clients", strings.Join(l.Clients, "\n  "))
	case a.dry:
		return nil
	case !a.yes && !confirmed(a.stdin, a.stdout, "Clients that use only the shared sentinels will not find the master. Leave the shared sentinels?"):
		return errors.New("nothing was changed")
	}
	var asked []fleet.Request
	for _, g := range l.Groups {
		r, err := a.agree(ctx, e, g.Operation)
		if err != nil {
			return err
		}
		asked = append(asked, r)
	}
	if a.patience.wait {
		return a.await(ctx, e, asked)
	}
	if !a.out.json() {
		fmt.Fprintf(a.stdout, "confirmed; follow it with: redfleet operations --fleet %s --watch\n", e.name)
	}
	return nil
}

func (a *adoptFlags) showShared(l leavingShared) error {
	if a.out.json() {
		return writeJSON(a.stdout, l)
	}
	if len(l.Groups) == 0 {
		fmt.Fprintln(a.stdout, "no sentinels are shared any more; nothing to do")
	}
	for _, g := range l.Groups {
		fmt.Fprintf(a.stdout, "group %s, master name %q\n  leaves %s\n  keeps  %s\n", g.Group, g.MasterName,
			strings.Trim(fmt.Sprint(g.Shared), "[]"), strings.Trim(fmt.Sprint(g.Own), "[]"))
	}
	return nil
}

func (a *adoptFlags) agree(ctx context.Context, e *editor, id string) (fleet.Request, error) {
	for try := 1; ; try++ {
		r, err := holdOnce(ctx, e, id, "agreed", func(_ fleet.World, r fleet.Request, by string) (fleet.Request, *fleet.SpecRecord, error) {
			r.Agreed, r.Waits = by, ""
			return r, nil, nil
		}, nil)
		if !errors.Is(err, consul.ErrConflict) || try == holdTries {
			return r, err
		}
	}
}

// leaderAdopts rejects groups with fields that a 0.1.0 coordinator would drop, if one may be the
// leader. Later versions are recognized by their per-group records.
func leaderAdopts(ctx context.Context, client *consul.Client, name string, found []adopt.Finding) error {
	i := slices.IndexFunc(found, func(f adopt.Finding) bool {
		return f.Layout != nil || f.Adoption.Shared != nil || slices.ContainsFunc(f.Adoption.Instances, func(i fleet.AdoptedInstance) bool { return i.Alias+i.From.Socket.Path != "" })
	})
	if i < 0 {
		return nil
	}
	if err := leaderKnows(ctx, client, name); err != nil {
		return fmt.Errorf("group %s is a cluster, or has shared sentinels, a unix socket or host names, which require a coordinator "+
			"newer than version 0.1.0: %w", found[i].Group, err)
	}
	return nil
}
