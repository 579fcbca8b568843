// Package failover is the operation that moves the master of a group, and loses no write.
package failover

import (
	"cmp"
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
		Name: fleet.RequestFailover, Phases: []fleet.RequestPhase{fleet.RequestSteering, fleet.RequestBegun}, Next: next, Brief: true, KeepsSpec: true, Patience: patience, Limit: patience, Own: yields,
		Words: words,
	}
}

func words(r fleet.Request) string {
	if r.To != "" {
		return "the master of " + group(r) + " moves to " + r.To
	}
	return "the master of " + group(r) + " moves away from " + r.Node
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
	case r.To != "" && r.Phase != fleet.RequestBegun:
		return steer(w, r, busy, o.Late)
	case busy:
		return operation.Wait(r, waitsForOther)
	case r.Phase == fleet.RequestMade:
		return begin(w, r)
	}
	return takenOver(w, r, o.Late || w.Missed(r))
}

const waitsForOther = "waits until the master of another group has moved"

func begin(w fleet.World, r fleet.Request) (operation.Step, bool) {
	s, due := operation.Advance(w, r, fleet.RequestBegun, "")
	s.Move = &operation.Move{For: r, Group: group(r), From: r.Node}
	return s, due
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
	return found(w, r, a, said)
}

// found ends one whose master is found on another node, and not moved there by this coordinator.
func found(w fleet.World, r fleet.Request, a fleet.Assessment, said string) (operation.Step, bool) {
	d := drill.Switched{Move: drill.Move{Group: group(r), MasterBefore: cmp.Or(r.Node, a.Master.Node), MasterAfter: a.Master.Node, At: r.At, Forced: append([]string{}, r.Force...)},
		Whole: assess.Verified(a), Why: a.Reason, Warnings: []string{said}}
	if w.Spec != nil {
		d.Fleet = w.Spec.Spec.Fleet.Name
	}
	if d.Whole {
		d.Why = ""
	}
	result := Result{Switched: d}
	if r.To != "" && r.To != a.Master.Node {
		result.Error = fmt.Sprintf("the master is on %s, and not on %s; %s", a.Master.Node, r.To, said)
	}
	r.Result, _ = json.Marshal(result) // texts and numbers alone
	return operation.Finish(w, r, result.Error != "", cmp.Or(result.Error, fmt.Sprintf("the master is on %s; %s", a.Master.Node, said)))
}
