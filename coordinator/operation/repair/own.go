package repair

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/topology/cluster"
)

const (
	byItself = "the coordinator"
	// lasts is how long the reports must show the same fault. Gossip, and whoever moves slots, change them sooner.
	lasts = 3 * time.Second
	// backOff lies between two repairs, twice as long after each that mended nothing, up to so many doublings.
	backOff   = 3 * time.Second
	doublings = 6
)

// own begins a repair where a fault stays as it is, and no job is at work in the cluster.
func own(w fleet.World, o operation.Options) (operation.Step, bool) {
	for _, g := range w.Spec.Spec.Groups {
		if rec := w.Groups[g.Name]; rec.Cluster == nil || rec.Phase != fleet.PhaseServing || o.Shown == nil {
			continue
		}
		r := New("", byItself, w.Now, g.Name, fleet.RepairChoice{})
		_, busy := o.Job(r)
		if sign := fault(assess.Cluster(w, g.Name)); o.Shown(g.Name, sign) >= lasts && sign != "" && !busy && rested(w, g.Name) {
			r.ID = o.ID()
			return operation.Step{Requests: []fleet.Request{r}}, true
		}
	}
	return operation.Step{}, false
}

// fault is a text that changes with what is wrong; empty where nothing is that a repair mends by itself. A shard that has
// lost its master is the cluster's and the agents' to mend, and so is an instance that has not met all others.
func fault(g health.Group) string {
	rest, seen := fleet.AllSlots(), map[string]bool{}
	var open fleet.Slots
	for _, i := range health.Live(g.Servers) {
		says := cluster.Says(i)
		if rest = rest.Without(says.Slots); says.Follows == "" { // some engines show a master's marks on its replicas
			open = open.With(says.Open)
		}
		if len(says.Missing) == 0 {
			seen[says.Map] = true
		}
	}
	headless := slices.ContainsFunc(g.Shards, func(s health.Shard) bool { return s.Master == nil })
	if len(rest) > 0 && headless || len(rest)+len(open) == 0 && len(seen) < 2 {
		return ""
	}
	return fmt.Sprint(rest, "/", open, slices.Sorted(maps.Keys(seen)))
}

// rested: no repair is open, and the last one was long enough ago.
func rested(w fleet.World, group string) bool {
	var until time.Time
	vain := 0
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		r := w.Requests[id]
		switch {
		case r.Kind != fleet.RequestRepair || !slices.Contains(r.Groups, group):
			continue
		case r.Phase != fleet.RequestDone:
			return false
		case !r.Refused && len(ResultOf(r).Mended) > 0:
			vain = 0
		case r.By == byItself:
			vain++
		}
		until = r.Since.Add(backOff << min(vain, doublings))
	}
	return !w.Now.Before(until)
}
