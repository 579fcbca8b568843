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

// server is a server's goal, and its report if it is running.
type server struct {
	node   string
	goal   fleet.InstanceGoal
	report *fleet.RedisReport
}

// find returns the server of op's group at addr, or the zero value.
func find(state fleet.State, op fleet.Operation, addr fleet.Addr) server {
	for node, goal := range state.Goals {
		for _, g := range goal.Instances {
			isServer := g.Kind == fleet.KindRedis && g.Assigned == fleet.Running && slices.Contains(op.Groups, g.Group)
			if !isServer || g.Addr != addr {
				continue
			}
			s, r := server{node: node, goal: g}, state.Reports[node]
			if in := r.Report.Instance(g.ID); r.Alive && in != nil && in.State == fleet.Running {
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
	return op.Node != "" && replica.node == op.Node && master.node != "" && op.Resync.Replica != op.Resync.Master
}

// Refusal returns why the replica cannot be taken down for a full sync now, or "".
func Refusal(state fleet.State, op fleet.Operation) string {
	if len(op.Groups) != 1 || !HasServers(state, op) {
		return "the group no longer has the replica or the master that were compared"
	}
	group, replica, master := op.Groups[0], find(state, op, op.Resync.Replica), find(state, op, op.Resync.Master)
	rec, reported := state.Reports[op.Node]
	switch drained := state.DrainedIn(group); {
	case state.Dormant(group) != "":
		return state.Dormant(group)
	case !master.isMaster():
		return replaced(master)
	case !reported || rec.Problem != "":
		return "the agent on " + op.Node + " has no readable report; see: redfleet status " + group
	case len(drained) > 0:
		return fmt.Sprintf("%s is drained, and may go down at any time; first run: redfleet undrain %[1]s", drained[0])
	}
	if why := stopsWrites(state, replica, master); why != "" {
		return fmt.Sprintf("writes would stop while the replica on %s syncs, because %s", nameOf(op), why)
	}
	for _, m := range replica.goal.Servers {
		if m.Addr != op.Resync.Master && !find(state, op, m.Addr).isLinked() {
			return fmt.Sprintf("the replica on %s is not in sync; see: redfleet status %s", m.Node, group)
		}
	}
	return ""
}

func replaced(master server) string {
	return "the server on " + master.node + " is no longer the master; compare the group again"
}

// stopsWrites returns why the master needs the replica to accept writes, or "".
func stopsWrites(state fleet.State, replica, master server) string {
	if replica.goal.Synchronous > 0 {
		others := slices.DeleteFunc(inSync(state, replica), func(node string) bool { return node == replica.node })
		if majority := len(replica.goal.Servers)/2 + 1; len(others) < majority {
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
	if set := assess.Group(state, s.goal.Group).InSync; set != nil {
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
	case replica.node == "" || !state.Reports[op.Node].Alive:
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
	what := "the replica on " + nameOf(op) + " has synced in full from " + master.node + " (operation " + op.ID + ")"
	step.Events = []fleet.Event{operation.Event(state, op.Groups[0], op, what, outcome)}
	return step, due
}
