package settings_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/settings"
	"github.com/redfleet/redfleet/internal/fleet"
)

// changing returns a fixture with a pending change of maxmemory from was to will.
func changing(t *testing.T, was, will string) *operationtest.Fleet {
	t.Helper()
	f := operationtest.New(t, fleet.Sentinel, 3)
	for node := range f.W.Goals {
		for i := range f.W.Goals[node].Instances {
			f.W.Goals[node].Instances[i].Config = fleet.Directives{"maxmemory": {was}}
		}
	}
	f.W.Now = f.Now
	f.W.Spec.Spec.Groups[0].Config = fleet.Directives{"maxmemory": {will}}
	f.W.Operations["r0"] = operation.New("r0", "test", f.Now, fleet.OperationSettings, []string{assesstest.Group})
	return f
}

// withOneThatIsGone adds a removed group to the operation.
func withOneThatIsGone(f *operationtest.Fleet) {
	op := f.W.Operations["r0"]
	op.Groups = []string{"gone", assesstest.Group}
	f.W.Operations["r0"] = op
}

// TestSettingsAreAskedFor checks that only a serving group's record gets the new settings. The
// master goes first only if maxmemory shrinks, so that its data always fits on the replicas.
func TestSettingsAreAskedFor(t *testing.T) {
	for name, tc := range map[string]struct {
		was, will   string
		edit        func(f *operationtest.Fleet)
		masterFirst bool
		refused     bool
	}{
		"another group of the request was removed since": {was: "1gb", will: "2gb", edit: withOneThatIsGone},
		"more memory": {was: "1gb", will: "2gb"},
		"less memory": {was: "2gb", will: "1gb", masterFirst: true},
		"it still forms": {was: "1gb", will: "2gb", edit: func(f *operationtest.Fleet) {
			assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Phase = fleet.PhaseVerifying })
		}, refused: true},
		"it was removed since":      {was: "1gb", will: "2gb", edit: func(f *operationtest.Fleet) { delete(f.W.Groups, assesstest.Group) }, refused: true},
		"the spec names it no more": {was: "1gb", will: "2gb", edit: func(f *operationtest.Fleet) { f.W.Spec.Spec.Groups = nil }, refused: true},
		"another request goes first": {was: "1gb", will: "2gb", edit: func(f *operationtest.Fleet) {
			f.W.Operations["a"] = fleet.Operation{ID: "a", Kind: fleet.OperationReplace, Node: "n3", Phase: fleet.OperationForgetting}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := changing(t, tc.was, tc.will)
			if tc.edit != nil {
				tc.edit(f)
			}
			s, due := f.Next(operation.Options{})
			if !due || len(s.Operations) != 1 || s.Operations[0].ID != "r0" {
				t.Fatalf("the step is %+v", s)
			}
			if tc.refused {
				if op := s.Operations[0]; len(s.Groups) > 0 || !op.Refused || !strings.Contains(op.Outcome, "nothing was changed") {
					t.Errorf("the step is %+v", s)
				}
				return
			}
			want := &fleet.Settings{Change: 1, Request: "r0", Config: fleet.Directives{"maxmemory": {tc.will}}, MasterFirst: tc.masterFirst}
			if len(s.Groups) != 1 || s.Operations[0].Phase != fleet.OperationRunning {
				t.Fatalf("the step is %+v", s)
			}
			if d := cmp.Diff(want, s.Groups[0].Settings); d != "" {
				t.Errorf("the settings of the record (-want +got):\n%s", d)
			}
		})
	}
}

