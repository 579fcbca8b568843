package shardfailover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/copies"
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
	// returnGap is the least time between two returns of a master to a node on which it has failed in between. It doubles
	// with each such return, up to maxReturnGap, and starts again after a return that has lasted.
	returnGap, maxReturnGap = time.Minute, time.Hour
)

func startAutomatic(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range state.Spec.Spec.Groups {
		c := ClusterOf(state, g.Name)
		if len(c.Shards) == 0 {
			continue
		}
		if op, due := c.forStoppingMaster(); due {
			op.ID = o.ID()
			return operation.Step{Operations: []fleet.Operation{op}}, true
		}
		if op, due := c.forSpreading(); due {
			if s, due := c.startSpreading(op, o); due {
				return s, true
			}
		}
	}
	return operation.Step{}, false
}

// startSpreading requests a switchover that spreads the masters. It often promotes a replica that has just restarted, so
// it passes the same gate as those of a rollout. A closed gate counts as a failed attempt.
func (c Cluster) startSpreading(op fleet.Operation, o operation.Options) (operation.Step, bool) {
	s := c.shard(op.Cluster.Shards[0])
	to, _ := c.successor(op, s)
	r := copies.NewRequest(c.state, c.Spec.Name, fmt.Sprint("attempt ", op.Cluster.Failures), []copies.Shard{{
		Master:   fleet.Member{Node: s.Master.Node, Addr: s.Master.Addr},
		Replicas: []fleet.Member{{Node: to.Node, Addr: to.Addr}},
	}})
	override := fmt.Sprintf("redfleet failover %s --shard %d --to %s --skip-gate copies", c.Spec.Name, s.Number, op.To)
	switch gate, why := copies.Decide(r, o.Compared, c.state.Now, override); gate {
	case copies.Due:
		return operation.Compare(r), true
	case copies.Running:
		return operation.Step{}, false
	case copies.Open:
		op.ID = o.ID()
		return operation.Step{Operations: []fleet.Operation{op}}, true
	default:
		op.ID = o.ID()
		move := Move{Shard: s.Number, Error: why}
		step, due := finish(c.state, with(op, []Move{move}), []Move{move})
		what := "the masters of " + c.Spec.Name + " cannot be spread"
		step.Events = []fleet.Event{operation.Event(c.state, c.Spec.Name, op, what, move.String())}
		return step, due
	}
}

