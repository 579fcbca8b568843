package drain_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

const deadline = time.Minute

// fixture is a fleet whose agents and switchovers are simulated by the test.
type fixture struct {
	*operationtest.Fleet
	ids int
}

// newFixture returns a fleet with group main and more additional groups on the same nodes.
func newFixture(t *testing.T, topology fleet.Topology, nodes, more int) *fixture {
	t.Helper()
	f := &fixture{Fleet: operationtest.New(t, topology, nodes)}
	for i := range more {
		name := fmt.Sprint("g", i)
		g, rec := f.W.Spec.Spec.Groups[0], f.W.Groups[assesstest.Group]
		g.Name, g.Sentinel.MasterName, rec.Name, rec.ID = name, name, name, "id-"+name
		f.W.Spec.Spec.Groups, f.W.Groups[name] = append(f.W.Spec.Spec.Groups, g), rec
	}
	f.Plan()
	f.Report()
	return f
}

func (f *fixture) id() string {
	f.ids++
	return fmt.Sprintf("r%02d", f.ids)
}

// ask creates an operation, runs its first step and returns its ID.
func (f *fixture) ask(kind fleet.OperationKind, node string, skip ...string) string {
	op := operation.New(f.id(), "ann", f.W.Now, kind, nil)
	op.Node, op.Skip, op.Within = node, skip, fleet.Duration(deadline)
	f.W.Operations[op.ID] = op
	f.step(op.ID)
	return op.ID
}

// step applies the operation's next step and runs the planner.
func (f *fixture) step(id string) fleet.Operation {
	kind, _ := drain.Kinds().Of(f.W.Operations[id].Kind)
	s, _ := kind.Next(f.W, f.W.Operations[id], operation.Options{ID: f.id})
	f.Take(s)
	f.Events = append(f.Events, s.Events...)
	f.Plan()
	return f.W.Operations[id]
}

// reports runs the operation's next step and returns its status.
func (f *fixture) reports(id string) string {
	op := f.step(id)
	if op.Refused {
		return "refused: " + op.Outcome + string(op.Result)
	}
	return string(op.Phase) + ": " + op.Waits + op.Outcome
}

// follow updates the reports to match the goals, with all masters on the given node.
func (f *fixture) follow(master string) {
	f.Master = master
	f.Report()
	for node, rec := range f.W.Reports {
		for _, in := range rec.Report.Instances {
			if in.Redis != nil && f.W.Drained(node) {
				in.Redis.ReplicaPriority = 0
			}
			for i := 0; in.Sentinel != nil && i < len(in.Sentinel.Replicas); i++ {
				seen := &in.Sentinel.Replicas[i]
				seen.Promotable = seen.Promotable && !f.W.Drained("n"+seen.Addr.Host[len("10.0.0."):])
			}
		}
	}
}

// end completes a switchover.
func (f *fixture) end(id string, refused bool, result string) {
	s, _ := operation.Finish(f.W, f.W.Operations[id], refused, "so it went")
	s.Operations[0].Result = []byte(result)
	f.Take(s)
}

func (f *fixture) redis(node string) *fleet.RedisReport { return assesstest.Redis(f.W, node).Redis }

func (f *fixture) sentinel(node string) *fleet.SentinelReport {
	return assesstest.SentinelOn(f.W, node).Sentinel
}

func (f *fixture) wait(d time.Duration) {
	f.Now = f.Now.Add(d)
	f.W.Now = f.Now
}

// mark marks node as drained, without any checks.
func (f *fixture) mark(node string) {
	goal := f.W.Goals[node]
	goal.Drained = &fleet.Drain{}
	f.W.Goals[node] = goal
}

// without sets the node's instances of a kind to held.
func (f *fixture) without(node string, kind fleet.Kind) {
	f.OnEachGoal(func(g *fleet.InstanceGoal) {
		if g.Kind == kind {
			g.Assigned = fleet.Held
		}
	}, node)
}

func (f *fixture) quorum(n int) {
	f.W.Spec.Spec.Groups[0].Sentinel.Quorum = n
	f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Monitor.Quorum = n })
}

func want(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}
