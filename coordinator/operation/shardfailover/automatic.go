package shardfailover

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

const (
	// placementGrace is how long an operator's placement of masters is always kept.
	placementGrace = time.Minute
	// backOff is the delay after a failed attempt. It doubles with each further one.
	backOff = 30 * time.Second
	// maxAttempts bounds the automatic switchovers that may fail in a row, since each one pauses writes.
	maxAttempts = 5
)

func startAutomatic(w fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range w.Spec.Spec.Groups {
		c := Look(w, g.Name)
		if len(c.Shards) == 0 {
			continue
		}
		r, due := c.forStoppingMaster()
		if !due {
			r, due = c.forSpreading()
		}
		if due {
			r.ID = o.ID()
			return operation.Step{Requests: []fleet.Operation{r}}, true
		}
	}
	return operation.Step{}, false
}

// pastSwitchovers returns the cluster's switchovers, oldest first.
func (c Cluster) pastSwitchovers() (list []fleet.Operation) {
	for _, r := range c.w.Requests {
		if r.Kind == fleet.OperationShardFailover && slices.Contains(r.Groups, c.Spec.Name) {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b fleet.Operation) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// canStart reports whether the switchover r could start now.
func (c Cluster) canStart(r fleet.Operation) bool {
	m, _ := c.Plan(r, r.Cluster.Shards[0])
	return m.Error == ""
}

// forStoppingMaster returns a switchover for a master that systemd is stopping. The master serves while its
// unit waits in `redfleet yield`.
func (c Cluster) forStoppingMaster() (fleet.Operation, bool) {
	for _, r := range c.pastSwitchovers() {
		if r.Phase != fleet.OperationDone || r.Refused && c.w.Now.Sub(r.Since) < reportTimeout {
			return fleet.Operation{}, false
		}
	}
	for _, s := range c.Shards {
		if !Owns(s) || !s.Master.Report.Unit.Stopping || s.Master.Report.Redis.Ending {
			continue
		}
		r := New("", fleet.BySystemd+s.Master.Node+", which is to stop "+string(s.Master.Report.ID), c.w.Now, c.Spec.Name, s.Number)
		r.Code = fleet.CodeUnitStopping
		if r.Node, r.Force = s.Master.Node, []string{fleet.ForceNoReturn}; c.canStart(r) { // the unit's stop timeout bounds the attempts
			return r, true
		}
	}
	return fleet.Operation{}, false
}

// forSpreading returns the next safe switchover that spreads the masters. It overrides an operator's
// choice only as a last resort.
func (c Cluster) forSpreading() (fleet.Operation, bool) {
	chosen, waits := c.operatorChoices()
	if waits || !c.isStable() || slices.ContainsFunc(c.Shards, c.awaitsOldMaster) {
		return fleet.Operation{}, false
	}
	r, due := c.nextSpreading(c.choices(chosen), c.choices(nil))
	return r, due && c.canStart(r)
}

// awaitsOldMaster reports whether a shard's previous master is about to be in sync again, as after a reboot of its
// node. One switchover back to it replaces a chain of them through other shards. The engine's cooldown, which the
// reports show, bounds the wait.
func (c Cluster) awaitsOldMaster(s health.Shard) bool {
	return slices.ContainsFunc(s.Servers, func(i *health.Instance) bool {
		if i == s.Master || cluster.InSync(s, i) {
			return false
		}
		nodeIsUp := slices.ContainsFunc(c.Servers, func(o *health.Instance) bool { return o.Node == i.Node && o.Up })
		return cluster.ReportOf(i).Replaced || cluster.ReportOf(s.Master).Stood && nodeIsUp
	})
}

// nextSpreading returns the next switchover that spreads the masters, by the preferred choices if they allow one.
func (c Cluster) nextSpreading(preferred, all []cluster.Choice) (fleet.Operation, bool) {
	shard, to, due := c.nextSpread(preferred)
	if !due {
		shard, to, due = c.nextSpread(all)
	}
	r := New("", fleet.BySpreadMasters, c.w.Now, c.Spec.Name, shard)
	r.Code, r.To, r.Cluster.Failures = fleet.CodeSpreadMasters, to, c.failures()
	return r, due && r.Cluster.Failures < maxAttempts
}

// nextSpread is cluster.NextSpread. With one instance per node, as in pods, no two masters share a node, so it spreads
// them over the zones instead.
func (c Cluster) nextSpread(choices []cluster.Choice) (shard int, to string, due bool) {
	if c.Spec.Instances != 1 {
		return cluster.NextSpread(choices)
	}
	zone := func(node string) string { return cmp.Or(c.w.Reports[node].Report.Zone, "node "+node) }
	zones, heirs := make([]cluster.Choice, len(choices)), map[int][]string{}
	for i, choice := range choices {
		zones[i], heirs[choice.Shard] = cluster.Choice{Shard: choice.Shard, Master: zone(choice.Master)}, choice.Others
		for _, node := range choice.Others {
			zones[i].Others = append(zones[i].Others, zone(node))
		}
	}
	if shard, to, due = cluster.NextSpread(zones); due {
		to = heirs[shard][slices.IndexFunc(heirs[shard], func(node string) bool { return zone(node) == to })]
	}
	return shard, to, due
}

// failures counts the failed switchovers that were to separate masters, since the last successful switchover.
func (c Cluster) failures() (n int) {
	for _, r := range c.pastSwitchovers() {
		if !r.Refused {
			n = 0
		} else if r.ByCode() == fleet.CodeSpreadMasters {
			n = max(n, r.Cluster.Failures) + 1 // earlier attempts may have been pruned
		}
	}
	return n
}

// operatorChoices returns the masters that operators chose, by shard, and whether a recent choice or
// failure requires a delay.
func (c Cluster) operatorChoices() (chosen map[int]string, waits bool) {
	chosen = map[int]string{}
	var failures int
	var until time.Time
	for _, r := range c.pastSwitchovers() {
		switch {
		case r.ByCode() == fleet.CodeSpreadMasters && r.Refused:
			until = r.Since.Add(backOff << min(failures, maxAttempts))
			failures++
		case r.ByCode() == fleet.CodeSpreadMasters:
			failures = 0
		case r.ByCode() != fleet.CodeUnitStopping && r.ParentID() == "":
			waits = waits || c.w.Now.Sub(r.Since) < placementGrace
			for _, m := range Moves(r) {
				chosen[m.Shard] = m.ID
			}
		}
	}
	return chosen, waits || c.w.Now.Before(until)
}

// isStable reports whether all slots are served, the masters agree and no other operation is open. It
// ignores rotations and halted operations, which can last days, and TLS changes, which wait for the
// masters to be spread.
func (c Cluster) isStable() bool {
	if slices.ContainsFunc(operation.Open(c.w), func(r fleet.Operation) bool {
		return slices.Contains(r.Groups, c.Spec.Name) && !r.Rotates() && !r.Halted && r.Kind != fleet.OperationTLS
	}) {
		return false
	}
	rest, seen := fleet.AllSlots(), map[string]bool{}
	for _, s := range c.owners() {
		says := cluster.ReportOf(s.Master)
		if !says.OK || len(says.Open) > 0 {
			return false
		}
		rest, seen[says.Map] = rest.Without(says.Slots), true
	}
	return len(rest) == 0 && len(seen) == 1
}

func (c Cluster) owners() []health.Shard {
	return slices.DeleteFunc(slices.Clone(c.Shards), func(s health.Shard) bool { return !Owns(s) })
}

// choices returns the candidate nodes for each master. Masters in kept get no alternatives.
func (c Cluster) choices(kept map[int]string) (choices []cluster.Choice) {
	for _, s := range c.owners() {
		choice := cluster.Choice{Shard: s.Number, Master: s.Master.Node}
		for _, i := range c.Heirs(s) {
			if kept[s.Number] != s.Master.ID {
				choice.Others = append(choice.Others, i.Node)
			}
		}
		choices = append(choices, choice)
	}
	return choices
}
