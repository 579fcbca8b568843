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
)

func (s *scene) putRecord(key string, record any) {
	s.t.Helper()
	b, err := records.Encode(record)
	if err != nil {
		s.t.Fatal(err)
	}
	s.put(key, b)
}

// laterOperationEnds submits an operation and waits for its end, which shows that nothing blocks operations.
func (s *scene) laterOperationEnds(id string) {
	s.t.Helper()
	s.putRecord(s.keys.Operation(id), operation.New(id, "test", time.Now(), fleet.OperationPurge, []string{"removed"}))
	s.waitFor("a later operation ends", func() bool { return s.world().Requests[id].Phase == fleet.OperationDone })
}

// serving starts a coordinator with two groups whose agents support users, and marks the groups as serving.
func serving(t *testing.T) (*scene, fleet.SpecRecord) {
	t.Helper()
	s, rec := newScene(t, 2), fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 2)}}
	s.apply(rec)
	s.start(nil)
	s.waitFor("the groups are formed", func() bool { return s.formed(2, 2) })
	for name, g := range s.world().Groups {
		g.Phase = fleet.PhaseServing
		s.putRecord(s.keys.Group(name), g)
	}
	return s, rec
}

func largeConfig(kib int) fleet.Directives {
	return fleet.Directives{"proc-title-template": {strings.Repeat("x", kib<<10)}}
}

func TestOversizedStepHalts(t *testing.T) {
	t.Parallel()
	s, rec := serving(t)
	rec.Spec.Groups[0].Config = largeConfig(250)
	s.apply(rec)
	// The group's first step writes the directives and the operation together.
	r := operation.New("r1", "test", time.Now(), fleet.OperationRollout, []string{"g0"})
	r.Before, r.Rollout = []fleet.GroupSpec{{Name: "g0", Config: largeConfig(200)}}, fleet.Rollout{Deadline: fleet.Duration(time.Hour)}
	s.putRecord(s.keys.Operation(r.ID), r)
	s.waitFor("the rollout halts", func() bool { return s.world().Requests[r.ID].Halted })
	if waits := s.world().Requests[r.ID].Waits; !strings.Contains(waits, "too large for Consul") || !strings.Contains(waits, shrinkAdvice) {
		t.Errorf("it says %q", waits)
	}
	s.laterOperationEnds("r2")
}

func TestOversizedGoalBlocksOnlyItsGroup(t *testing.T) {
	t.Parallel()
	s, rec := serving(t)
	settings := func(group string, kib int) {
		g := s.world().Groups[group]
		g.Settings = &fleet.Settings{Change: kib, Config: largeConfig(kib)}
		s.putRecord(s.keys.Group(group), g)
	}
	has := func(group string, kib int) func() bool {
		return func() bool { return s.world().InstanceGoal("n1", group, fleet.KindRedis).Settings == kib }
	}
	settings("g0", 200)
	s.waitFor("the first group has its directives", has("g0", 200))
	settings("g1", 190)
	r := operation.New("r1", "test", time.Now(), fleet.OperationRotate, []string{"g1"})
	r.Phase = fleet.OperationAccepting
	s.putRecord(s.keys.Operation(r.ID), r)
	s.waitFor("the operation of the second group halts", func() bool {
		return strings.Contains(s.world().Requests[r.ID].Waits, "halted: with group g1, the goal of node n0 would be too large")
	})
	s.laterOperationEnds("r2")
	rec.Spec.Groups = groups(3, 2)
	s.apply(rec)
	s.waitFor("a third group is formed", func() bool { return s.formed(3, 2) })
	if n := s.events("changes to group g1 are not applied"); n != 1 || !has("g1", 0)() {
		t.Errorf("%d events, and the goal is %d bytes", n, encodedSize(s.world().Goals["n1"]))
	}
	settings("g1", 100)
	s.waitFor("smaller directives are applied", has("g1", 100))
}

func TestOversizedNewGroupIsNotFormed(t *testing.T) {
	t.Parallel()
	s, rec := newScene(t, 2), fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 2)}}
	for node, r := range s.world().Reports {
		r.Report.KnowsTLS = true
		s.putRecord(s.keys.Report(node), r.Report)
	}
	for i := range 4 {
		rec.Spec.Groups[0].Users = append(rec.Spec.Groups[0].Users, fleet.UserSpec{Name: fmt.Sprint("u", i), Keys: []string{strings.Repeat("x", 50<<10)}})
	}
	s.apply(rec)
	s.start(nil)
	s.waitFor("the other group is formed", func() bool { return s.formed(1, 2) && s.events("the records of group g0 cannot be written") == 1 })
	s.laterOperationEnds("r1")
	rec.Spec.Groups[0].Users = rec.Spec.Groups[0].Users[:1]
	s.apply(rec)
	s.waitFor("it is formed with fewer users", func() bool { return s.formed(2, 2) })
}

// TestLargestRecordFits checks that the largest allowed goal fits with the commit record, and that
// any event can be written.
func TestLargestRecordFits(t *testing.T) {
	t.Parallel()
	s := newScene(t, 1)
	s.leads(func(ctx context.Context, wr *writer) error {
		goal := fleet.Goal{Format: fleet.Format, Node: "n0", FleetID: "f"}
		goal.FleetID += strings.Repeat("f", fleet.MaxRecordBytes-encodedSize(goal))
		p := plan.Plan{FleetID: "f", Epoch: 1, Goals: []fleet.Goal{goal}}
		return errors.Join(wr.write(ctx, fleet.State{}, p), wr.events.record(ctx, []fleet.Event{{What: "long", Why: strings.Repeat("x", 1<<20)}}))
	})
}
