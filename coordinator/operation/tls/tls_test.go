package tls_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/tls"
	"github.com/redfleet/redfleet/internal/fleet"
)

// fixture is a group whose instances are at one TLS stage while its spec requests another.
type fixture struct{ *operationtest.Fleet }

func moving(t *testing.T, from, to fleet.TLSStage) fixture {
	t.Helper()
	tw := fixture{operationtest.New(t, fleet.Sentinel, 3)}
	assesstest.EditGroup(tw.W, func(g *fleet.Group) {
		g.Certified, g.TLS = &fleet.Certified{Changed: 1, Ends: tw.Now.Add(time.Hour)}, fleet.TLSMode{Stage: from, Step: 7, Shift: 9}
	})
	tw.W.Spec.Spec.Groups[0].TLS = to
	tw.W.Operations["r1"] = operation.New("r1", "test", tw.Now, fleet.OperationTLS, []string{"gone", assesstest.Group})
	tw.follow()
	return tw
}

func (tw fixture) way() fleet.TLSMode { return tw.W.Groups[assesstest.Group].TLS }

func (tw fixture) follow() {
	tw.Plan()
	tw.Report()
	for node, r := range tw.W.Reports {
		for i := range r.Report.Instances {
			r.Report.Instances[i].TLS.TLSMode = tw.W.Goals[node].Instances[i].TLS
		}
	}
}

func (tw fixture) step(known time.Duration) fleet.Operation {
	s, _ := tls.Kind().Next(tw.W, tw.W.Operations["r1"], operation.Options{Known: func(string) time.Duration { return known }})
	tw.Take(s)
	return tw.W.Operations["r1"]
}

func TestEachStageIsPassed(t *testing.T) {
	down := fleet.TLSStages()
	slices.Reverse(down)
	for _, want := range [][]fleet.TLSStage{fleet.TLSStages(), down} {
		tw := moving(t, want[0], want[len(want)-1])
		got := []fleet.TLSStage{tw.way().Stage}
		for range len(want) - 1 {
			tw.step(tls.Dwell)
			if got = append(got, tw.way().Stage); tw.step(tls.Dwell).Waits == "" {
				t.Errorf("at %v it does not wait for the instances", got)
			}
			tw.follow()
		}
		shift := map[fleet.TLSStage]int{fleet.TLSOn: fleet.TLSOffset, fleet.TLSOff: 9}[tw.way().Stage]
		if op := tw.step(0); !slices.Equal(got, want) || op.Phase != fleet.OperationDone || op.Refused || tw.way().Shift != shift {
			t.Errorf("%v to %+v: %+v", got, tw.way(), op)
		}
	}
}

func TestWhatHoldsAStage(t *testing.T) {
	n2 := func(tw fixture) *fleet.InstanceReport { return assesstest.Redis(tw.W, "n2") }
	plaintext := func(tw fixture) { n2(tw).TLS.ClearClients = []string{"10.0.0.57"} }
	stayed := func(tw fixture) {
		n2(tw).TLS = fleet.TLSReport{TLSMode: fleet.TLSMode{Stage: fleet.TLSReady, Step: 6}, Waits: "it cannot"}
		n2(tw).Redis.Link = "down"
	}
	other := func(kind fleet.OperationKind, paused string) func(fixture) {
		return func(tw fixture) {
			tw.W.Operations["r2"] = fleet.Operation{ID: "r2", Kind: kind, Phase: fleet.OperationRunning, Groups: []string{assesstest.Group}, Paused: paused}
		}
	}
	for name, tc := range map[string]struct {
		from, to fleet.TLSStage
		edit     func(fixture)
		waits    string
	}{
		"no issuer":          {fleet.TLSOff, fleet.TLSOn, func(tw fixture) { assesstest.EditGroup(tw.W, func(g *fleet.Group) { g.Certified = nil }) }, "issuer"},
		"an older secret":    {fleet.TLSOff, fleet.TLSOn, func(tw fixture) { n2(tw).SecretVersion = 0 }, "on n2 to receive the group's issuer"},
		"a plaintext client": {fleet.TLSReady, fleet.TLSOn, plaintext, "on n2 from 10.0.0.57"},
		"that, going back":   {fleet.TLSReady, fleet.TLSOff, plaintext, ""},
		"that, but forced": {fleet.TLSReady, fleet.TLSOn, func(tw fixture) {
			op := tw.W.Operations["r1"]
			op.Force = []string{fleet.ForcePlaintextClients}
			tw.W.Operations["r1"] = op
			plaintext(tw)
		}, ""},
		"a machine is dead":      {fleet.TLSReady, fleet.TLSOn, func(tw fixture) { assesstest.Kill(tw.W, "n3") }, "to become healthy"},
		"one has not switched":   {fleet.TLSSwitched, fleet.TLSOn, stayed, "on n2: it cannot"},
		"that, and it turns":     {fleet.TLSSwitched, fleet.TLSOff, stayed, ""},
		"a rollout":              {fleet.TLSSwitched, fleet.TLSOff, other(fleet.OperationRollout, ""), "operation r2"},
		"one that is paused":     {fleet.TLSSwitched, fleet.TLSOff, other(fleet.OperationRollout, "somebody"), ""},
		"a rollout, before that": {fleet.TLSBoth, fleet.TLSOn, other(fleet.OperationRollout, ""), ""},
	} {
		tw := moving(t, tc.from, tc.to)
		tc.edit(tw)
		op := tw.step(tls.Dwell)
		if moved := tw.way().Stage != tc.from; moved != (tc.waits == "") || !strings.Contains(op.Waits, tc.waits) {
			t.Errorf("%s: at %s, %q", name, tw.way().Stage, op.Waits)
		}
	}
	back := moving(t, fleet.TLSOn, fleet.TLSOff)
	back.W.Spec.Spec.Groups[0].TLSPort = 6400
	if back.step(tls.Dwell); back.way().Shift != 21 {
		t.Errorf("the spec names a second port, and the way back is %+v", back.way())
	}
	tw := moving(t, fleet.TLSBoth, fleet.TLSOn)
	if op := tw.step(tls.Dwell - 1); !strings.Contains(op.Waits, "proxies") {
		t.Errorf("too soon: %+v", op)
	}
	if tw.step(tls.Dwell); tw.way() != (fleet.TLSMode{Stage: fleet.TLSReady, Step: 8, Shift: 9}) {
		t.Errorf("the second port is open, and the way is %+v", tw.way())
	}
}

