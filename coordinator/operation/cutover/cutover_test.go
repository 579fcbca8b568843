package cutover

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// leader runs cutover operations on the groups a, b and c.
type leader struct {
	t     *testing.T
	state fleet.State
	// elapsed is the age of every operation.
	elapsed time.Duration
}

func newLeader(t *testing.T) *leader {
	l := &leader{t: t, state: fleet.State{Spec: &fleet.SpecRecord{}, Control: &fleet.Control{Committed: 1},
		Groups: map[string]fleet.Group{}, Operations: map[string]fleet.Operation{}}}
	goal := fleet.Goal{Node: "n1", Epoch: 1}
	for i, name := range []string{"a", "b", "c"} {
		l.state.Groups[name] = fleet.Group{Name: name, ID: "id-" + name, Phase: fleet.PhaseServing}
		goal.Instances = append(goal.Instances, fleet.InstanceGoal{Group: name, GroupID: "id-" + name,
			Assigned: fleet.Running, Servers: []fleet.Member{{Node: "n1", Addr: fleet.Addr{Port: 6379 + i}}}})
	}
	l.state.Goals = map[string]fleet.Goal{"n1": goal}
	return l
}

// submit adds an operation for the cutover with this ID, and returns the operation's ID.
func (l *leader) submit(id, from, to string, phase fleet.CutoverPhase) string {
	op := operation.New(string(rune('A'+len(l.state.Operations))), "test", time.Time{}, fleet.OperationCutover, nil)
	op.Within = fleet.Duration(time.Minute)
	op.Cutover = fleet.Cutover{ID: id, Phase: phase, From: from, FromID: "id-" + from, To: to, ToID: "id-" + to, MoveProxies: true}
	l.state.Operations[op.ID] = op
	return op.ID
}

func (l *leader) run() {
	for {
		step, due := operation.Kinds{Kind()}.Next(l.state, operation.Options{Known: func(string) time.Duration { return l.elapsed }})
		if !due {
			return
		}
		for _, op := range step.Operations {
			l.state.Operations[op.ID] = op
		}
		for _, g := range step.Groups {
			l.state.Groups[g.Name] = g
		}
	}
}

func (l *leader) move(id, from, to string) {
	l.submit(id, from, to, fleet.CutoverClosing)
	l.run()
	l.submit(id, from, to, fleet.CutoverClosed)
	l.run()
}

// expect checks a group's phase, and the one-letter names of the former groups whose addresses it serves.
func (l *leader) expect(group string, phase fleet.CutoverPhase, serves string) {
	l.t.Helper()
	g, got := l.state.Groups[group], ""
	for _, a := range g.ServedAddresses() {
		got += a.Group
	}
	if g.Cutover.Phase != phase || got != serves {
		l.t.Fatalf("group %s is %q and serves %q, want %q and %q", group, g.Cutover.Phase, got, phase, serves)
	}
}

func TestCommitAfterExpiryIsRefused(t *testing.T) {
	l := newLeader(t)
	l.submit("1", "a", "b", fleet.CutoverClosing)
	l.run()
	l.expect("a", fleet.CutoverClosing, "")
	l.elapsed = time.Minute
	l.run()
	l.elapsed = 0
	l.submit("2", "a", "b", fleet.CutoverClosing)
	l.run()
	late := l.submit("1", "a", "b", fleet.CutoverClosed)
	l.run()
	l.expect("b", "", "")
	if !l.state.Operations[late].Refused || l.state.Groups["a"].Cutover.ID != "2" {
		t.Fatalf("the late commit ended as %+v", l.state.Operations[late])
	}
}

func TestPendingCommitPrecedesExpiryAndUndo(t *testing.T) {
	l := newLeader(t)
	l.submit("1", "a", "b", fleet.CutoverClosing)
	l.run()
	l.submit("1", "a", "b", fleet.CutoverClosed)
	l.submit("1", "a", "b", fleet.CutoverReopened)
	l.elapsed = time.Hour
	l.run()
	l.expect("a", fleet.CutoverClosed, "")
	l.expect("b", "", "a")
	if open := operation.Open(l.state); len(open) > 0 {
		t.Fatalf("still open: %+v", open)
	}
}

func TestReopenWaitsForEveryProxy(t *testing.T) {
	l := newLeader(t)
	l.move("1", "a", "b")
	l.state.Proxies = map[string]fleet.ProxyRecord{"gone": {Report: fleet.ProxyReport{Former: []fleet.ProxyGroup{{Group: "a"}}}}}
	l.submit("1", "a", "b", fleet.CutoverReopening)
	l.run()
	l.expect("a", fleet.CutoverReopening, "")
	l.expect("b", "", "")
	l.state.Proxies = nil
	l.run()
	l.expect("a", fleet.CutoverReopened, "")
}

func TestReopenAfterAnOlderLeaderDroppedTheCutover(t *testing.T) {
	l := newLeader(t)
	l.submit("1", "a", "b", fleet.CutoverReopening)
	l.run()
	l.expect("a", fleet.CutoverReopened, "")
}

func TestAddressesFollowASecondCutover(t *testing.T) {
	l := newLeader(t)
	l.move("1", "a", "b")
	l.move("2", "b", "c")
	l.expect("b", fleet.CutoverClosed, "")
	l.expect("c", "", "ab")
	l.submit("2", "b", "c", fleet.CutoverReopening)
	l.run()
	l.expect("b", fleet.CutoverReopened, "a")
	l.expect("c", "", "")
}
