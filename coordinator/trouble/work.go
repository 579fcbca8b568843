package trouble

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// patience is how long one phase of an operation explains a replica that is not in step. Most kinds
// have no deadline, and one that waits for ever must not hide what it waits for.
const patience = time.Hour

// work is what operations explain in one group.
type work struct {
	// open: an operation has the group, so that it is between two shapes or settings; it may be paused or
	// halted. busy: one is at work there now, so that links come and go.
	open, busy bool
	// away are the nodes that may be down altogether, restarted those whose instances may.
	away, restarted []string
}

func workIn(w fleet.World, name string, open []fleet.Request) (out work) {
	out.away = w.DrainedIn(name)
	for _, r := range open {
		// A rotation stands for days, and takes nothing down. A repair is the answer to a fault, and no plan.
		if !slices.Contains(r.Groups, name) || r.Rotates() || r.Kind == fleet.RequestRepair || r.Kind == fleet.RequestTLS {
			continue
		}
		goes := r.Paused == "" && !r.Halted
		if r.Kind == fleet.RequestRollout {
			out.open = true
			// One that goes on halts by itself, and a halt is told. A paused one would hide a dead server for ever.
			if turn := rolling(w, name, r); turn != nil && (r.Paused == "" || w.Now.Sub(turn.Since) < patience) {
				out.busy, out.restarted = out.busy || goes, append(out.restarted, turn.Awaited...)
			}
			continue
		}
		inTime := r.Phase == fleet.RequestMoving || w.Now.Sub(cmp.Or(r.Since, r.At)) < patience
		out.open, out.busy = out.open || inTime || !goes, out.busy || inTime && goes
		if inTime && (r.Kind == fleet.RequestUndrain || r.Kind == fleet.RequestReplace) {
			out.away = append(out.away, r.Node)
		}
	}
	return out
}

// rolling is how far a rollout is in a group; nil where it is not at work there.
func rolling(w fleet.World, name string, r fleet.Request) *fleet.Rolling {
	if s := w.Groups[name].Settings; s != nil && s.Request == r.ID && s.Rolling != nil && !s.Rolling.Parked {
		return s.Rolling
	}
	return nil
}
