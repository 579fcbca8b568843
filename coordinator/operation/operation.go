// Package operation schedules long-running operations, which are stored as fleet.Operation records.
// Each subpackage implements a kind, which derives its next step from observed state rather than
// from history. This package handles waiting, pausing, completion, ordering and leader changes.
//
// It performs no I/O; package coordinator writes the steps.
package operation

import (
	"time"

	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Kind defines a type of operation.
type Kind struct {
	Name fleet.OperationKind
	// Phases lists the phases of a started operation, in order.
	Phases []fleet.OperationPhase
	// Describe describes an operation.
	Describe func(fleet.Operation) string
	// Next returns the next step, or false to keep waiting.
	Next func(fleet.State, fleet.Operation, Options) (Step, bool)

	// Gate returns why an operation cannot start yet, or "". Until it starts, it can be aborted.
	Gate func(fleet.State, fleet.Operation) string
	// Limit plus the operation's Within is the timeout of a phase, after which Options.Late is set.
	// Zero means no timeout.
	Limit time.Duration
	// Patience is how long an operation may wait to start before it is refused. Zero means no
	// limit.
	Patience time.Duration
	// Brief operations finish quickly and preempt others on the same groups.
	Brief bool
	// Inherits makes a new operation take over the remaining work of older ones of its kind instead
	// of waiting for them.
	Inherits bool
	// Repairs means that such a successor's first step only undoes its predecessor's damage. Other
	// kinds may be waiting for that, so it overtakes started operations unless they are brief.
	Repairs bool
	// Yields reports whether op defers to an operation of another kind, regardless of age or phase.
	Yields func(state fleet.State, op, other fleet.Operation) bool
	// KeepsSpec is set if the kind does not modify the spec.
	KeepsSpec bool
	// Undo restores this kind's fields of a group spec from was, keeping other operations' changes.
	// If it is nil, the entire group spec is restored.
	Undo func(is, was fleet.GroupSpec) fleet.GroupSpec
	// Own returns the first step of an automatic operation, if one is due.
	Own func(fleet.State, Options) (Step, bool)
}

// Kinds is the set of kinds that a coordinator supports.
type Kinds []Kind

// Of returns the kind with the given name.
func (k Kinds) Of(name fleet.OperationKind) (Kind, bool) {
	for _, kind := range k {
		if kind.Name == name {
			return kind, true
		}
	}
	return Kind{}, false
}

// Step is a set of changes written in one transaction.
type Step struct {
	Operations []fleet.Operation
	Groups     []fleet.Group
	// Remove lists groups whose record, secret and claim are deleted.
	Remove []string
	// Secrets replace the stored ones. Recipient becomes the public fleet key.
	Secrets   []fleet.Secret
	Recipient string
	// Authority becomes the fleet's CA.
	Authority *fleet.Authority
	Events    []fleet.Event
	// Job is started after the write.
	Job *Job
}

// Options holds the inputs of a decision other than the records.
type Options struct {
	// Gap is the wait after a sentinel reset whose success cannot be observed; 0 selects the default.
	Gap time.Duration
	// Known returns the monotonic time since this coordinator first saw a token or operation ID. A
	// new leader starts at zero, which only lengthens waits (hazard M6).
	Known func(token string) time.Duration
	// Job returns the state of an operation's job on this coordinator, or nil. A cluster's job appears only when it has
	// ended, and only for the current round. If busy is set, no job can start for the operation.
	Job func(fleet.Operation) (done *Done, busy bool)
	// Compared returns the progress or outcome of a comparison on this coordinator, or nil if none has started.
	Compared func(copies.Request) *copies.Result
	// Shown returns how long this coordinator has seen the same fault in a group. An empty fault
	// means none.
	Shown func(group, fault string) time.Duration
	// Late is set by Kinds.Next once the phase has exceeded Kind.Limit.
	Late bool
	// ID generates an operation ID.
	ID func() string
	// Secrets are for rotations.
	Secrets   Secrets
	Certifier Certifier
}

// AtOnce limits the groups changed per step, so that they and their events fit one transaction
// (hazard K3).
const AtOnce = 50

// New returns the record of a new operation on groups.
func New(id, by string, now time.Time, kind fleet.OperationKind, groups []string) fleet.Operation {
	return fleet.Operation{Format: fleet.Format, ID: id, Kind: kind, By: by, At: now, Groups: groups, Phase: fleet.OperationPending}
}
