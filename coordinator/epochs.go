package coordinator

import (
	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/fleet"
)

// epochFloor tracks the committed epochs that this process has seen. A decrease means that Consul was
// restored from a snapshot. A restore also ends the lease, so the horizon outlives terms. Only the
// leader's loop uses it.
type epochFloor struct {
	fleetID string
	// highest is the highest committed epoch; last is the latest seen.
	highest, last uint64
	// restored is Consul's index when a restore was detected, or 0.
	restored uint64
	// missing is set while a previously seen control record is missing.
	missing bool
	// unrecorded is set from when a restore is noticed until it is recorded. An emptied Consul is left to `redfleet recover`.
	unrecorded bool
	// newestOperation is the newest operation ID last seen. Only older ones are pruned.
	newestOperation string
}

// skippedEpochs is the number of epochs skipped after a restore, since another leader may have committed
// some.
const skippedEpochs = 1000

// observeControl records the control record (nil if missing) and Consul's index, and reports whether Consul
// was restored or emptied since the last call. If so, agents may follow goals that they have not
// reported yet, and a new fleet ID would lock them out (promise one-election).
//
// A different fleet ID resets the horizon. An index below h.restored means that Consul was
// replaced, so h.restored is lowered to match.
func (h *epochFloor) observeControl(c *fleet.Control, index uint64) (restored bool) {
	h.restored = min(h.restored, index)
	switch {
	case c == nil:
		if h.unrecorded, h.newestOperation = false, ""; h.fleetID == "" || h.missing {
			return false
		}
		h.restored, h.missing = index, true
		return true
	case c.FleetID != h.fleetID:
		*h = epochFloor{fleetID: c.FleetID}
	case c.Committed < h.last:
		h.restored, h.highest, restored = index, h.highest+skippedEpochs, true
		h.unrecorded = true
	}
	h.highest, h.last, h.missing = max(h.highest, c.Committed), c.Committed, false
	return restored
}

// observeOperations notices a restore by an operation that has disappeared. Not every operation commits an epoch.
func (h *epochFloor) observeOperations(w fleet.State, index uint64) {
	newest := ""
	for id := range w.Requests {
		if _, err := ulid.ParseStrict(id); err == nil {
			newest = max(newest, id)
		}
	}
	if newest < h.newestOperation && len(w.Problems) == 0 {
		h.restored, h.unrecorded = index, true
	}
	h.newestOperation = newest
}

// notePlanned records an epoch before its commit, whose response may be lost.
func (h *epochFloor) notePlanned(epoch uint64) { h.highest = max(h.highest, epoch) }

// applyTo returns w with the highest known epoch, for planning. Agents may follow epochs that Consul
// has lost, and an epoch must never identify two goals (promise resumable).
func (h *epochFloor) applyTo(w fleet.State) fleet.State {
	if w.Control != nil {
		w.Highest = h.highest
	}
	return w
}
