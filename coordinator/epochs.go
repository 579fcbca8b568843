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
// A different fleet ID resets the horizon. An index below f.restored means that Consul was
// replaced, so f.restored is lowered to match.
func (f *epochFloor) observeControl(c *fleet.Control, index uint64) (restored bool) {
	f.restored = min(f.restored, index)
	switch {
	case c == nil:
		f.unrecorded = false
		f.newestOperation = ""
		if f.fleetID == "" || f.missing {
			return false
		}
		f.restored, f.missing = index, true
		return true
	case c.FleetID != f.fleetID:
		*f = epochFloor{fleetID: c.FleetID}
	case c.Committed < f.last:
		f.restored, f.highest, restored = index, f.highest+skippedEpochs, true
		f.unrecorded = true
	}
	f.highest, f.last, f.missing = max(f.highest, c.Committed), c.Committed, false
	return restored
}

// observeOperations notices a restore by an operation that has disappeared. Not every operation commits an epoch.
func (f *epochFloor) observeOperations(state fleet.State, index uint64) {
	newest := ""
	for id := range state.Operations {
		if _, err := ulid.ParseStrict(id); err == nil {
			newest = max(newest, id)
		}
	}
	if newest < f.newestOperation && len(state.Problems) == 0 {
		f.restored, f.unrecorded = index, true
	}
	f.newestOperation = newest
}

// notePlanned records an epoch before its commit, whose response may be lost.
func (f *epochFloor) notePlanned(epoch uint64) { f.highest = max(f.highest, epoch) }

// applyTo returns state with the highest known epoch, for planning. Agents may follow epochs that Consul
// has lost, and an epoch must never identify two goals (promise resumable).
func (f *epochFloor) applyTo(state fleet.State) fleet.State {
	if state.Control != nil {
		state.Highest = f.highest
	}
	return state
}
