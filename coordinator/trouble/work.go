package trouble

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

func workIn(w fleet.State, name string, open []fleet.Operation) (out work) {
	out.away = w.DrainedIn(name)
	for _, r := range open {
		// A rotation lasts days and stops nothing. A repair responds to a real fault.
		if !slices.Contains(r.Groups, name) || r.Rotates() || r.Kind == fleet.OperationRepair || r.Kind == fleet.OperationTLS {
			continue
		}
		goes := r.Paused == "" && !r.Halted
		if r.Kind == fleet.OperationRollout {
			out.open = true
			// A stuck rollout halts, which is reported. A paused one would hide a dead server
			// indefinitely.
			if turn := rolling(w, name, r); turn != nil && (r.Paused == "" || w.Now.Sub(turn.Since) < phaseGrace) {
				out.busy, out.restarted = out.busy || goes, append(out.restarted, turn.Awaited...)
			}
			continue
		}
		inTime := r.Phase == fleet.OperationMoving || w.Now.Sub(cmp.Or(r.Since, r.At)) < phaseGrace
		out.open, out.busy = out.open || inTime || !goes, out.busy || inTime && goes
		if inTime && (r.Kind == fleet.OperationUndrain || r.Kind == fleet.OperationReplace) {
			out.away = append(out.away, r.Node)
		}
	}
	return out
}

// rolling returns r's progress in a group, or nil if it is not active there.
func rolling(w fleet.State, name string, r fleet.Operation) *fleet.Rolling {
	if s := w.Groups[name].Settings; s != nil && s.Request == r.ID && s.Rolling != nil && !s.Rolling.Parked {
		return s.Rolling
	}
	return nil
}
