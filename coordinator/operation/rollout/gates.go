package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	// slowFsync is the fsync time above which no server is restarted, whatever its baseline.
	slowFsync = 512 * time.Millisecond
	// slowerBy is the tolerated slowdown, as a multiple of the baseline.
	slowerBy = 4
)

// faults maps each closed gate of a server to the reason.
type faults map[fleet.Gate]string

// faultFinder derives a server's faults from its measurements.
type faultFinder func(fleet.Measurements) faults

// gateBeforeRestart describes the gate that blocks a node's restart, if any. A restart can cause a full sync,
// for which the master forks and either side may write to disk.
func (g group) gateBeforeRestart(serversAndMasters []instance) string {
	measured := slices.DeleteFunc(fleet.Gates(), func(gate fleet.Gate) bool { return gate == fleet.GateCopies })
	for _, at := range serversAndMasters {
		evaluate := func(m fleet.Measurements) faults { return resourceFaults(m, g.state.Reports[at.node].Report.Memory) }
		if slices.Contains(g.rec.Settings.Rolling.Tried, at.node) { // must not block a rollback
			evaluate = func(fleet.Measurements) faults { return nil }
		}
		if _, closed := g.closedGate(at, evaluate, measured...); closed != "" {
			return closed
		}
	}
	return ""
}

func resourceFaults(m fleet.Measurements, nodeMemory int64) faults {
	f := saveFaults(m)
	if m.FreeDisk < m.Used {
		f[fleet.GateDisk] = fmt.Sprintf("has %s of free disk space, but needs %s for a copy of its data", text.Bytes(m.FreeDisk), text.Bytes(m.Used))
	}
	if fork := fleet.ForkMemory(m.Used, nodeMemory); m.FreeMemory < fork {
		f[fleet.GateMemory] = fmt.Sprintf("has %s of free memory, but needs %s for a fork", text.Bytes(m.FreeMemory), text.Bytes(fork))
	}
	if m.Fsync.Std() > slowFsync {
		f[fleet.GateFsync] = fmt.Sprintf("has an fsync latency of up to %s; the limit is %s", m.Fsync, slowFsync)
	}
	return f
}

func saveFaults(m fleet.Measurements) faults {
	if m.Saving {
		return faults{fleet.GateSave: "is saving a snapshot or rewriting its append-only file"}
	}
	return faults{}
}

// gateAfterRestart returns the first gate at which the node's restarted servers or the masters, which serve
// the clients, are worse than their baseline. A master may have moved, so its disk is not compared.
func (g group) gateAfterRestart(node string) (_ fleet.Gate, closed string) {
	rolling := g.rec.Settings.Rolling
	for _, i := range g.serversOn(node) {
		if gate, closed := g.closedGate(i, compareToBaseline(rolling.Before), fleet.GateSave, fleet.GateFsync, fleet.GateErrors, fleet.GateLatency); closed != "" {
			return gate, closed
		}
	}
	masters := slices.DeleteFunc(g.serversOn(g.nodes()...), func(i instance) bool { return g.reportedState(i).Role != fleet.RoleMaster })
	if len(masters) == 0 {
		return "", noMaster
	}
	for _, i := range masters {
		if gate, closed := g.closedGate(i, compareToBaseline(*cmp.Or(rolling.Master, &fleet.Performance{})), fleet.GateErrors, fleet.GateLatency); closed != "" {
			return gate, closed
		}
	}
	return "", ""
}

func compareToBaseline(was fleet.Performance) faultFinder {
	fsync, latency := max(was.Fsync.Std(), fleet.QuickFsync), max(was.Latency.Std(), fleet.QuickAnswer)
	return func(m fleet.Measurements) faults {
		f := saveFaults(m)
		if m.Fsync.Std() > slowerBy*fsync {
			f[fleet.GateFsync] = fmt.Sprintf("has an fsync latency of up to %s, compared with %s before", m.Fsync, fsync)
		}
		if m.Errors > 2*was.Errors+1 {
			f[fleet.GateErrors] = fmt.Sprintf("has an error rate of %d%%, compared with %d%% before", m.Errors, was.Errors)
			if m.CommonError != "" {
				f[fleet.GateErrors] += "; the most frequent error is " + m.CommonError
			}
		}
		if m.Latency.Std() > slowerBy*latency {
			f[fleet.GateLatency] = fmt.Sprintf("has a response time of up to %s, compared with %s before", m.Latency, latency)
		}
		return f
	}
}

