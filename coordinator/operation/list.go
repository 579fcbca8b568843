package operation

import (
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// List is what `redfleet operations -o json` writes.
type List struct {
	Fleet      string  `json:"fleet"`
	Operations []Entry `json:"operations"`
	// Leader is the leading coordinator, or empty if there is none. Omitted if the token cannot read the lease.
	Leader *string `json:"leader,omitempty"`
}

// Entry is one operation.
type Entry struct {
	ID   string              `json:"id"`
	Kind fleet.OperationKind `json:"kind"`
	// What describes the operation. By is who requested it. At is when it was requested.
	What   string    `json:"what"`
	Groups []string  `json:"groups"`
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	// Phase is `made`, one of Phases, or `done`. Phases lists the phases of this kind of operation.
	Phase  fleet.OperationPhase   `json:"phase"`
	Phases []fleet.OperationPhase `json:"phases"`
	// Since is when the phase began, or else the creation time.
	Since time.Time `json:"since"`
	// Paused is who paused the operation, or empty. Waits is what it is waiting for.
	Paused string `json:"paused"`
	Waits  string `json:"waits"`
	// Halted is set if the failure in Waits has stopped the operation until it is resumed.
	Halted bool `json:"halted"`
	// Windows lists the announced switchover windows of `--masters-together`.
	Windows []fleet.Window `json:"windows,omitempty"`
	// Outcome is the final result or, if Refused is set, the reason for the refusal.
	Outcome string `json:"outcome"`
	Refused bool   `json:"refused"`
}

// List returns a fleet's operations, oldest first. It includes completed ones if done is set.
func (k Kinds) List(name string, w fleet.State, done bool) List {
	l := List{Fleet: name, Operations: []Entry{}, Leader: w.Leader}
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		if r := w.Requests[id]; done || r.Phase != fleet.OperationDone {
			l.Operations = append(l.Operations, k.Entry(r))
		}
	}
	return l
}

// Entry returns the JSON representation of r.
func (k Kinds) Entry(r fleet.Operation) Entry {
	kind, _ := k.Of(r.Kind)
	e := Entry{ID: r.ID, Kind: r.Kind, What: k.Words(r), Groups: append([]string{}, r.Groups...), By: r.By, At: r.At,
		Phase: r.Phase, Phases: append([]fleet.OperationPhase{}, kind.Phases...), Since: r.Since, Paused: r.Paused, Waits: r.Waits, Halted: r.Halted, Windows: r.Windows,
		Outcome: r.OutcomeText(), Refused: r.Refused}
	if r.Into != "" {
		e.Groups = []string{r.Into}
	}
	if e.Since.IsZero() {
		e.Since = r.At
	}
	return e
}

// Prunable returns the IDs of the oldest completed operations beyond keep. A cluster's last switchover and last repair
// stay if they failed, and do not count toward keep: they hold the counters that bound automatic retries. So does the
// restore or import that left a group with partial data, which the status reports.
func Prunable(w fleet.State, keep int) []string {
	type series struct {
		kind  fleet.OperationKind
		group string
	}
	ids, last := slices.Sorted(maps.Keys(w.Requests)), map[series]fleet.Operation{}
	for _, id := range ids {
		r := w.Requests[id]
		retried := r.Kind == fleet.OperationShardFailover || r.Kind == fleet.OperationRepair
		if retried && r.Phase == fleet.OperationDone && len(r.Groups) == 1 && w.Groups[r.Groups[0]].Cluster != nil {
			last[series{r.Kind, r.Groups[0]}] = r
		}
	}
	for _, r := range last {
		if r.Refused {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == r.ID })
		}
	}
	for group := range w.Groups {
		if r, found := fleetstatus.InterruptedCopy(w, group); found {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == r.ID })
		}
	}
	excess := max(len(ids)-keep, 0)
	ids = slices.DeleteFunc(ids, func(id string) bool { return w.Requests[id].Phase != fleet.OperationDone || w.Awaited(w.Requests[id]) })
	return ids[:min(excess, len(ids))]
}