// pastSwitchovers returns the cluster's switchovers, oldest first.
func (c Cluster) pastSwitchovers() (list []fleet.Operation) {
	for _, op := range c.state.Operations {
		if op.Kind == fleet.OperationShardFailover && slices.Contains(op.Groups, c.Spec.Name) {
			list = append(list, op)
		}
	}
	slices.SortFunc(list, func(a, b fleet.Operation) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// canStart reports whether the switchover op could start now.
func (c Cluster) canStart(op fleet.Operation) bool {
	m, _ := c.Plan(op, op.Cluster.Shards[0])
	return m.Error == ""
}

// forStoppingMaster returns a switchover for a master that systemd is stopping. The master serves while its
// unit waits in `redfleet yield`.
func (c Cluster) forStoppingMaster() (fleet.Operation, bool) {
	for _, op := range c.pastSwitchovers() {
		inTheWay := op.Phase != fleet.OperationDone || op.Refused && c.state.Now.Sub(op.Since) < reportTimeout
		if inTheWay && op.Gate == "" {
			return fleet.Operation{}, false
		}
	}
	for _, s := range c.Shards {
		if !Owns(s) || !s.Master.Report.Unit.Stopping || s.Master.Report.Redis.Ending {
			continue
		}
		op := New("", "the shutdown of "+string(s.Master.Report.ID)+" on "+s.Master.Node, c.state.Now, c.Spec.Name, s.Number)
		op.Code = fleet.CodeUnitStopping
		op.Node = s.Master.Node
		op.Force = []string{fleet.ForceNoReturn}
		if c.canStart(op) { // the unit's stop timeout bounds the attempts
			return op, true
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
	op, due := c.nextSpreading(c.choices(chosen))
	return op, due && !c.state.Now.Before(c.nextReturn(op.Cluster.Shards[0], op.To)) && c.canStart(op)
}

// nextReturn returns the earliest time for spreading a shard's master to node again. A server that crashes whenever it is
// master would otherwise get the role back within seconds, and each crash can lose writes.
func (c Cluster) nextReturn(shard int, node string) (at time.Time) {
	gap := returnGap
	for _, op := range c.pastSwitchovers() {
		moved := slices.ContainsFunc(Moves(op), func(m Move) bool { return m.Shard == shard && m.Moved })
		switch {
		case !moved:
		case op.ByCode() != fleet.CodeSpreadMasters, // a planned move explains why the master has left
			c.hasExited(shard, op.Cluster.Demotes): // so does a failure of both servers, as in a power cut
			at, gap = time.Time{}, returnGap
		case op.To == node:
			if lasted := op.Since.After(at.Add(returnGap)); lasted {
				gap = returnGap
			}
			at, gap = op.Since.Add(gap), min(2*gap, maxReturnGap)
		}
	}
	return at
}

// hasExited reports whether a process that was one of a shard's servers is known to have ended.
func (c Cluster) hasExited(shard int, invocation string) bool {
	return invocation != "" && !slices.ContainsFunc(c.shard(shard).Servers, func(i *health.Instance) bool {
		return i.Report == nil || i.Report.Unit.Invocation == invocation
	})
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

// nextSpreading returns the next switchover that spreads the masters over the zones and nodes.
func (c Cluster) nextSpreading(choices []cluster.Choice) (fleet.Operation, bool) {
	shard, to, due := cluster.NextSpread(choices, cluster.ZonesOf(c.Group))
	op := New("", fleet.BySpreadMasters, c.state.Now, c.Spec.Name, shard)
	op.Code, op.To, op.Cluster.Failures = fleet.CodeSpreadMasters, to, c.failures()
	if master := c.shard(shard).Master; master != nil {
		op.Cluster.Demotes = master.Report.Unit.Invocation
	}
	return op, due && op.Cluster.Failures < maxAttempts
}

// failures counts the failed switchovers that were to separate masters, since the last successful switchover.
func (c Cluster) failures() (n int) {
	for _, op := range c.pastSwitchovers() {
		if !op.Refused {
			n = 0
		} else if op.ByCode() == fleet.CodeSpreadMasters {
			n = max(n, op.Cluster.Failures) + 1 // earlier attempts may have been pruned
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
	for _, op := range c.pastSwitchovers() {
		switch {
		case op.ByCode() == fleet.CodeSpreadMasters && op.Refused:
			until = op.Since.Add(backOff << min(failures, maxAttempts))
			failures++
		case op.ByCode() == fleet.CodeSpreadMasters:
			failures = 0
		case op.ByCode() == fleet.CodeMaintain: // returns one shard at a time, and chooses none
			waits = waits || c.state.Now.Sub(op.Since) < placementGrace
		case op.ByCode() != fleet.CodeUnitStopping && op.ParentID() == "":
			waits = waits || c.state.Now.Sub(op.Since) < placementGrace
			for _, m := range Moves(op) {
				chosen[m.Shard] = m.ID
			}
		}
	}
	return chosen, waits || c.state.Now.Before(until)
}

// isStable reports whether all slots are served, the masters agree and no other operation is open. It
// ignores rotations and halted operations, which can last days, and TLS changes, which wait for the
// masters to be spread.
func (c Cluster) isStable() bool {
	if slices.ContainsFunc(operation.Open(c.state), func(op fleet.Operation) bool {
		return slices.Contains(op.Groups, c.Spec.Name) && !op.Rotates() && !op.Halted && op.Kind != fleet.OperationTLS
	}) {
		return false
	}
	rest, seen := fleet.AllSlots(), map[string]bool{}
	for _, s := range c.owners() {
		report := cluster.ReportOf(s.Master)
		if !report.OK || len(report.Open) > 0 {
			return false
		}
		rest, seen[report.Map] = rest.Without(report.Slots), true
	}
	return len(rest) == 0 && len(seen) == 1
}

func (c Cluster) owners() []health.Shard {
	return slices.DeleteFunc(slices.Clone(c.Shards), func(s health.Shard) bool { return !Owns(s) })
}

// choices returns the candidate nodes for each master. chosen is the result of operatorChoices.
func (c Cluster) choices(chosen map[int]string) (choices []cluster.Choice) {
	for _, s := range c.owners() {
		choice := cluster.Choice{Shard: s.Number, Master: s.Master.Node, Chosen: chosen[s.Number] == s.Master.ID}
		for _, i := range c.Successors(s) {
			choice.Others = append(choice.Others, i.Node)
		}
		choices = append(choices, choice)
	}
	return choices
}
