package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func (f *fixture) restart(edits ...func(*fleet.Rollout)) string {
	return f.ask(f.W.Spec.Spec.Groups[0].Config, func(r *fleet.Rollout) {
		r.Again = true
		for _, edit := range edits {
			edit(r)
		}
	})
}

func (f *fixture) abort(id string) {
	f.t.Helper()
	op, err := rollout.Abort(f.W, f.W.Operations[id], "ann")
	errtest.Must(f.t, err)
	f.W.Operations[id] = op
}

func (f *fixture) inState(id string, want operation.State) {
	f.t.Helper()
	f.until(string(want), func() bool { return operation.StateOf(f.W.Operations[id]) == want })
}

// staysHealthy checks that every group recovers without a further restart.
func (f *fixture) staysHealthy() {
	f.t.Helper()
	before := slices.Clone(f.starts)
	f.wait(deadline)
	f.started(before...)
	for name, rec := range f.W.Groups {
		if a := assess.Group(f.W, name); a.State != fleet.GroupServing || rec.Settings != nil && rec.Settings.Rolling != nil {
			f.t.Errorf("%s is %s (%s), with the settings %+v", name, a.State, a.Reason, rec.Settings)
		}
	}
}

// TestAbortAtAnyPoint aborts a restart of two groups at points throughout its course. Only servers that were already
// told to restart still do.
func TestAbortAtAnyPoint(t *testing.T) {
	t.Parallel()
	short := func(r *fleet.Rollout) { r.Soak = fleet.Duration(time.Second) }
	together := func(r *fleet.Rollout) {
		r.MastersTogether, r.Notice = fleet.Duration(window), fleet.Duration(2*time.Second)
	}
	for name, edit := range map[string]func(*fleet.Rollout){"in waves": short, "masters together": together} {
		for after := time.Duration(0); ; after += 4 * time.Second {
			f := newFixture(t, "b")
			id := f.restart(short, edit)
			if f.wait(after); f.W.Operations[id].Phase == fleet.OperationDone {
				break
			}
			told := 0
			f.OnEachGoal(func(g *fleet.InstanceGoal) { told += min(g.Restart, 1) })
			moves := len(f.moves)
			f.abort(id)
			f.inState(id, operation.Aborted)
			if len(f.starts) != told || len(f.moves) != moves {
				t.Fatalf("%s, after %s: %d were told to restart, but %q did; switchovers: %q", name, after, told, f.starts, f.moves)
			}
			f.wait(5 * time.Second)
			if a := assess.Group(f.W, "b"); a.State != fleet.GroupServing || len(f.starts) != told {
				t.Fatalf("%s, after %s: %s; started %q", name, after, a.Reason, f.starts)
			}
		}
	}
}

func TestAbortBehindADrain(t *testing.T) {
	f := newFixture(t)
	f.drain("n3")
	id := f.restart()
	f.phase(id, fleet.OperationCanary)
	f.inState(id, operation.Queued)
	f.abort(id)
	f.inState(id, operation.Aborted)
	goal := f.W.Goals["n3"]
	goal.Drained = nil
	f.W.Goals["n3"] = goal
	f.staysHealthy()
	f.started()
	if last := f.Events[len(f.Events)-1]; last.Why != "by ann; not restarted: n1, n2, n3" {
		t.Errorf("the last event is %+v", last)
	}
}

func TestAbortWaitsForTheServer(t *testing.T) {
	f := newFixture(t)
	id := f.restart()
	f.until("the canary is down", func() bool { return len(f.starts) == 1 })
	f.Dead["n2"] = true
	f.abort(id)
	later := f.restart()
	f.wait(deadline / 2)
	if op := f.W.Operations[id]; operation.StateOf(op) != operation.Aborting || op.Paused == "" || !strings.Contains(op.Waits, "n2") {
		t.Fatalf("while the server is down: %+v", op)
	}
	if op := f.W.Operations[later]; operation.StateOf(op) != operation.Queued || strings.Contains(op.Waits, "resume") {
		t.Errorf("a later restart: %+v", op)
	}
	if _, err := rollout.Resume(f.W.Operations[id], nil); err == nil {
		t.Error("it can be resumed")
	}
	f.inState(id, operation.Aborted) // at the deadline
	f.Dead["n2"] = false
	f.inState(later, operation.Complete)
}

// TestAbortAfterAPromotion checks that a server that became master before its restart is not left with a pending one.
func TestAbortAfterAPromotion(t *testing.T) {
	f := newFixture(t)
	f.Dead["the ear of main n2"] = true
	id := f.restart()
	f.wait(10 * time.Second)
	f.Master, f.Dead["the ear of main n2"] = "n2", false
	f.abort(id)
	f.inState(id, operation.Aborted)
	f.staysHealthy()
	f.started("main n2")
}

func TestAbortOfAHaltedRestart(t *testing.T) {
	f := newFixture(t)
	f.refuse = operation.Done{Err: "no"}
	id := f.restart()
	f.halts(id, "; end it with redfleet operations abort, or continue with")
	f.abort(id)
	f.inState(id, operation.Aborted)
	f.staysHealthy()
	f.started("main n2", "main n3")
}

// TestARestartThatAppliesTheSpecCompletes has a restart take over from a rollout, in a group that it has reached and in one
// that it has not.
func TestARestartThatAppliesTheSpecCompletes(t *testing.T) {
	for _, changed := range []string{"main", "b"} {
		f := newFixture(t, "b")
		f.phase(f.ask(threads("2"), nil, changed), fleet.OperationSoak)
		op := f.W.Operations["r001"]
		op.ID, op.Phase, op.Groups, op.Rollout.Again = f.id(), fleet.OperationPending, []string{"main", "b"}, true
		f.W.Operations[op.ID] = op
		if _, err := rollout.Abort(f.W, op, "ann"); err != nil {
			t.Errorf("before it has taken over: %v", err)
		}
		f.pass()
		_, err := rollout.Abort(f.W, f.W.Operations[op.ID], "ann")
		if err == nil || !strings.Contains(err.Error(), "servers of "+changed+" do not have") {
			t.Errorf("with a change in %s: %v", changed, err)
		}
	}
	f := newFixture(t)
	if _, err := rollout.Abort(f.W, f.W.Operations[f.ask(threads("2"), nil)], "ann"); err == nil {
		t.Error("a rollout of the spec is aborted like a restart")
	}
	f = newFixture(t)
	id := f.ask(threads("2"), func(r *fleet.Rollout) { r.Again = true })
	if _, err := rollout.Abort(f.W, f.W.Operations[id], "ann"); err == nil {
		t.Error("nothing else would apply the spec")
	}
}

func TestAbortInACluster(t *testing.T) {
	sh := newShards(t, 3, 1, again)
	for len(sh.did) < 2 { // the first node's switchover and restarts
		sh.pass()
	}
	before := slices.Clone(sh.did)
	op, err := rollout.Abort(sh.state, sh.state.Operations["r"], "ann")
	errtest.Must(t, err)
	sh.state.Operations["r"] = op
	for range 10 {
		sh.pass()
	}
	late := slices.ContainsFunc(assess.Group(sh.state, "main").Checks, func(c fleet.Check) bool { return c.Name == assess.CheckDrift && !c.OK })
	if !sh.state.Operations["r"].Aborted || !slices.Equal(sh.did, before) || late {
		t.Errorf("%q became %q; drift=%t; %+v", before, sh.did, late, sh.state.Operations["r"])
	}
}
