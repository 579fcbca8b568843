package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// park suspends a group until the shared switchover window, or reactivates it. A parked group has
// no deadline and does not count as active.
func (g group) park(parked bool) operation.Step {
	rolling := g.withWaitReset()
	rolling.Parked = parked
	return g.write(rolling)
}

// moved reports whether the master is known to be an already updated server.
func (g group) moved(a fleet.Assessment) bool {
	return a.Master != nil && slices.Contains(g.rec.Settings.Rolling.Given, a.Master.Node)
}

// ready reports whether a parked group is healthy and still needs a switchover.
func (g group) ready(o operation.Options) bool {
	a := assess.Group(g.state, g.rec.Name)
	why, _ := g.unfit(a)
	_, gate, _ := g.parkedCopies(o, a, g.state.Now)
	return why == "" && !g.moved(a) && gate != copies.Failed && gate != copies.Closed
}

// announce schedules a window and records an event for each group.
func announce(state fleet.State, op fleet.Operation, parked []group) (operation.Step, bool) {
	opens := state.Now.Add(op.Rollout.Notice.Std()).UTC()
	win := fleet.Window{Opens: opens, Closes: opens.Add(op.Rollout.MastersTogether.Std())}
	op.Windows, op.Waits = append(slices.Clone(op.Windows), win), describeUpcoming(win, parked)
	s := operation.Step{Operations: []fleet.Operation{op}}
	for _, g := range parked {
		s.Events = append(s.Events, operation.Event(state, g.rec.Name, op, "the master of group "+g.rec.Name+" will switch "+describeWindow(win), "operation "+op.ID))
	}
	return s, true
}

func describeWindow(win fleet.Window) string {
	return fmt.Sprintf("within %s from %s UTC", fleet.Duration(win.Closes.Sub(win.Opens)), win.Opens.Format(time.DateTime))
}

func describeUpcoming(win fleet.Window, parked []group) string {
	var names []string
	for _, g := range parked {
		names = append(names, g.rec.Name)
	}
	return "the masters of " + listNames(names) + " will switch " + describeWindow(win)
}

// runWindow requests the switchovers of a window, and nothing else until the window ends. The
// rollout does not run while a switchover is open, so it sees only completed ones.
func runWindow(state fleet.State, op fleet.Operation, o operation.Options, win fleet.Window, parked []group) (operation.Step, bool) {
	if state.Now.Before(win.Opens) {
		if s, due := compareForWindow(state, o, win.Opens, parked); due {
			return s, true
		}
		return operation.Wait(op, describeUpcoming(win, parked))
	}
	moves, open := switchoversOf(state, op, win), state.Now.Before(win.Closes)
	var asks []fleet.Operation
	var lost, left []string
	for _, g := range parked {
		a := assess.Group(g.state, g.rec.Name)
		last, asked := moves[g.rec.Name]
		if failover.Lossy(last) {
			lost = append(lost, g.rec.Name+": "+failover.Loss(last))
		}
		if g.moved(a) {
			continue
		}
		why, _ := g.unfit(a)
		r, gate, unproven := g.parkedCopies(o, a, state.Now)
		if open && why == "" && gate == copies.Due && !failover.Lossy(last) {
			return operation.Compare(r), true
		}
		why = cmp.Or(why, unproven)
		mayAsk := !asked || last.Refused && state.Now.Sub(last.Since) >= restartDelay
		if open && why == "" && len(asks) < operation.AtOnce && mayAsk {
			ask := g.failover(o, a.Master.Node)
			ask.Part = op.ID
			asks = append(asks, ask)
		}
		left = append(left, g.rec.Name+": the master did not switch within the window ("+cmp.Or(why, last.Outcome, "the switchover was not started")+")")
	}
	switch {
	case len(lost) > 0:
		return halt(state, finishWindow(op, moves), lost)
	case len(asks) > 0:
		return operation.Step{Operations: append(asks, op)}, true
	case len(left) == 0, !open && len(moves) == 0: // an unused window, as after a pause, is rescheduled
		return operation.Step{Operations: []fleet.Operation{finishWindow(op, moves)}}, true
	case state.Now.Sub(win.Closes) >= switchoverDelay:
		return halt(state, finishWindow(op, moves), left)
	}
	return operation.Wait(op, fmt.Sprintf("%d of %d masters have switched; %s", len(parked)-len(left), len(parked), left[0]))
}

// switchoversOf returns each group's last switchover in the window.
func switchoversOf(state fleet.State, op fleet.Operation, win fleet.Window) map[string]fleet.Operation {
	moves := map[string]fleet.Operation{}
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		if move := state.Operations[id]; move.Part == op.ID && !move.At.Before(win.Opens) {
			moves[move.Groups[0]] = move
		}
	}
	return moves
}

// finishWindow records the window's result.
func finishWindow(op fleet.Operation, moves map[string]fleet.Operation) fleet.Operation {
	var at []time.Time
	for _, move := range moves {
		if !move.Refused {
			at = append(at, cmp.Or(failover.ResultOf(move).At, move.Since)) // At is unset if the coordinator died
		}
	}
	op.Windows, op.Waits = slices.Clone(op.Windows), ""
	win := &op.Windows[len(op.Windows)-1]
	win.Over = true
	win.Switched = len(at)
	if len(at) > 0 {
		win.Span = fleet.Duration(slices.MaxFunc(at, time.Time.Compare).Sub(slices.MinFunc(at, time.Time.Compare)).Round(time.Millisecond))
	}
	return op
}

func describeTogether(op fleet.Operation) string {
	if op.Rollout.MastersTogether == 0 {
		return ""
	}
	return fmt.Sprintf(", all masters in a window of %s", op.Rollout.MastersTogether)
}

func describeSwitched(op fleet.Operation) (text string) {
	for _, win := range op.Windows {
		switch at := win.Opens.Format(time.DateTime); win.Switched {
		case 0:
		case 1:
			text += fmt.Sprintf("; 1 master switched in the window of %s UTC", at)
		default:
			text += fmt.Sprintf("; %d masters switched in the window of %s UTC, the last one %s after the first", win.Switched, at, win.Span)
		}
	}
	return text
}
