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

// town is a fleet whose agents and switchovers are simulated by the test.
type town struct {
	*operationtest.Town
	ids int
}

// newTown returns a fleet with group main and more additional groups on the same nodes.
func newTown(t *testing.T, topology fleet.Topology, nodes, more int) *town {
	t.Helper()
	to := &town{Town: operationtest.New(t, topology, nodes)}
	for i := range more {
		name := fmt.Sprint("g", i)
		g, rec := to.W.Spec.Spec.Groups[0], to.W.Groups[assesstest.Group]
		g.Name, g.Sentinel.MasterName, rec.Name, rec.ID = name, name, name, "id-"+name
		to.W.Spec.Spec.Groups, to.W.Groups[name] = append(to.W.Spec.Spec.Groups, g), rec
	}
	to.Plan()
	to.Report()
	return to
}

func (to *town) id() string {
	to.ids++
	return fmt.Sprintf("r%02d", to.ids)
}

// ask creates an operation, runs its first step and returns its ID.
func (to *town) ask(kind fleet.OperationKind, node string, skip ...string) string {
	r := operation.New(to.id(), "ann", to.W.Now, kind, nil)
	r.Node, r.Skip, r.Within = node, skip, fleet.Duration(deadline)
	to.W.Requests[r.ID] = r
	to.step(r.ID)
	return r.ID
}

// step applies the operation's next step and runs the planner.
func (to *town) step(id string) fleet.Operation {
	kind, _ := drain.Kinds().Of(to.W.Requests[id].Kind)
	s, _ := kind.Next(to.W, to.W.Requests[id], operation.Options{ID: to.id})
	to.Take(s)
	to.Told = append(to.Told, s.Events...)
	to.Plan()
	return to.W.Requests[id]
}

// says runs the operation's next step and returns its status.
func (to *town) says(id string) string {
	r := to.step(id)
	if r.Refused {
		return "refused: " + r.Outcome + string(r.Result)
	}
	return string(r.Phase) + ": " + r.Waits + r.Outcome
}

// follow updates the reports to match the goals, with all masters on the given node.
func (to *town) follow(master string) {
	to.Master = master
	to.Report()
	for node, rec := range to.W.Reports {
		for _, in := range rec.Report.Instances {
			if in.Redis != nil && to.W.Drained(node) {
				in.Redis.ReplicaPriority = 0
			}
			for i := 0; in.Sentinel != nil && i < len(in.Sentinel.Replicas); i++ {
				seen := &in.Sentinel.Replicas[i]
				seen.Promotable = seen.Promotable && !to.W.Drained("n"+seen.Addr.Host[len("10.0.0."):])
			}
		}
	}
}

// end completes a switchover.
func (to *town) end(id string, refused bool, result string) {
	s, _ := operation.Finish(to.W, to.W.Requests[id], refused, "so it went")
	s.Requests[0].Result = []byte(result)
	to.Take(s)
}

func (to *town) redis(node string) *fleet.RedisReport { return assesstest.Redis(to.W, node).Redis }

func (to *town) sentinel(node string) *fleet.SentinelReport {
	return assesstest.SentinelOn(to.W, node).Sentinel
}

func (to *town) wait(d time.Duration) {
	to.Now = to.Now.Add(d)
	to.W.Now = to.Now
}

// mark marks node as drained, without any checks.
func (to *town) mark(node string) {
	goal := to.W.Goals[node]
	goal.Drained = &fleet.Drain{}
	to.W.Goals[node] = goal
}

// without sets the node's instances of a kind to held.
func (to *town) without(node string, kind fleet.Kind) {
	to.OnEachGoal(func(g *fleet.InstanceGoal) {
		if g.Kind == kind {
			g.Assigned = fleet.Held
		}
	}, node)
}

func (to *town) quorum(n int) {
	to.W.Spec.Spec.Groups[0].Sentinel.Quorum = n
	to.OnEachGoal(func(g *fleet.InstanceGoal) { g.Monitor.Quorum = n })
}

func want(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}
