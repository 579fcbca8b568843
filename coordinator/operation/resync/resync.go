// Package resync implements the operation that makes one replica set its data files aside and sync in full. Package
// plan passes the request to the replica's agent.
package resync

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

const (
	// startWait lets the group recover from an earlier restart before a refusal is final.
	startWait = 30 * time.Second
	// limit is how long the restart and the sync may go without progress.
	limit = 15 * time.Minute
)

// Kind returns the operation kind.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationResync, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, KeepsSpec: true,
		Limit:    limit,
		Describe: func(op fleet.Operation) string { return "full sync of the replica on " + nameOf(op) },
	}
}

func nameOf(op fleet.Operation) string {
	return fleet.ShardMember{Node: op.Node, Port: op.Resync.Replica.Port}.Name()
}

// server is a server of the group, and its report if it is running. A missed check does not discard the report, because
// that would end an operation whose replica is already restarting. Refusal also requires the nodes to be online.
type server struct {
	health.Member
	report *fleet.RedisReport
}

// find returns the server of op's group at addr, or the zero value.
func find(state fleet.State, op fleet.Operation, addr fleet.Addr) server {
	for _, group := range op.Groups {
		for _, m := range health.Members(state, group) {
			if m.Goal.Kind != fleet.KindRedis || m.Goal.Addr != addr {
				continue
			}
			s := server{Member: m}
			if in := m.InSession(); in != nil && in.State == fleet.Running {
				s.report = in.Redis
			}
			return s
		}
	}
	return server{}
}

func (s server) isMaster() bool { return s.report != nil && s.report.Role == fleet.RoleMaster }
func (s server) isLinked() bool { return s.report != nil && s.report.Link == "up" }

// HasServers reports whether op's group has the replica and the master that op names.
func HasServers(state fleet.State, op fleet.Operation) bool {
	replica, master := find(state, op, op.Resync.Replica), find(state, op, op.Resync.Master)
	return op.Node != "" && replica.Node == op.Node && master.Node != "" && op.Resync.Replica != op.Resync.Master
}

// Refusal returns why the replica cannot be taken down for a full sync now, or "".
func Refusal(state fleet.State, op fleet.Operation) string {
	if len(op.Groups) != 1 || !HasServers(state, op) {
		return "the group no longer has the replica or the master that were compared"
	}
	group, replica, master := op.Groups[0], find(state, op, op.Resync.Replica), find(state, op, op.Resync.Master)
	switch drained := state.DrainedIn(group); {
	case state.Dormant(group) != "":
		return state.Dormant(group)
	case !master.isMaster():
		return replaced(master)
	case master.Current() == nil:
		return notReporting(master.Node, group)
	case replica.Current() == nil:
		return notReporting(replica.Node, group)
	case len(drained) > 0:
		return fmt.Sprintf("%s is drained, and may go down at any time; first run: redfleet undrain %[1]s", drained[0])
	}
	if why := stopsWrites(state, replica, master); why != "" {
		return fmt.Sprintf("writes would stop while the replica on %s syncs, because %s", nameOf(op), why)
	}
	for _, m := range replica.Goal.Servers {
		if other := find(state, op, m.Addr); m.Addr != op.Resync.Master && (!other.Online() || !other.isLinked()) {
			return fmt.Sprintf("the replica on %s is not in sync; see: redfleet status %s", m.Node, group)
		}
	}
	return ""
}

func notReporting(node, group string) string {
	return "the server on " + node + " is not reporting; see: redfleet status " + group
}

func replaced(master server) string {
	return "the server on " + master.Node + " is no longer the master; compare the group again"
}

// stopsWrites returns why the master needs the replica to accept writes, or "".
func stopsWrites(state fleet.State, replica, master server) string {
	if replica.Goal.Synchronous > 0 {
		others := slices.DeleteFunc(inSync(state, replica), func(node string) bool { return node == replica.Node })
		if majority := len(replica.Goal.Servers)/2 + 1; len(others) < majority {
			return fmt.Sprintf("%d other servers must be in the in-sync set; first bring another replica back", majority)
		}
	}
	if needed := master.report.MinReplicas; needed > 0 && master.report.GoodReplicas <= needed {
		return fmt.Sprintf("min-replicas-to-write is %d, and the master has no replica to spare; first add one", needed)
	}
	return ""
}

// inSync returns the nodes in the in-sync set of a server's synchronous group.
func inSync(state fleet.State, s server) []string {
	if set := assess.Group(state, s.Goal.Group).InSync; set != nil {
		return slices.Clone(set.Members)
	}
	return nil
}

// failingCheck describes a check that may still fail because of the previous restart, or returns "". Such a check only
// delays the operation, because the replica's data may be its cause.
func failingCheck(state fleet.State, group string) string {
	for _, c := range assess.Group(state, group).Checks {
		if !c.OK && c.Name != assess.CheckDrift && c.Name != assess.CheckReadOnly {
			return "waiting for the check " + c.Name
		}
	}
	return ""
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	if !operation.Begun(op) {
		why, waited := Refusal(state, op), o.Known != nil && o.Known(op.ID) > startWait
		if why != "" && waited {
			return operation.Finish(state, op, true, why)
		}
		if why == "" && !waited {
			why = failingCheck(state, op.Groups[0])
		}
		return operation.Advance(state, op, fleet.OperationRunning, why)
	}
	replica, master := find(state, op, op.Resync.Replica), find(state, op, op.Resync.Master)
	started := replica.report != nil && replica.report.Resync.Request == op.ID
	switch {
	case started && replica.report.Resync.NoMaster:
		return operation.Finish(state, op, true, "the master did not respond when the replica restarted, so it kept its data")
	case !started && !master.isMaster(), replica.isLinked() && replica.report.Master != op.Resync.Master:
		return operation.Finish(state, op, true, replaced(master))
	case replica.Node == "" || !state.Reports[op.Node].Alive:
		return operation.Finish(state, op, true, "the node "+op.Node+" is offline or has left the group")
	case o.Late && state.Now.Sub(state.LastAdvance(op.Groups...)) >= limit:
		return operation.Finish(state, op, true, "the replica is making no progress; see: redfleet status "+op.Groups[0])
	case !started:
		return operation.Wait(op, "waiting for it to restart")
	case !replica.isLinked() || replica.report.AOFIncomplete || replica.report.ReplicaPriority == 0:
		return operation.Wait(op, "waiting for it to sync")
	}
	outcome := "its previous data files are in its directory, with the suffix .removed-N"
	step, due := operation.Finish(state, op, false, outcome)
	what := "the replica on " + nameOf(op) + " has synced in full from " + master.Node + " (operation " + op.ID + ")"
	step.Events = []fleet.Event{operation.Event(state, op.Groups[0], op, what, outcome)}
	return step, due
}
