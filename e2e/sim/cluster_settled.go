package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/internal/fleet"
)

const wholeAtLast = "a cluster that is whole at the end"

// settleCluster checks that the cluster becomes healthy after the last fault. If Consul lost its
// state, master placement and status are not checked.
func (w *World) settleCluster(ctx context.Context) {
	if !w.hasSpec() {
		w.clients.apply(ApplyAgain)
	}
	w.judge.mu.Lock()
	excused := w.judge.lostConsul
	w.judge.mu.Unlock()
	most, beyond := settleMost, w.judge.beyond() || len(w.ledger.bereft()) > 0
	if beyond {
		most = 20 * time.Second
	}
	why := "nobody has looked"
	for why != "" && w.now() < w.schedule.end()+most && ctx.Err() == nil {
		pause(ctx, time.Second)
		if why = whole(w.seated()); why == "" && !excused {
			why = cmp.Or(w.unmaintained(ctx), w.unfinished())
		} else {
			w.undrainAsAdvised(ctx)
		}
		w.keepOwners()
	}
	w.noteRequests()
	switch {
	case why != "" && w.judge.beyond():
		w.cover.rule("a cluster that is not expected back: Consul lost what it was to be")
	case why != "" && beyond:
		w.cover.rule("a cluster that is not expected back: a shard lost every copy")
	case why != "":
		w.fail("resumable", "not whole %v after the last fault: %s; status: %s", most, why, w.verdict())
	default:
		w.trace("judge", "settled at %v", w.now())
		w.cover.rule(wholeAtLast)
		w.keptInCluster(ctx)
		w.passage.lead(ctx)
	}
}

// keepOwners acts as the operator when a repair stops at keys present on two masters, and keeps the
// slot owner's copies. Duplicates arise if a migration source loses power before persisting their
// deletion.
func (w *World) keepOwners() {
	requests := w.requests()
	if len(requests) == 0 || w.now() < w.schedule.end()+10*time.Second {
		return
	}
	if last := requests[len(requests)-1]; last.Kind != fleet.RequestRepair || !strings.Contains(kinds.All().InWords(last), "not repaired") ||
		!strings.Contains(kinds.All().InWords(last), "duplicate keys") {
		return
	}
	seats := w.seated()
	for _, owner := range seats {
		if !slices.ContainsFunc(seats, func(s seated) bool { return s.id != owner.id && len(s.is.Open.Common(owner.is.Slots)) > 0 }) {
			continue
		}
		err := w.runRequest(func(_ fleet.World, id string) (fleet.Request, *fleet.SpecRecord, error) {
			return repair.New(id, operatorName, time.Now(), "main", fleet.RepairChoice{Keep: owner.shard}), nil, nil
		})
		w.trace(operatorName, "cluster repair --keep %d: %v", owner.shard, err)
		w.cover.rule("keys that two masters have, chosen by hand")
		return
	}
}

// whole returns why the cluster is unhealthy, or "". All members must serve, each shard must have
// one master with connected replicas, and each slot must be stable with one owner.
func whole(seats []seated) string {
	var owned fleet.Slots
	for _, s := range seats {
		master := slices.IndexFunc(seats, func(o seated) bool { return o.shard == s.shard && len(o.is.Slots) > 0 })
		switch {
		case !s.is.Serves:
			return s.name + " does not serve"
		case s.is.ID != s.id:
			return s.name + " has another id than its seat"
		case len(s.is.Open) > 0:
			return s.name + " has the open slots " + s.is.Open.Brief()
		case len(owned.Common(s.is.Slots)) > 0:
			return s.name + " claims slots that another one claims"
		case master >= 0 && seats[master].id != s.id && (s.is.Follows != seats[master].id || !s.is.Linked):
			return s.name + " has no link to " + seats[master].name
		}
		owned = owned.With(s.is.Slots)
	}
	if rest := fleet.AllSlots().Without(owned); len(rest) > 0 {
		return "nobody owns the slots " + rest.Brief()
	}
	return ""
}

// unfinished describes the coordinator's remaining work: colocated masters, an open operation or a
// failing check.
func (w *World) unfinished() string {
	on, masters := map[*node]int{}, 0
	for _, s := range w.seated() {
		if len(s.is.Slots) > 0 {
			on[s.node]++
			masters++
		}
	}
	for _, n := range w.nodes {
		if 2*on[n] >= masters {
			return fmt.Sprintf("%s has %d of %d masters", n.name, on[n], masters)
		}
	}
	for _, r := range w.requests() {
		if r.Phase != fleet.RequestDone {
			return kinds.All().InWords(r)
		}
	}
	return cmp.Or(w.unscaled(), w.unsecured(), w.verdict())
}

// keptInCluster checks that a client can read every settled key (data-wins).
func (w *World) keptInCluster(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var commands []string
	for _, key := range w.ledger.settled() {
		commands = append(commands, "GET "+key)
	}
	w.cover.safe(len(commands))
	answers := w.clients.route(ctx, w.seated()[0].addr.String(), commands)
	if gone := slices.DeleteFunc(slices.Clone(commands), func(c string) bool { return answers[c] == "v" }); len(gone) > 0 {
		w.fail("data-wins", "%d of %d keys that every server of their shard had are gone: %s gives %q", len(gone), len(commands), gone[0], answers[gone[0]])
	}
}
