package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// CrashAfterReturn cuts the power of the preferred node whenever it has been master for Event.For.
const CrashAfterReturn Kind = "crash-after-return"

const (
	// shortReturnAfter is the lowest return_after, so that returns meet the faults of a run.
	shortReturnAfter = 5 * time.Second
	masterReturned   = "the master returns to its preferred node"
)

// addPreferredMaster gives some schedules a preferred master, and faults during its return. Half of them lose their
// other faults, because the master returns only in a healthy group.
func (s *Schedule) addPreferredMaster() {
	r := seededRand(s.Seed).source("preferred")
	if !s.Evidence || r.IntN(4) != 0 { // without Evidence, down-after is too short for a switchover
		return
	}
	s.Preferred, s.ReturnAfter = "n"+strconv.Itoa(1+r.IntN(nodeCount)), shortReturnAfter
	if r.IntN(2) == 0 {
		s.Events = slices.DeleteFunc(s.Events, func(e Event) bool { return e.Kind != Apply })
	}
	s.add(5*time.Second+random(r, 3*time.Second), oneOf(r, KillRedis, StopRedis, ShutDown), s.Preferred, time.Second)
	s.addSwitchoverFaults(r)
}

// addSynchronousPreferredMaster gives some schedules a preferred master, and more faults around the time of its return.
func (s *Schedule) addSynchronousPreferredMaster() {
	r := seededRand(s.Seed).source("preferred")
	if s.onlyStalls() || r.IntN(6) != 0 { // a run with only stalls must keep its master
		return
	}
	s.Preferred, s.ReturnAfter = "n"+strconv.Itoa(1+r.IntN(nodeCount)), shortReturnAfter
	s.add(synchronousBegin+random(r, time.Second), KillRedis, s.Preferred, time.Second)
	s.addSwitchoverFaults(r)
	for range 1 + r.IntN(2) {
		e := s.drawFault(r, oneOf(r, KillRedis, FreezeRedis, PowerOff, Isolate, KillAgent, KillProxy))
		e.At += shortReturnAfter + random(r, shortReturnAfter)
		s.Events = append(s.Events, e)
	}
}

func (s Schedule) preferredMaster() fleet.PreferredMasterSpec {
	if s.Preferred == "" {
		return fleet.PreferredMasterSpec{}
	}
	return fleet.PreferredMasterSpec{Nodes: []string{s.Preferred}, ReturnAfter: fleet.Duration(s.ReturnAfter)}
}

func (w *World) preferredIsMaster() bool {
	return slices.Equal(w.takesWrites(), []string{w.schedule.Preferred})
}

// whyNotReturned describes a master that has yet to return to its preferred node, or returns "".
func (w *World) whyNotReturned() string {
	if w.schedule.Preferred == "" || w.schedule.ReturnAfter == 0 { // the default wait outlasts a run
		return ""
	}
	now, _ := w.records()
	if now.Spec == nil {
		return ""
	}
	g, _ := now.Spec.Spec.Group("main")
	preferred := now.PreferredNodes(g) // a replacement takes the place of the schedule's node
	if len(preferred) == 0 {           // the node or the setting is gone
		return ""
	}
	// If the switchover of "node remove --failover" fails, the removal stays open until an operator repeats it.
	asksForSwitchover := func(op fleet.Operation) bool {
		return op.Kind == fleet.OperationReplace && strings.Contains(op.Waits, "continues after: redfleet failover")
	}
	if !slices.Equal(w.takesWrites(), preferred) && !slices.ContainsFunc(operation.Open(now), asksForSwitchover) {
		why := cmp.Or(assess.Group(now, "main").Preference, &fleet.Preference{}).Blocked
		return fmt.Sprintf("the master is on %v instead of %v; the return is blocked by: %q", w.takesWrites(), preferred, why)
	}
	for _, op := range w.requests() {
		if op.Code == fleet.CodeMasterReturn && op.Phase == fleet.OperationDone && !op.Refused {
			w.cover.rule(masterReturned)
			break
		}
	}
	return ""
}

// crashAfterReturns plays CrashAfterReturn until the faults end, and counts the returns that follow a crash.
func (w *World) crashAfterReturns(ctx context.Context, e Event) {
	const off = 30 * time.Second
	for crashed := false; w.now() < w.schedule.end() && ctx.Err() == nil; pause(ctx, time.Second) {
		if !w.preferredIsMaster() {
			continue
		}
		if crashed {
			w.trace("judge", masterReturned)
			w.cover.rule(masterReturned)
		}
		pause(ctx, e.For)
		w.execute(Event{Kind: PowerOff, Target: w.schedule.Preferred, For: off}, nil)
		crashed = true
	}
}
