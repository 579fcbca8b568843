package drain_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// affected is a group that has met a known bug. Its comparisons have the result last, once they have been started.
type affected struct {
	*fixture
	last     copies.Result
	compared []copies.Request
	// busy is set while another group switches over.
	busy bool
}

func newAffected(t *testing.T, topology fleet.Topology) *affected {
	f := &affected{fixture: newFixture(t, fleet.Sentinel, 3, 0)}
	if topology == fleet.Cluster {
		f.W = assesstest.HealthyCluster(3, 3, 1)
		f.W.Operations = map[string]fleet.Operation{}
	}
	assesstest.EditGroup(f.W, func(g *fleet.Group) { g.EngineBugs = []string{fleet.BugLatePersist} })
	f.OnEachGoal(func(g *fleet.InstanceGoal) { g.Engine = fleet.EngineRedis }, "n1", "n2", "n3")
	for _, rec := range f.W.Reports {
		for _, in := range rec.Report.Instances {
			if in.Redis != nil {
				in.Redis.Version = "8.8.0"
			}
		}
	}
	return f
}

// advance takes the steps of all operations until they wait, or one starts to move a master.
func (f *affected) advance() (moves bool) {
	o := operation.Options{ID: f.id, Job: func(fleet.Operation) (*operation.Done, bool) { return nil, f.busy }}
	o.Known = func(id string) time.Duration { return f.W.Now.Sub(f.W.Operations[id].At) }
	o.Compared = func(copies.Request) *copies.Result {
		if len(f.compared) == 0 {
			return nil
		}
		return &f.last
	}
	for range 10 {
		s, _ := kinds.All().Next(f.W, o)
		for _, op := range s.Operations {
			f.W.Operations[op.ID] = op
		}
		f.Events = append(f.Events, s.Events...)
		if s.Job != nil && s.Job.Task != operation.TaskCompare {
			return true
		} else if s.Job != nil {
			f.compared = append(f.compared, s.Job.Comparison)
		}
	}
	return false
}

func (f *affected) submit(kind fleet.OperationKind, edit func(*fleet.Operation)) string {
	op := failover.For(f.W, fleet.Operation{}, f.id(), assesstest.Group, "n1")
	if kind == fleet.OperationDrain {
		op = operation.New(op.ID, "", f.W.Now, kind, nil)
	}
	op.By, op.Node, op.Within = "ann", "n1", fleet.Duration(deadline)
	edit(&op)
	f.W.Operations[op.ID] = op
	return op.ID
}

func TestOnlyADifferenceStopsADrainOrASwitchover(t *testing.T) {
	for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Cluster} {
		for _, kind := range []fleet.OperationKind{fleet.OperationDrain, fleet.OperationFailover} {
			for name, result := range map[string]copies.Result{
				"equal": {}, "hot": {Uncompared: 1, Hot: 1}, "an error": {Err: "EOF"}, "different": {Differing: 1},
			} {
				t.Run(string(topology)+"/"+string(kind)+"/"+name, func(t *testing.T) {
					f := newAffected(t, topology)
					id := f.submit(kind, func(*fleet.Operation) {})
					if f.advance() || len(f.compared) != 1 || !f.W.Operations[id].Comparing() {
						t.Fatalf("during the comparison: %+v", f.W.Operations)
					}
					f.last = result
					f.last.Ended = f.W.Now
					moves, op := f.advance(), f.W.Operations[id]
					if stops := name == "different"; moves == stops || strings.Contains(op.Outcome, "--skip-gate copies") != stops {
						t.Errorf("a master moves: %t; %+v", moves, op)
					}
					told := len(f.Events) > 0 && strings.Contains(f.Events[len(f.Events)-1].What, "not all keys were compared")
					if told != (name == "hot" || name == "an error") {
						t.Errorf("the events are %+v", f.Events)
					}
				})
			}
		}
	}
}

// TestUrgentSwitchoversOvertakeAComparison also checks that they compare nothing themselves.
func TestUrgentSwitchoversOvertakeAComparison(t *testing.T) {
	for name, edit := range map[string]func(*fleet.Operation){
		"a stopping unit": func(op *fleet.Operation) { op.Code = fleet.CodeUnitStopping },
		"a slow disk":     func(op *fleet.Operation) { op.Code = fleet.CodeSlowDisk },
		"--skip-gate":     func(op *fleet.Operation) { op.SkipGates = []fleet.Gate{fleet.GateCopies} },
	} {
		f := newAffected(t, fleet.Sentinel)
		f.submit(fleet.OperationFailover, func(*fleet.Operation) {})
		f.advance()
		if id := f.submit(fleet.OperationFailover, edit); !f.advance() || !operation.Begun(f.W.Operations[id]) {
			t.Errorf("%s: %+v", name, f.W.Operations)
		}
	}
}

func TestStoppingMasterIsMovedDuringAndAfterAComparison(t *testing.T) {
	for _, topology := range []fleet.Topology{fleet.Sentinel, fleet.Cluster} {
		for _, kind := range []fleet.OperationKind{fleet.OperationDrain, fleet.OperationFailover} {
			for _, differs := range []bool{false, true} {
				f := newAffected(t, topology)
				f.submit(kind, func(*fleet.Operation) {})
				f.advance()
				if differs {
					f.last = copies.Result{Differing: 1, Ended: f.W.Now}
					f.advance()
				}
				instances := f.W.Reports["n1"].Report.Instances
				for i := range instances {
					instances[i].Unit.Stopping = instances[i].Redis != nil
				}
				if !f.advance() {
					t.Errorf("%s, %s, a replica differs: %t: no master moves: %+v", topology, kind, differs, f.W.Operations)
				}
			}
		}
	}
}

func TestComparisonExtendsOnlyTheDefaultDeadline(t *testing.T) {
	for _, extend := range []bool{true, false} {
		f := newAffected(t, fleet.Sentinel)
		id := f.submit(fleet.OperationDrain, func(op *fleet.Operation) { op.Extend = extend })
		for range 5 {
			f.advance()
			f.wait(deadline / 2)
		}
		if op := f.W.Operations[id]; op.Refused == extend {
			t.Errorf("default deadline %t: %+v", extend, op)
		}
	}
}

func TestComparisonDoesNotCountAsTimeInTheQueue(t *testing.T) {
	f := newAffected(t, fleet.Sentinel)
	id := f.submit(fleet.OperationFailover, func(*fleet.Operation) {})
	f.advance()
	f.wait(5 * time.Minute)
	f.last.Ended, f.busy = f.W.Now, true
	if f.advance() || f.W.Operations[id].Refused {
		t.Fatalf("behind the switchover of another group: %+v", f.W.Operations[id])
	}
	f.wait(2 * time.Minute)
	if f.advance(); !strings.Contains(f.W.Operations[id].Outcome, "in the queue") {
		t.Errorf("after a long wait: %+v", f.W.Operations[id])
	}
}

func TestSwitchoverComparesOnlyItsTarget(t *testing.T) {
	f := newAffected(t, fleet.Sentinel)
	f.submit(fleet.OperationFailover, func(op *fleet.Operation) { op.To = "n3" })
	f.advance()
	want(t, strings.Join(fleet.NodesOf(f.compared[0].Shards[0].Replicas), " "), "n3")
}