// closedGate returns the first of gates that is neither skipped nor known to be open for the server.
func (g group) closedGate(i instance, j faultFinder, gates ...fleet.Gate) (_ fleet.Gate, why string) {
	m := g.measurements(i)
	for _, gate := range gates {
		switch {
		case slices.Contains(g.op.Rollout.SkipGates, gate):
			continue
		case m == nil:
			return "", i.String() + " has not been measured yet"
		case m.Unknown[gate] != "":
			why = "cannot be measured (" + m.Unknown[gate] + ")"
		default:
			why = j(*m)[gate]
		}
		if why != "" && (gate != fleet.GateErrors || !g.toleratesFull()) { // OOM errors vary with the clients' retries
			return gate, fmt.Sprintf("the %s gate is closed: %s %s", gate, i, why)
		}
	}
	return "", ""
}

// worstLatency returns the worst measurements of the servers. Missing ones count as zero, which happens
// only if all gates are skipped.
func (g group) worstLatency(servers []instance) (worst fleet.Performance) {
	for _, i := range servers {
		m := cmp.Or(g.measurements(i), &fleet.Measurements{})
		worst = fleet.Performance{Fsync: max(worst.Fsync, m.Fsync), Errors: max(worst.Errors, m.Errors), Latency: max(worst.Latency, m.Latency)}
	}
	return worst
}

// Resume is like operation.Resume, but also adds to the gates that an operation skips, even if it is running.
func Resume(op fleet.Operation, skip []fleet.Gate) (fleet.Operation, error) {
	if len(skip) == 0 || op.Phase == fleet.OperationDone {
		return operation.Resume(op)
	}
	switch op.Kind {
	case fleet.OperationRollout:
		op.Rollout.SkipGates = slices.Compact(slices.Sorted(slices.Values(slices.Concat(op.Rollout.SkipGates, skip))))
	case fleet.OperationFailover, fleet.OperationShardFailover, fleet.OperationDrain, fleet.OperationReshape,
		fleet.OperationScale, fleet.OperationReshard:
		op.SkipGates = slices.Compact(slices.Sorted(slices.Values(slices.Concat(op.SkipGates, skip))))
	default:
		return op, fmt.Errorf("%s is not a rollout and moves no master, so it has no gates to skip", op.ID)
	}
	if op.Paused == "" && !op.Halted {
		return op, nil
	}
	return operation.Resume(op)
}

// yieldsToMembership lets a change of members go first if it has begun, or if a node of the group is lost. A rollout needs a healthy
// group, which it would not get while the change that repairs the group waits for it.
func yieldsToMembership(state fleet.State, op, other fleet.Operation) bool {
	if !slices.Contains([]fleet.OperationKind{fleet.OperationReplace, fleet.OperationReshape, fleet.OperationScale}, other.Kind) {
		return false
	}
	if operation.Begun(other) {
		return true
	}
	for node, goal := range state.Goals {
		shared := func(i fleet.InstanceGoal) bool {
			return i.Assigned == fleet.Running && slices.Contains(op.Groups, i.Group) && slices.Contains(other.Groups, i.Group)
		}
		if !health.IsOnline(state, node) && slices.ContainsFunc(goal.Instances, shared) {
			return true
		}
	}
	return false
}

// drained makes the group wait while it has a drained node, which may go down at any time.
func (g group) drained() (_ decision, waits bool) {
	nodes := g.state.DrainedIn(g.rec.Name)
	if len(nodes) == 0 {
		return decision{}, false
	}
	d := g.wait(nodes[0]+" is drained", "redfleet undrain "+nodes[0])
	d.drained = true
	return d, true
}

// measurements returns the server's latest measurements, or nil.
func (g group) measurements(i instance) *fleet.Measurements {
	return g.reportedState(i).Measurements
}
