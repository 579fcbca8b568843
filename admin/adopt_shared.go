package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// SharedSentinels is what `redfleet adopt --leave-shared -o json` writes.
type SharedSentinels struct {
	Fleet  string        `json:"fleet"`
	Groups []SharedGroup `json:"groups"`
	// Clients describes the clients of the shared sentinels.
	Clients []string `json:"clients"`
}

type SharedGroup struct {
	Group      string `json:"group"`
	MasterName string `json:"master_name"`
	Operation  string `json:"operation"`
	// Shared and Own are the addresses of the shared sentinels and of the group's own, to which clients must move.
	Shared []fleet.Addr `json:"shared"`
	Own    []fleet.Addr `json:"own"`
}

// sharedSentinels returns the groups that still use shared sentinels, limited to group if it is not empty.
func sharedSentinels(name string, w fleet.World, group string) (SharedSentinels, error) {
	l := SharedSentinels{Fleet: name, Groups: []SharedGroup{}, Clients: []string{}}
	marked := adopt.Marked(w)
	if _, known := marked[group]; !known && group != "" {
		return l, Usagef("fleet %q has no adopted group %q%s", name, group, DidYouMean(group, slices.Sorted(maps.Keys(marked))))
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
		g := SharedGroup{Group: one, MasterName: spec.Sentinel.MasterName, Operation: r.ID}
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
func (a *adopter) leaveShared(ctx context.Context, l SharedSentinels) error {
	const question = "Clients that use only the shared sentinels will not find the master. Leave the shared sentinels?"
	switch err := a.s.ui.Show(a.result); {
	case err != nil || len(l.Groups) == 0:
		return err
	case len(l.Clients) > 0 && !a.IgnoreClients:
		return fmt.Errorf("nothing was changed, because clients could lose access to the master:\n  %s\npoint them at the new sentinels "+
			"and retry after a few seconds; if they only query other masters or are monitoring tools, add --ignore-clients", strings.Join(l.Clients, "\n  "))
	case a.DryRun:
		return nil
	case a.s.confirm(ctx, a.Yes, question) != nil:
		return errors.New("nothing was changed")
	}
	var asked []fleet.Request
	for _, g := range l.Groups {
		r, err := a.s.changeOperation(ctx, g.Operation, "agreed", nil, func(_ fleet.World, r fleet.Request) (fleet.Request, *fleet.SpecRecord, error) {
			r.Agreed = a.s.caller.Name
			r.SetWaits("")
			return r, nil, nil
		})
		if err != nil {
			return err
		}
		asked = append(asked, r)
	}
	return a.await(ctx, asked)
}

// adoptPollInterval is the poll interval of --wait. A wait reason is printed only if two consecutive polls
// see it, since most waits are shorter.
const adoptPollInterval = time.Second

// await announces the operations and, if requested, polls until each is done or waits for the operator. That
// includes the follow-up operation that the coordinator starts for shared sentinels.
func (a *adopter) await(ctx context.Context, asked []fleet.Request) error {
	a.result.Submitted = true
	if err := a.s.ui.Show(a.result); err != nil || !a.Wait {
		return err
	}
	until := time.Now().Add(a.Timeout)
	seen, shown := map[string]string{}, map[string]string{}
	for {
		if err := a.s.withRetry(ctx, a.read); err != nil {
			return err
		}
		finished := true
		for _, first := range asked {
			r, settled := currentAdoption(a.now, first)
			if r.Refused {
				return fmt.Errorf("operation %s was not carried out: %s", r.ID, r.Outcome)
			}
			words := kinds.All().InWords(r)
			if leaderless(a.now) {
				words += "; " + NoLeader
			}
			if words != shown[first.ID] && (settled || words == seen[first.ID]) {
				shown[first.ID] = words
				a.s.ui.Progress(words)
			}
			seen[first.ID], finished = words, finished && settled
		}
		switch {
		case finished:
			return nil
		case time.Now().After(until):
			return WithCode(ExitUnreachable, fmt.Errorf("the adoption has not completed after %s and continues in the background; "+
				"see: redfleet operations", a.Timeout))
		}
		if ctxtime.Sleep(ctx, adoptPollInterval) != nil {
			return WithCode(ExitUnreachable, fmt.Errorf("stopped waiting; the adoption continues in the background; see: redfleet operations (%w)", ctx.Err()))
		}
	}
}

// currentAdoption returns the current state of asked or its follow-up. settled is true if the coordinator has
// nothing left to do.
func currentAdoption(w fleet.World, asked fleet.Request) (r fleet.Request, settled bool) {
	r, kept := w.Requests[asked.ID]
	if !kept { // older completed operations are pruned
		r = asked
		r.Phase, r.Waits = fleet.RequestDone, ""
	}
	if r.Phase != fleet.RequestDone || r.Refused {
		return r, false
	}
	if next, open := adoption.Unsharing(w, r.Groups[0]); open {
		return next, next.Phase == adoption.Sharing && next.Agreed == "" && next.Waits != ""
	}
	return r, len(w.Groups[r.Groups[0]].Adopted.Sharing().Watching()) == 0
}
