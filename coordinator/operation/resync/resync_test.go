package resync

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func addrOf(node string) fleet.Addr { return fleet.Addr{Host: node + ".example", Port: 6379} }

// healthy returns a group with its master on n1, and a request to resync n2.
func healthy() (fleet.State, fleet.Operation) {
	state := fleet.State{Now: time.Unix(1e9, 0), Goals: map[string]fleet.Goal{}, Reports: map[string]fleet.ReportRecord{}}
	var members []fleet.Member
	for _, node := range []string{"n1", "n2", "n3"} {
		members = append(members, fleet.Member{Node: node, Addr: addrOf(node)})
	}
	for _, m := range members {
		goal := fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", Kind: fleet.KindRedis, Assigned: fleet.Running,
			Addr: m.Addr, Servers: members}
		report := &fleet.RedisReport{Role: fleet.RoleReplica, Master: addrOf("n1"), Link: "up", ReplicaPriority: 100}
		if m.Node == "n1" {
			report = &fleet.RedisReport{Role: fleet.RoleMaster, MinReplicas: 1, GoodReplicas: 2}
		}
		state.Goals[m.Node] = fleet.Goal{Instances: []fleet.InstanceGoal{goal}}
		state.Reports[m.Node] = fleet.ReportRecord{Alive: true, Report: fleet.Report{
			Instances: []fleet.InstanceReport{{ID: goal.ID, Group: "main", State: fleet.Running, Redis: report}}}}
	}
	state.Silent = map[string]fleet.MissedCheck{}
	op := operation.New("1", "test", state.Now, fleet.OperationResync, []string{"main"})
	op.Node, op.Resync = "n2", fleet.Resync{Replica: addrOf("n2"), Master: addrOf("n1")}
	return state, op
}

func reportOf(state fleet.State, node string) *fleet.RedisReport {
	return state.Reports[node].Report.Instances[0].Redis
}

func TestNext(t *testing.T) {
	t.Parallel()
	restarted := func(s fleet.State) { reportOf(s, "n2").Resync.Request = "1" }
	for name, c := range map[string]struct {
		begun, late bool
		change      func(fleet.State)
		// want is a part of the outcome, or of what the operation waits for.
		phase   fleet.OperationPhase
		refused bool
		want    string
	}{
		"healthy": {change: func(fleet.State) {}, phase: fleet.OperationRunning},
		"no replica to spare": {change: func(s fleet.State) { reportOf(s, "n1").GoodReplicas = 1 },
			refused: true, want: "writes would stop"},
		"no majority in sync": {change: func(s fleet.State) { s.Goals["n2"].Instances[0].Synchronous = 1 },
			refused: true, want: "in-sync set"},
		"another replica syncs": {change: func(s fleet.State) { reportOf(s, "n3").Link = "down" },
			refused: true, want: "n3 is not in sync"},
		"a new master": {change: func(s fleet.State) { reportOf(s, "n1").Role = fleet.RoleReplica },
			refused: true, want: "no longer the master"},
		"no report":                      {change: func(s fleet.State) { delete(s.Reports, "n2") }, refused: true, want: "n2 is not reporting"},
		"an unresponsive master":         {change: silence("n1"), refused: true, want: "n1 is not reporting"},
		"an unresponsive replica":        {change: silence("n3"), refused: true, want: "n3 is not in sync"},
		"a missed check after the start": {begun: true, change: silence("n1"), phase: fleet.OperationRunning, want: "to restart"},
		"a drained node": {change: func(s fleet.State) {
			s.Goals["n3"] = fleet.Goal{Instances: s.Goals["n3"].Instances, Drained: &fleet.Drain{}}
		}, refused: true, want: "undrain n3"},
		"not restarted": {begun: true, change: func(fleet.State) {}, phase: fleet.OperationRunning, want: "to restart"},
		"stuck":         {begun: true, late: true, change: func(fleet.State) {}, refused: true, want: "no progress"},
		"a long sync": {begun: true, late: true, change: func(s fleet.State) {
			restarted(s)
			reportOf(s, "n2").Link, s.Reports["n2"].Report.Instances[0].AdvancedAt = "down", s.Now
		}, phase: fleet.OperationRunning, want: "to sync"},
		"it kept its data": {begun: true, change: func(s fleet.State) {
			reportOf(s, "n2").Resync = fleet.ResyncStart{Request: "1", NoMaster: true}
		}, refused: true, want: "kept its data"},
		"synced from another master": {begun: true, change: func(s fleet.State) {
			restarted(s)
			reportOf(s, "n2").Master = addrOf("n3")
		}, refused: true, want: "no longer the master"},
		"synced": {begun: true, change: restarted, phase: fleet.OperationDone, want: ".removed-N"},
	} {
		state, op := healthy()
		if c.change(state); c.begun {
			op.Phase = fleet.OperationRunning
		}
		step, _ := next(state, op, operation.Options{Late: c.late, Known: func(string) time.Duration { return time.Hour }})
		got := step.Operations[0]
		if got.Refused != c.refused || !c.refused && got.Phase != c.phase || !strings.Contains(got.Outcome+got.Waits, c.want) {
			t.Errorf("%s: got phase %s, refused %t, %q", name, got.Phase, got.Refused, got.Outcome+got.Waits)
		}
	}
}

// silence makes a node miss Consul's check while its agent still has a session.
func silence(node string) func(fleet.State) {
	return func(s fleet.State) {
		s.Silent[fleet.QualifiedID(node, "redis-main-6379")] = fleet.MissedCheck{Why: "no response"}
	}
}
