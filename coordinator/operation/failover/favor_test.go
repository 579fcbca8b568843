package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestASwitchoverFavorsAPreferredReplica also checks that the preference never refuses a switchover.
func TestASwitchoverFavorsAPreferredReplica(t *testing.T) {
	type change = func(*fleet.State, *fleet.Operation)
	const steers, waits, movesToAny, movesToN3 = "n3 steering", "n3 steering waiting up to 10 s", " move begun", "n3 move begun"
	steering := func(since time.Duration, edit func(*fleet.State)) change {
		return func(s *fleet.State, op *fleet.Operation) {
			op.Phase, op.Favored, op.Since = fleet.OperationSteering, "n3", s.Now.Add(-since)
			edit(s)
		}
	}
	drain := func(within time.Duration, retry bool) change {
		return func(s *fleet.State, op *fleet.Operation) {
			op.Parent = "p"
			s.Operations["p"] = fleet.Operation{ID: "p", Kind: fleet.OperationDrain, Since: s.Now, Within: fleet.Duration(within)}
			if retry {
				s.Operations["0"] = fleet.Operation{ID: "0", Parent: "p", Groups: op.Groups, Phase: fleet.OperationDone}
			}
		}
	}
	rollout := func(window time.Duration, given ...string) change {
		return func(s *fleet.State, op *fleet.Operation) {
			parent := fleet.Operation{ID: "p", Kind: fleet.OperationRollout, Rollout: fleet.Rollout{Deadline: fleet.Duration(time.Minute)}}
			if window > 0 {
				parent.Windows, op.Part = []fleet.Window{{Opens: s.Now, Closes: s.Now.Add(window)}}, "p"
			}
			op.Parent, s.Operations["p"] = "p", parent
			assesstest.EditGroup(*s, func(g *fleet.Group) {
				g.Settings = &fleet.Settings{Rolling: &fleet.Rolling{Given: given, Since: s.Now}}
			})
		}
	}
	prefer := func(nodes ...string) change {
		return func(s *fleet.State, _ *fleet.Operation) { s.Spec.Spec.Groups[0].PreferredMaster.Nodes = nodes }
	}
	for name, c := range map[string]struct {
		edit change
		want string
	}{
		"one replica is preferred":     {prefer("n1", "n3"), steers},
		"no preference":                {prefer(), movesToAny},
		"only the master is preferred": {prefer("n1"), movesToAny},
		"all replicas are preferred":   {prefer("n2", "n3"), movesToAny},
		"it is dead":                   {func(s *fleet.State, _ *fleet.Operation) { assesstest.Kill(*s, "n3") }, movesToAny},
		"the engines differ":           {func(s *fleet.State, _ *fleet.Operation) { assesstest.Redis(*s, "n2").Redis.Version = "7.0.99" }, movesToAny},
		"the master is stopping":       {func(_ *fleet.State, op *fleet.Operation) { op.Code = fleet.CodeUnitStopping }, movesToAny},
		"a drill":                      {func(_ *fleet.State, op *fleet.Operation) { op.Drill = "session" }, movesToAny},
		"a drain":                      {drain(time.Minute, false), steers},
		"a drain in a hurry":           {drain(20*time.Second, false), movesToAny},
		"a drain retries":              {drain(time.Minute, true), movesToAny},
		"a rollout has restarted it":   {rollout(0, "n2", "n3"), steers},
		"a rollout has not":            {rollout(0, "n2"), movesToAny},
		"a long window":                {rollout(time.Minute, "n2", "n3"), steers},
		"a short window":               {rollout(10*time.Second, "n2", "n3"), movesToAny},
		"the sentinels lag":            {steering(15*time.Second-1, func(*fleet.State) {}), waits},
		"for too long":                 {steering(15*time.Second, func(*fleet.State) {}), movesToN3},
		"they prefer it":               {steering(0, func(s *fleet.State) { readBy(*s, "n1", "n2", "n3") }), movesToN3},
		"it dies meanwhile":            {steering(0, func(s *fleet.State) { assesstest.Kill(*s, "n3") }), movesToAny},
		"the master stops meanwhile":   {steering(0, func(s *fleet.State) { assesstest.Redis(*s, "n1").Unit.Stopping = true }), movesToAny},
	} {
		t.Run(name, func(t *testing.T) {
			state := overdue()
			op := failover.New("r0", "test", state.Now, assesstest.Group)
			op.Node = "n1"
			c.edit(&state, &op)
			state.Operations[op.ID] = op
			step, _ := failover.Kind().Next(state, op, noJobs())
			if got := step.Operations[0].Favored + " " + messages(step); !strings.HasPrefix(got, c.want) || step.Operations[0].To != "" {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

func TestOnlyAnOpenSwitchoverSetsAPriority(t *testing.T) {
	f := newPreferring(t)
	op := failover.New("r0", "test", f.Now, assesstest.Group)
	op.Favored = "n3"
	for _, op.Phase = range []fleet.OperationPhase{fleet.OperationSteering, fleet.OperationRunning, fleet.OperationDone} {
		f.W.Operations[op.ID] = op
		f.Plan()
		if got := f.W.InstanceGoal("n3", assesstest.Group, fleet.KindRedis).Preferred; got != (op.Phase != fleet.OperationDone) {
			t.Errorf("in phase %s, Preferred is %t", op.Phase, got)
		}
	}
}
