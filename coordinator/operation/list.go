package operation

import (
	"maps"
	"math"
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

// State says whether an operation is making progress, or how it has ended.
type State string

// The states of an operation. The last three are final.
const (
	Queued   State = "queued"
	Running  State = "running"
	Paused   State = "paused"
	Halted   State = "halted"
	Aborting State = "aborting"
	Complete State = "done"
	Aborted  State = "aborted"
	Refused  State = "refused"
)

// StateOf returns the state of op.
func StateOf(op fleet.Operation) State {
	switch {
	case op.Aborted:
		return Aborted
	case op.Refused:
		return Refused
	case op.Phase == fleet.OperationDone:
		return Complete
	case op.AbortedBy != "":
		return Aborting
	case op.Halted:
		return Halted
	case op.Paused != "":
		return Paused
	case op.Queued, op.AwaitsUndrain != "", !Begun(op) && !op.Comparing():
		return Queued
	}
	return Running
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
	// Restart is set for a rollout from `redfleet restart`, which can be aborted after it has started.
	Restart bool `json:"restart,omitempty"`
	// State is `queued`, `running`, `paused`, `halted` or `aborting`, and finally `done`, `aborted` or `refused`. An
	// operation is also queued while it waits for another one or for an undrain.
	State State `json:"state"`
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
	// Progress is set while the operation moves slots.
	Progress *fleet.Progress `json:"progress,omitempty"`
	// Windows lists the announced switchover windows of `--masters-together`.
	Windows []fleet.Window `json:"windows,omitempty"`
	// Outcome is the final result or, if Refused is set, the reason for the refusal.
	Outcome string `json:"outcome"`
	Refused bool   `json:"refused"`
}

// List returns a fleet's operations, oldest first. It includes completed ones if done is set.
func (k Kinds) List(name string, state fleet.State, done bool) List {
	l := List{Fleet: name, Operations: []Entry{}, Leader: state.Leader}
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		if op := state.Operations[id]; done || op.Phase != fleet.OperationDone {
			l.Operations = append(l.Operations, k.Entry(op))
		}
	}
	return l
}

// Entry returns the JSON representation of op.
func (k Kinds) Entry(op fleet.Operation) Entry {
	kind, _ := k.Of(op.Kind)
	e := Entry{ID: op.ID, Kind: op.Kind, What: k.Describe(op), Groups: append([]string{}, op.Groups...), By: op.By, At: op.At,
		Phase: op.Phase, Phases: append([]fleet.OperationPhase{}, kind.Phases...), Since: op.Since, Paused: op.Paused, Waits: op.Waits, Halted: op.Halted, Windows: op.Windows,
		Outcome: op.OutcomeText(), Refused: op.Refused, State: StateOf(op), Restart: op.IsRestart()}
	if op.Into != "" {
		e.Groups = []string{op.Into}
	}
	if p := op.Cluster.Progress; op.Phase == fleet.OperationMoving && p.Of > 0 {
		e.Progress = &fleet.Progress{Stage: fleet.WorkMoveSlots, Percent: new(100 * p.Slots / p.Of), Bytes: p.Bytes}
		if op.Paused == "" && !op.Halted {
			e.Progress.LeftS = int(math.Ceil(p.Left.Std().Seconds()))
		}
	}
	if e.Since.IsZero() {
		e.Since = op.At
	}
	return e
}

// Prunable returns the IDs of the oldest completed operations beyond keep. A cluster's last switchover and last repair
// stay if they failed, and do not count toward keep: they hold the counters that bound automatic retries. So does the
// restore or import that left a group with partial data, which the status reports, and a group's last switchover away
// from a slow disk.
func Prunable(state fleet.State, keep int) []string {
	type series struct {
		kind  fleet.OperationKind
		group string
	}
	ids, last := slices.Sorted(maps.Keys(state.Operations)), map[series]fleet.Operation{}
	for _, id := range ids {
		op := state.Operations[id]
		retried := op.Kind == fleet.OperationShardFailover || op.Kind == fleet.OperationRepair
		if retried && op.Phase == fleet.OperationDone && len(op.Groups) == 1 && state.Groups[op.Groups[0]].Cluster != nil {
			last[series{op.Kind, op.Groups[0]}] = op
		}
	}
	for _, op := range last {
		if op.Refused {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == op.ID })
		}
	}
	for group := range state.Groups {
		if op, found := fleetstatus.InterruptedCopy(state, group); found {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == op.ID })
		}
		slowDisk := state.LastSlowDiskSwitchover(group)
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == slowDisk.ID })
	}
	excess := max(len(ids)-keep, 0)
	ids = slices.DeleteFunc(ids, func(id string) bool {
		return state.Operations[id].Phase != fleet.OperationDone || state.Awaited(state.Operations[id])
	})
	return ids[:min(excess, len(ids))]
}
