package coordinator

import (
	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/fleet"
)

// horizon is what this process saw of the committed epochs. Where they fall, Consul was
// restored from an older snapshot. That takes the lease as well, and the next term has to
// know of it, so a horizon is kept from term to term; it is the loop's own.
type horizon struct {
	fleetID string
	// highest is the highest epoch that was committed, last that of the last look.
	highest, last uint64
	// restored is Consul's index when it was seen to be restored; 0 where it was not.
	restored uint64
	// gone: at the last look there was no control record, and there had been one.
	gone bool
	// untold is set from when a restore is noticed until it is recorded. An emptied Consul is left to `redfleet recover`.
	untold bool
	// request is the newest operation at the last look. Only older ones are pruned.
	request string
}

// unseen is how many epochs are left out after a restore: another coordinator may have led, and committed some,
// since this one looked last.
const unseen = 1000

// look takes the control record as it is now, with Consul's index; nil where Consul has
// none. It tells whether Consul was restored since the last look, or emptied: agents may
// follow a goal that they have not reported yet, and another identity for their fleet would
// shut them out (promise one-election). A fleet with another identity begins anew; a Consul
// whose index is lower than when it was restored is another one, and what is there now was
// written since.
func (h *horizon) look(c *fleet.Control, index uint64) (restored bool) {
	h.restored = min(h.restored, index)
	switch {
	case c == nil:
		if h.untold, h.request = false, ""; h.fleetID == "" || h.gone {
			return false
		}
		h.restored, h.gone = index, true
		return true
	case c.FleetID != h.fleetID:
		*h = horizon{fleetID: c.FleetID}
	case c.Committed < h.last:
		h.restored, h.highest, restored = index, h.highest+unseen, true
		h.untold = true
	}
	h.highest, h.last, h.gone = max(h.highest, c.Committed), c.Committed, false
	return restored
}

// lookAtRequests notices a restore by an operation that has disappeared. Not every operation commits an epoch.
func (h *horizon) lookAtRequests(w fleet.World, index uint64) {
	newest := ""
	for id := range w.Requests {
		if _, err := ulid.ParseStrict(id); err == nil {
			newest = max(newest, id)
		}
	}
	if newest < h.request && len(w.Problems) == 0 {
		h.restored, h.untold = index, true
	}
	h.request = newest
}

// plans notes an epoch that is about to be committed: its answer may be lost.
func (h *horizon) plans(epoch uint64) { h.highest = max(h.highest, epoch) }

// above gives the world to plan by. Agents may follow goals of the epochs that Consul
// does not know any more, which they have not reported here since, and one epoch must
// never stand for two goals (promise resumable).
func (h *horizon) above(w fleet.World) fleet.World {
	if w.Control != nil {
		w.Highest = h.highest
	}
	return w
}