// TestWhoHasTheSettings checks that the operation ends once every server has applied the settings,
// refused them or timed out, and lists the servers without them.
func TestWhoHasTheSettings(t *testing.T) {
	const (
		n2      = "redis-main-6379 on n2"
		isLate  = "; delayed, to be updated while running: " + n2
		isAway  = "; not reporting, to be updated on return: " + n2
		atStart = "; to be updated at the next start: " + n2
	)
	late := func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n2").Redis.Settings = 0 }
	gone := func(f *operationtest.Fleet) {
		assesstest.Edit(f.W, "n2", func(r *fleet.ReportRecord) { r.Alive = false })
	}
	after := func(d time.Duration, edit func(f *operationtest.Fleet)) func(f *operationtest.Fleet) {
		return func(f *operationtest.Fleet) { edit(f); f.W.Now = f.W.Now.Add(d) }
	}
	inGoal := func(f *operationtest.Fleet, node string, edit func(*fleet.InstanceGoal)) {
		for i := range f.W.Goals[node].Instances {
			edit(&f.W.Goals[node].Instances[i])
		}
	}
	for name, tc := range map[string]struct {
		edit    func(f *operationtest.Fleet)
		waits   string // empty if the operation ends
		outcome string // suffix of the outcome
		refused bool
	}{
		"each has them":                       {edit: func(*operationtest.Fleet) {}},
		"another group was removed meanwhile": {edit: withOneThatIsGone, outcome: "; skipped, no longer serving: gone"},
		"one has them later":                  {edit: late, waits: "waiting for " + n2 + " to apply the new settings"},
		"the goal of one is not written yet": {edit: func(f *operationtest.Fleet) { inGoal(f, "n2", func(g *fleet.InstanceGoal) { g.Settings = 0 }) },
			waits: "waiting for " + n2 + " to apply the new settings"},
		"one waits for another": {edit: func(f *operationtest.Fleet) {
			late(f)
			inGoal(f, "n1", func(g *fleet.InstanceGoal) { g.Settings = 0 })
			assesstest.Redis(f.W, "n1").Redis.Settings = 0
		}, waits: "waiting for " + n2 + " to apply the new settings"},
		"the agent of one is gone, and its goal not written yet": {edit: func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n2", func(r *fleet.ReportRecord) { r.Alive = false })
			inGoal(f, "n2", func(g *fleet.InstanceGoal) { g.Settings = 0 })
		}, waits: "waiting for " + n2 + " to apply the new settings"},
		"just before it was waited for long enough": {edit: after(30*time.Second-1, late), waits: "waiting for " + n2 + " to apply the new settings"},
		"it was waited for long enough":             {edit: after(30*time.Second, late), outcome: isLate},
		"no goal was written in that time": {edit: after(30*time.Second, func(f *operationtest.Fleet) {
			for _, node := range []string{"n1", "n2", "n3"} {
				inGoal(f, node, func(g *fleet.InstanceGoal) { g.Settings = 0 })
				assesstest.Redis(f.W, node).Redis.Settings = 0
			}
		}), outcome: "; delayed, to be updated while running: redis-main-6379 on n1, " + n2 + ", redis-main-6379 on n3"},
		"one is frozen": {edit: func(f *operationtest.Fleet) { r := assesstest.Redis(f.W, "n2"); r.State, r.Redis = fleet.Held, nil }, outcome: isLate},
		"one refuses them": {edit: func(f *operationtest.Fleet) { assesstest.Redis(f.W, "n2").Redis.SettingsError = "no such directive" },
			outcome: "; rejected by " + n2 + ": no such directive", refused: true},
		"the agent of one is gone":               {edit: func(f *operationtest.Fleet) { late(f); gone(f) }, outcome: isAway},
		"the agent of one went when it had them": {edit: gone},
		"the agent of one is offline": {edit: after(30*time.Second, func(f *operationtest.Fleet) {
			late(f)
			f.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n2", assesstest.ServerID()): {Index: 1, Why: "is not responding"}}
		}), outcome: isAway},
		"one was never started": {edit: func(f *operationtest.Fleet) {
			assesstest.Edit(f.W, "n2", func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		},
			outcome: atStart},
		"one does not run": {edit: func(f *operationtest.Fleet) {
			r := assesstest.Redis(f.W, "n2")
			r.State, r.Redis, r.Unit.State = fleet.Held, nil, fleet.UnitInactive
		}, outcome: atStart},
		"a node that left the group gets none": {edit: func(f *operationtest.Fleet) {
			late(f)
			inGoal(f, "n2", func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held })
		}},
		"nor does another group's server": {edit: func(f *operationtest.Fleet) {
			late(f)
			inGoal(f, "n2", func(g *fleet.InstanceGoal) { g.GroupID = "other" })
		}},
		"the record was rebuilt without them": {edit: func(f *operationtest.Fleet) {
			late(f)
			assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Settings = nil })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := changing(t, "1gb", "2gb")
			s, _ := f.Next(operation.Options{})
			f.Take(s)
			for node := range f.W.Goals {
				inGoal(f, node, func(g *fleet.InstanceGoal) {
					if g.Kind == fleet.KindRedis {
						g.Settings = 1
					}
				})
				assesstest.Redis(f.W, node).Redis.Settings = 1
			}
			tc.edit(f)
			s, due := f.Next(operation.Options{})
			if !due || len(s.Operations) != 1 {
				t.Fatalf("the step is %+v", s)
			}
			op := s.Operations[0]
			if tc.waits != "" {
				if op.Phase == fleet.OperationDone || op.Waits != tc.waits {
					t.Errorf("the request is %+v", op)
				}
				return
			}
			word := "have"
			if strings.Contains(tc.outcome, "to be updated") {
				word = "will get"
			}
			want := "the servers of " + assesstest.Group + " " + word + " their new settings" + tc.outcome
			if op.Phase != fleet.OperationDone || op.Outcome != want || op.Refused != tc.refused {
				t.Errorf("the request is %+v, want the outcome %q", op, want)
			}
			if !slices.ContainsFunc(s.Events, func(e fleet.Event) bool { return e.Group == assesstest.Group }) {
				t.Error("no event reports it")
			}
		})
	}
}

