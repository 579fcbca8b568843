package assess

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// phaseGrace is how long one phase of an operation excuses an out-of-sync replica. Most operations
// have no deadline, and a stuck one must not hide its cause.
const phaseGrace = time.Hour

// work is the disruption expected from a group's operations.
type work struct {
	// open is set if an operation, even a paused or halted one, has partly changed the group. busy
	// is set if one is running, so links may drop.
	open, busy bool
	// away lists nodes that may be offline, restarted those whose instances may be down.
	away, restarted []string
}

func workIn(state fleet.State, name string, open []fleet.Operation) (out work) {
	out.away = state.DrainedIn(name)
	for _, op := range open {
		// A rotation lasts days and stops nothing. A repair responds to a real fault.
		if !slices.Contains(op.Groups, name) || op.Rotates() || op.Kind == fleet.OperationRepair || op.Kind == fleet.OperationTLS {
			continue
		}
		proceeds := op.Paused == "" && !op.Halted
		if op.Kind == fleet.OperationRollout {
			out.open = true
			// A stuck rollout halts, which is reported. A paused one would hide a dead server
			// indefinitely.
			if turn := rolling(state, name, op); turn != nil && (op.Paused == "" || state.Now.Sub(turn.Since) < phaseGrace) {
				out.busy, out.restarted = out.busy || proceeds, append(out.restarted, turn.Awaited...)
			}
			continue
		}
		inTime := op.Phase == fleet.OperationMoving || state.Now.Sub(cmp.Or(op.Since, op.At)) < phaseGrace
		out.open, out.busy = out.open || inTime || !proceeds, out.busy || inTime && proceeds
		if inTime && (op.Kind == fleet.OperationUndrain || op.Kind == fleet.OperationReplace) {
			out.away = append(out.away, op.Node)
		}
	}
	return out
}

// rolling returns op's progress in a group, or nil if it is not active there.
func rolling(state fleet.State, name string, op fleet.Operation) *fleet.Rolling {
	if s := state.Groups[name].Settings; s != nil && s.Request == op.ID && s.Rolling != nil && !s.Rolling.Parked {
		return s.Rolling
	}
	return nil
}
