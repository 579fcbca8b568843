// Package datacopy represents a restore or import as an operation. The CLI copies the keys and
// needs no coordinator; the record only blocks conflicting operations.
package datacopy

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

const (
	// RenewEvery is how often the command writes its record again.
	RenewEvery = 10 * time.Second
	// expiry is how long a record lasts without renewal.
	expiry = 3 * RenewEvery
)

// Kinds returns the restore and import operations.
func Kinds() operation.Kinds {
	restore := operation.Kind{
		Name: fleet.OperationRestore, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, KeepsSpec: true,
		Describe: func(op fleet.Operation) string { return string(op.Kind) + " into " + op.Into },
	}
	imported := restore
	imported.Name = fleet.OperationImport
	return operation.Kinds{restore, imported}
}

// New returns the record of a command that begins to copy into a group. It is refused while slots move, the group is
// being removed or its site is not active; a move that is paused or halted is no obstacle.
func New(state fleet.State, op fleet.Operation, group string) (fleet.Operation, error) {
	op.Groups, op.Into, op.Phase, op.Since = nil, group, fleet.OperationRunning, op.At
	if why := state.Dormant(group); why != "" {
		return op, errors.New(why)
	}
	for _, other := range operation.Open(state) {
		moves := other.Kind == fleet.OperationScale || other.Kind == fleet.OperationReshard
		switch {
		case !slices.Contains(other.Groups, group):
		case other.Kind == fleet.OperationRemove:
			return op, fmt.Errorf("operation %s is removing group %s", other.ID, group)
		case moves && other.Paused == "" && !other.Halted:
			return op, fmt.Errorf("operation %s is moving slots of %s; wait for it to finish, or pause it: redfleet operations pause %s", other.ID, group, other.ID)
		}
	}
	return op, nil
}

// Token changes each time the command renews its record.
func Token(op fleet.Operation) string { return op.ID + "/" + strconv.Itoa(op.Renewals) }

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	if o.Known(Token(op)) < expiry {
		return operation.Step{}, false
	}
	why := fmt.Sprintf("the command has not reported for %s; unless it printed that it completed, %s may contain "+
		"incomplete data: run the %s again", expiry, op.Into, op.Kind)
	op.Result = []byte(fleetstatus.PartialData)
	s, due := operation.Finish(state, op, true, why)
	s.Events = []fleet.Event{operation.Event(state, op.Into, op, "the "+string(op.Kind)+" was interrupted", why)}
	return s, due
}