// TestSettingsAlongsideARollout checks that a settings change defers to a rollout of the same group,
// unless the change has started.
func TestSettingsAlongsideARollout(t *testing.T) {
	for name, tc := range map[string]struct {
		groups, left []string
		phase, then  fleet.OperationPhase
	}{
		"its only group": {[]string{"main"}, []string{"main"}, fleet.OperationPending, fleet.OperationDone},
		"one of two":     {[]string{"gone", "main"}, []string{"gone"}, fleet.OperationPending, fleet.OperationPending},
		"it has begun":   {[]string{"gone", "main"}, []string{"gone", "main"}, fleet.OperationRunning, fleet.OperationDone},
	} {
		t.Run(name, func(t *testing.T) {
			f := changing(t, "1gb", "2gb")
			f.W.Operations["r0"] = fleet.Operation{ID: "r0", Kind: fleet.OperationSettings, Phase: tc.phase, Groups: tc.groups}
			f.W.Operations["r1"] = operation.New("r1", "test", f.Now, fleet.OperationRollout, []string{"main"})
			s, _ := f.Next(operation.Options{})
			if op := s.Operations[0]; op.ID != "r0" || op.Phase != tc.then || op.Refused || !slices.Equal(op.Groups, tc.left) || len(s.Groups) > 0 {
				t.Errorf("%+v", s)
			}
		})
	}
}

// TestServerRefusesItsAgent checks that the operation does not succeed while a server has locked its agent out.
func TestServerRefusesItsAgent(t *testing.T) {
	f := changing(t, "1gb", "2gb")
	i := assesstest.Redis(f.W, "n2")
	i.State, i.Redis, i.ErrorReply = fleet.Held, nil, "WRONGPASS"
	assesstest.EditGroup(f.W, func(g *fleet.Group) { g.Settings = &fleet.Settings{Change: 1, Request: "r0"} })
	op := f.W.Operations["r0"]
	op.Phase = fleet.OperationRunning
	step, _ := settings.Kind().Next(f.W, op, operation.Options{Late: true})
	if op = step.Operations[0]; !op.Refused || !strings.Contains(op.Outcome, "on n2: its password was changed manually") {
		t.Errorf("%+v", op)
	}
}