// TestOnlyAStepIsDweltOn checks that Dwell applies to a group that returned to off, whose routes
// may still be propagating, but not before a group's first step.
func TestOnlyAStepIsDweltOn(t *testing.T) {
	for step, want := range []fleet.TLSStage{fleet.TLSPrepared, fleet.TLSOff} {
		tw := moving(t, fleet.TLSOff, fleet.TLSOn)
		assesstest.EditGroup(tw.W, func(g *fleet.Group) { g.TLS.Step = step })
		for _, r := range tw.W.Reports { // or the record would adopt the reports' later step
			for i := range r.Report.Instances {
				r.Report.Instances[i].TLS = fleet.TLSReport{}
			}
		}
		tw.follow()
		if op := tw.step(0); tw.way().Stage != want {
			t.Errorf("after step %d: at %s, %q", step, tw.way().Stage, op.Waits)
		}
	}
}

func TestAGroupThatWaitsHoldsUpNoOther(t *testing.T) {
	tw := moving(t, fleet.TLSBoth, fleet.TLSOn)
	more, op := tw.W.Spec.Spec.Groups[0], tw.W.Operations["r1"]
	more.Name, op.Groups = "more", []string{"more", assesstest.Group}
	tw.W.Spec.Spec.Groups, tw.W.Operations["r1"] = append(tw.W.Spec.Spec.Groups, more), op
	tw.W.Groups["more"] = fleet.Group{Name: "more", ID: "more", Phase: fleet.PhaseServing} // it has no issuer yet
	if op := tw.step(tls.Dwell); tw.way().Stage != fleet.TLSReady || tw.W.Groups["more"].TLS.Step != 0 {
		t.Errorf("%+v and %+v: %q", tw.way(), tw.W.Groups["more"].TLS, op.Waits)
	}
}

func TestAClusterReconnectsAtTheLastTwoStages(t *testing.T) {
	for err, events := range map[string]int{"": 0, "n1:6379 is not responding": 1} {
		tw := moving(t, fleet.TLSBoth, fleet.TLSOn)
		next := func(done *operation.Done, busy bool) operation.Step {
			assesstest.EditGroup(tw.W, func(g *fleet.Group) { g.Cluster = &fleet.Layout{} })
			defer assesstest.EditGroup(tw.W, func(g *fleet.Group) { g.Cluster = nil })
			s, _ := tls.Kind().Next(tw.W, tw.W.Operations["r1"], operation.Options{
				Known: func(string) time.Duration { return 0 }, Job: func(fleet.Operation) (*operation.Done, bool) { return done, busy }})
			for _, op := range s.Operations {
				tw.W.Operations[op.ID] = op
			}
			return s
		}
		for _, stage := range []fleet.TLSStage{fleet.TLSReady, fleet.TLSSwitched, fleet.TLSOn} {
			if s := next(nil, false); s.Job != nil {
				t.Fatalf("a job before the stage %s", stage)
			}
			if tw.step(tls.Dwell); next(nil, false).Job != nil {
				t.Fatalf("a job before the instances have the stage %s", stage)
			}
			if tw.follow(); stage == fleet.TLSReady {
				continue
			}
			if s := next(nil, true); s.Job != nil || !strings.Contains(s.Operations[0].Waits, "reconnect") {
				t.Errorf("while another job runs: %+v", s)
			}
			if s := next(nil, false); s.Job == nil || s.Job.Task != operation.TaskReconnect || !slices.Equal(s.Job.For.Groups, []string{assesstest.Group}) {
				t.Fatalf("no job at the stage %s: %+v", stage, s)
			}
			assesstest.Redis(tw.W, "n2").TLS.Step = 0 // a job that has started is followed to its end
			if s := next(&operation.Done{Err: err}, false); len(s.Events) != events {
				t.Errorf("after %q: %+v", err, s.Events)
			}
			tw.follow()
		}
		if op := next(nil, false).Operations[0]; op.Phase != fleet.OperationDone || op.Refused || op.Cluster.Round != 2 {
			t.Errorf("after %q: %+v", err, op)
		}
	}
}

