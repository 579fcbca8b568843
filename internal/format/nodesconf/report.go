package nodesconf

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Report compares the view with the expected layout.
func (v View) Report(l *fleet.Layout) fleet.ClusterReport {
	self := v.Self()
	r := fleet.ClusterReport{ID: self.ID, Epoch: self.Epoch, Follows: self.Follows, Slots: self.Slots, Open: v.Open(), Map: v.Map()}
	for _, seat := range l.Seats() {
		switch n, known := v.Node(seat.ID); {
		case !known:
			r.Missing = append(r.Missing, seat.ID)
		case n.Failing:
			r.Failing = append(r.Failing, seat.ID)
		case !n.Reached || n.NoAddr:
			r.Unreached = append(r.Unreached, seat.ID)
		}
	}
	for _, n := range v.Nodes {
		if _, _, seated := l.Seat(n.ID); !seated && !n.Handshake && n.ID != self.ID {
			r.Strangers = append(r.Strangers, n.ID)
		}
	}
	slices.Sort(r.Strangers)
	return r
}
