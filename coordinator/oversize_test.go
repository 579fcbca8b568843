package coordinator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func (f *fixture) putRecord(key string, record any) {
	f.t.Helper()
	b, err := records.Encode(record)
	errtest.Must(f.t, err)
	f.put(key, b)
}

// laterOperationEnds submits an operation and waits for its end, which shows that nothing blocks operations.
func (f *fixture) laterOperationEnds(id string) {
	f.t.Helper()
	f.putRecord(f.keys.Operation(id), operation.New(id, "test", time.Now(), fleet.OperationPurge, []string{"removed"}))
	f.waitFor("a later operation ends", func() bool { return f.loadState().Operations[id].Phase == fleet.OperationDone })
}

// serving starts a coordinator with two groups whose agents support users, and marks the groups as serving.
func serving(t *testing.T) (*fixture, fleet.SpecRecord) {
	t.Helper()
	f, rec := newFixture(t, 2), fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 2)}}
	f.apply(rec)
	f.start(nil)
	f.waitFor("the groups are formed", func() bool { return f.formed(2, 2) })
	for name, g := range f.loadState().Groups {
		g.Phase = fleet.PhaseServing
		f.putRecord(f.keys.Group(name), g)
	}
	return f, rec
}

func largeConfig(kib int) fleet.Directives {
	return fleet.Directives{"proc-title-template": {strings.Repeat("x", kib<<10)}}
}

func TestOversizedStepHalts(t *testing.T) {
	t.Parallel()
	f, rec := serving(t)
	rec.Spec.Groups[0].Config = largeConfig(250)
	f.apply(rec)
	// The group's first step writes the directives and the operation together.
	op := operation.New("r1", "test", time.Now(), fleet.OperationRollout, []string{"g0"})
	op.Before, op.Rollout = []fleet.GroupSpec{{Name: "g0", Config: largeConfig(200)}}, fleet.Rollout{Deadline: fleet.Duration(time.Hour)}
	f.putRecord(f.keys.Operation(op.ID), op)
	f.waitFor("the rollout halts", func() bool { return f.loadState().Operations[op.ID].Halted })
	if waits := f.loadState().Operations[op.ID].Waits; !strings.Contains(waits, "too large for Consul") || !strings.Contains(waits, shrinkAdvice) {
		t.Errorf("it reports %q", waits)
	}
	f.laterOperationEnds("r2")
}

func TestOversizedGoalBlocksOnlyItsGroup(t *testing.T) {
	t.Parallel()
	f, rec := serving(t)
	settings := func(group string, kib int) {
		g := f.loadState().Groups[group]
		g.Settings = &fleet.Settings{Change: kib, Config: largeConfig(kib)}
		f.putRecord(f.keys.Group(group), g)
	}
	has := func(group string, kib int) func() bool {
		return func() bool { return f.loadState().InstanceGoal("n1", group, fleet.KindRedis).Settings == kib }
	}
	settings("g0", 200)
	f.waitFor("the first group has its directives", has("g0", 200))
	settings("g1", 190)
	op := operation.New("r1", "test", time.Now(), fleet.OperationRotate, []string{"g1"})
	op.Phase = fleet.OperationAccepting
	f.putRecord(f.keys.Operation(op.ID), op)
	f.waitFor("the operation of the second group halts", func() bool {
		return strings.Contains(f.loadState().Operations[op.ID].Waits, "halted: with group g1, the goal of node n0 would be too large")
	})
	f.laterOperationEnds("r2")
	rec.Spec.Groups = groups(3, 2)
	f.apply(rec)
	f.waitFor("a third group is formed", func() bool { return f.formed(3, 2) })
	if n := f.events("changes to group g1 are not applied"); n != 1 || !has("g1", 0)() {
		t.Errorf("%d events, and the goal is %d bytes", n, encodedSize(f.loadState().Goals["n1"]))
	}
	settings("g1", 100)
	f.waitFor("smaller directives are applied", has("g1", 100))
}

func TestOversizedNewGroupIsNotFormed(t *testing.T) {
	t.Parallel()
	f, rec := newFixture(t, 2), fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 2)}}
	for i := range 4 {
		rec.Spec.Groups[0].Users = append(rec.Spec.Groups[0].Users, fleet.UserSpec{Name: fmt.Sprint("u", i), Keys: []string{strings.Repeat("x", 50<<10)}})
	}
	f.apply(rec)
	f.start(nil)
	f.waitFor("the other group is formed", func() bool { return f.formed(1, 2) && f.events("the records of group g0 cannot be written") == 1 })
	f.laterOperationEnds("r1")
	rec.Spec.Groups[0].Users = rec.Spec.Groups[0].Users[:1]
	f.apply(rec)
	f.waitFor("it is formed with fewer users", func() bool { return f.formed(2, 2) })
}

// TestLargestRecordFits checks that the largest allowed goal fits with the commit record, and that
// any event can be written.
func TestLargestRecordFits(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.leads(func(ctx context.Context, wr *writer) error {
		goal := fleet.Goal{Format: fleet.Format, Node: "n0", FleetID: "f"}
		goal.FleetID += strings.Repeat("f", fleet.MaxRecordBytes-encodedSize(goal))
		p := plan.Plan{FleetID: "f", Epoch: 1, Goals: []fleet.Goal{goal}}
		return errors.Join(wr.write(ctx, fleet.State{}, p), wr.events.record(ctx, []fleet.Event{{What: "long", Why: strings.Repeat("x", 1<<20)}}))
	})
}