func TestAStageThatKeepsFailingHalts(t *testing.T) {
	for name, tc := range map[string]struct {
		edit        func(fixture, *fleet.InstanceReport)
		late, halts bool
		known       time.Duration
	}{
		"for a minute":           {func(fixture, *fleet.InstanceReport) {}, true, true, time.Minute},
		"just resumed":           {func(fixture, *fleet.InstanceReport) {}, false, false, time.Minute},
		"a new coordinator":      {func(fixture, *fleet.InstanceReport) {}, true, false, time.Minute - 1},
		"no error":               {func(_ fixture, i *fleet.InstanceReport) { i.TLS.Waits = "" }, true, false, time.Hour},
		"its master is behind":   {func(_ fixture, i *fleet.InstanceReport) { i.TLS.Waits = fleet.WaitsForMaster }, true, false, time.Hour},
		"the server is starting": {func(_ fixture, i *fleet.InstanceReport) { i.State = fleet.Held }, true, false, time.Hour},
		"the agent is offline": {func(tw fixture, _ *fleet.InstanceReport) {
			assesstest.Edit(tw.W, "n2", func(r *fleet.ReportRecord) { r.Alive = false })
		}, true, false, time.Hour},
	} {
		tw := moving(t, fleet.TLSPrepared, fleet.TLSOn)
		n2 := assesstest.Redis(tw.W, "n2")
		n2.TLS = fleet.TLSReport{Waits: "Unable to listen on this port"}
		tc.edit(tw, n2)
		s, _ := tls.Kind().Next(tw.W, tw.W.Operations["r1"], operation.Options{Late: tc.late, Known: func(string) time.Duration { return tc.known }})
		if op := s.Operations[0]; op.Halted != tc.halts || op.Halted && !strings.Contains(op.Waits, "on n2 cannot apply the TLS stage prepared: Unable to listen on this port. Fix that") {
			t.Errorf("%s: %+v", name, op)
		}
	}
}

func TestALaterChangeEndsAHaltedOne(t *testing.T) {
	tw := moving(t, fleet.TLSOff, fleet.TLSOff)
	for id, op := range map[string]fleet.Operation{
		"halted":       {Kind: fleet.OperationTLS, Halted: true, Groups: []string{assesstest.Group}},
		"more groups":  {Kind: fleet.OperationTLS, Halted: true, Groups: []string{assesstest.Group, "more"}},
		"another kind": {Kind: fleet.OperationRollout, Halted: true, Groups: []string{assesstest.Group}},
	} {
		op.ID, op.Phase = id, fleet.OperationRunning
		tw.W.Operations[id] = op
	}
	s, _ := tls.Kind().Next(tw.W, tw.W.Operations["r1"], operation.Options{})
	if len(s.Operations) != 2 || s.Operations[1].ID != "halted" || s.Operations[1].Phase != fleet.OperationDone || !s.Operations[1].Refused {
		t.Errorf("%+v", s.Operations)
	}
}

func TestOtherGroupsAdvanceBeforeAHalt(t *testing.T) {
	tw := moving(t, fleet.TLSPrepared, fleet.TLSOn)
	assesstest.Redis(tw.W, "n2").TLS = fleet.TLSReport{Waits: "Unable to listen on this port"}
	more, op := tw.W.Spec.Spec.Groups[0], tw.W.Operations["r1"]
	more.Name, more.TLS, op.Groups = "more", fleet.TLSOff, []string{assesstest.Group, "more"}
	tw.W.Spec.Spec.Groups = append(tw.W.Spec.Spec.Groups, more)
	tw.W.Groups["more"] = fleet.Group{Name: "more", ID: "more", Phase: fleet.PhaseServing, TLS: fleet.TLSMode{Stage: fleet.TLSPrepared, Step: 1}}
	o := operation.Options{Late: true, Known: func(string) time.Duration { return time.Hour }}
	s, _ := tls.Kind().Next(tw.W, op, o)
	if len(s.Groups) != 1 || s.Operations[0].Halted {
		t.Fatalf("the other group does not advance: %+v", s)
	}
	tw.W.Groups["more"] = s.Groups[0]
	if s, _ = tls.Kind().Next(tw.W, s.Operations[0], o); !s.Operations[0].Halted {
		t.Errorf("it does not halt afterwards: %+v", s)
	}
}
