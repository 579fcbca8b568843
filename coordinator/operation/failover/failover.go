// Package failover is the operation that moves the master of a group, and loses no write.
package failover

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

// patience is how long one may wait for its turn. Whoever asked for it stands before a machine
// that they want to work on, and not in an hour.
const patience = time.Minute

// Kind moves a master.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.RequestFailover, Phases: []fleet.RequestPhase{fleet.RequestBegun}, Next: next, Brief: true, KeepsSpec: true, Patience: patience, Limit: patience, Own: yields,
		Words: func(r fleet.Request) string { return "the master of " + group(r) + " moves away from " + r.Node },
	}
}

func group(r fleet.Request) string {
	if len(r.Groups) == 0 {
		return ""
	}
	return r.Groups[0]
}

// Result is what the verb that asked has to know.
type Result struct {
	Switched drill.Switched `json:"switched"`
	// At is when the switch had ended, by the coordinator's clock.
	At time.Time `json:"at,omitzero"`
	// Error says what went wrong; Lossy that writes may have been lost, or that Sentinel decides.
	Error string `json:"error,omitempty"`
	Lossy bool   `json:"lossy,omitempty"`
	// Unchanged: the error left the group as it was.
	Unchanged bool `json:"unchanged,omitempty"`
}

func next(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	var moved *operation.Moved
	busy := false
	if o.Moved != nil {
		moved, busy = o.Moved(r.ID)
	}
	switch {
	case moved != nil && !moved.Over:
		return operation.Wait(r, moved.Says)
	case moved != nil:
		r.Result = moved.Result
		return operation.Finish(w, r, moved.Failed, moved.Says)
	case r.Phase == fleet.RequestMade && w.Missed(r):
		return operation.Finish(w, r, true, "the window closed before its turn; nothing was changed")
	case busy:
		return operation.Wait(r, "waits until the master of another group has moved")
	case r.Phase == fleet.RequestMade:
		s, due := operation.Advance(w, r, fleet.RequestBegun, "")
		s.Move = &operation.Move{For: r, Group: group(r), From: r.Node}
		return s, due
	}
	return takenOver(w, r, o.Late || w.Missed(r))
}

// takenOver goes on with one that a coordinator had begun which is gone. Where the master is
// elsewhere it was carried out, or somebody's crash did the same; what is left to do then is to
// wait until the group is whole.
func takenOver(w fleet.World, r fleet.Request, late bool) (operation.Step, bool) {
	a := assess.Group(w, group(r))
	switch {
	case a.Master == nil && !late:
		return operation.Wait(r, "the coordinator that began it is gone; waits until a server is known to be the master")
	case a.Master == nil:
		return operation.Finish(w, r, true, "the coordinator that began it is gone, and no server is known to be the master: "+a.Reason)
	case a.Master.Node == r.Node && late:
		return operation.Finish(w, r, true, "the coordinator that began it is gone, and the master was not moved")
	case a.Master.Node == r.Node:
		return operation.Step{Move: &operation.Move{For: r, Group: group(r), From: r.Node}}, true
	}
	said := "the coordinator that began it is gone: for how long writes were held is not known"
	d := drill.Switched{Move: drill.Move{Group: group(r), MasterBefore: r.Node, MasterAfter: a.Master.Node, At: r.At, Forced: append([]string{}, r.Force...)},
		Whole: assess.Verified(a), Why: a.Reason, Warnings: []string{said}}
	if w.Spec != nil {
		d.Fleet = w.Spec.Spec.Fleet.Name
	}
	if d.Whole {
		d.Why = ""
	}
	var err error
	if r.Result, err = json.Marshal(Result{Switched: d}); err != nil {
		return operation.Finish(w, r, true, err.Error())
	}
	return operation.Finish(w, r, false, fmt.Sprintf("the master is on %s; %s", a.Master.Node, said))
}
