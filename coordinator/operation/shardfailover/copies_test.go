package shardfailover

import (
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSpreadingPromotesOnlyAnEqualCopy(t *testing.T) {
	f := newFixture(1)
	f.move(1, 1)
	rec := f.Groups[at.Group]
	rec.EngineBugs = []string{fleet.BugLatePersist}
	f.Groups[at.Group], f.at(1, 0).Redis.Version = rec, "8.8.0"
	after := func(last *copies.Result) operation.Step {
		o := f.options()
		o.Compared = func(copies.Request) *copies.Result { return last }
		s, _ := startAutomatic(f.State, o)
		return s
	}
	if s := after(nil); len(s.Operations) > 0 || s.Job == nil || s.Job.Comparison.Shards[0].Replicas[0].Node != "n1" {
		t.Errorf("without a comparison: %+v", s)
	}
	if s := after(&copies.Result{}); len(s.Operations) > 0 || s.Job != nil {
		t.Errorf("during the comparison: %+v", s)
	}
	if op := after(&copies.Result{Ended: f.Now}).Operations[0]; op.Phase != fleet.OperationPending || op.To != "n1" {
		t.Errorf("with equal copies: %+v", op)
	}
	op := after(&copies.Result{Ended: f.Now, Replica: "n1", Differing: 1}).Operations[0]
	if !op.Refused || !strings.Contains(op.Outcome, "HPERSIST") || !strings.Contains(op.Outcome, "--shard 1 --to n1") {
		t.Errorf("with a difference: %+v", op)
	}
}

func TestMaintainPassesTheCopiesGate(t *testing.T) {
	f := newFixture(1)
	rec := f.Groups[at.Group]
	rec.EngineBugs = []string{fleet.BugLatePersist}
	f.Groups[at.Group], f.at(1, 1).Redis.Version = rec, "8.8.0"
	op := New("1", "ann", f.Now, at.Group, 1)
	op.To, op.Code = "n2", fleet.CodeMaintain
	o := f.options()
	o.Compared = func(copies.Request) *copies.Result { return &copies.Result{Ended: f.Now, Replica: "n2", Differing: 1} }
	s, _ := Kind().Next(f.State, op, o)
	if op = s.Operations[0]; !op.Refused || !strings.Contains(op.Outcome, "--shard 1 --to n2 --skip-gate copies") {
		t.Errorf("with a difference: %+v", op)
	}
}
