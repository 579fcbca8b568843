// Package operation carries out what operators ask for, where that takes a while: one engine
// for all kinds. An operation is a record (fleet.Request). A kind is a package below this one
// that decides what comes next, from what is seen and not from what was done before; waiting,
// pausing, ending, turns, and a coordinator that dies are the engine's.
//
// All of it is pure; package coordinator writes.
package operation

import (
	"encoding/json"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Kind is one sort of operation.
type Kind struct {
	Name fleet.RequestKind
	// Phases are those that it goes through once it has begun, in their order.
	Phases []fleet.RequestPhase
	// Words say what an operation does.
	Words func(fleet.Request) string
	// Next gives what is written next, and nothing where it has to go on waiting.
	Next func(fleet.World, fleet.Request, Options) (Step, bool)

	// Gate says what has to change before one may begin, and nothing where it may. Until then it
	// can be aborted.
	Gate func(fleet.World, fleet.Request) string
	// Limit is how long a phase may take, beside the request's own Within. After that Options.Late
	// tells Next to come to an end. 0 is for ever.
	Limit time.Duration
	// Patience is how long one may wait for its turn; after that nobody wants it any more. 0 is for
	// ever.
	Patience time.Duration
	// Brief: it ends by itself, so that others that touch its groups stand still meanwhile.
	Brief bool
	// Inherits: one that begins takes over what is left of those of its kind, and so does not
	// wait for their end.
	Inherits bool
	// Mends: the first step of such an heir only undoes the harm of the one before. Operations of other kinds may
	// be waiting for just that, so it waits for none that has begun, unless that is brief.
	Mends bool
	// Yields reports whether an operation lets one of another kind go first, whichever is older or has begun.
	Yields func(w fleet.World, r, other fleet.Request) bool
	// KeepsSpec: nothing was written into the spec with it.
	KeepsSpec bool
	// Undo gives a group's spec, as it is, without what the kind wrote into it, from the one that was
	// there before: other operations may have changed the rest since. Where there is none, all of it
	// becomes what it was.
	Undo func(is, was fleet.GroupSpec) fleet.GroupSpec
	// Own is an operation that nobody asks for: the coordinator begins it where it is due.
	Own func(fleet.World, Options) (Step, bool)
}

// Kinds are those that a coordinator knows.
type Kinds []Kind

// Of finds one.
func (k Kinds) Of(name fleet.RequestKind) (Kind, bool) {
	for _, kind := range k {
		if kind.Name == name {
			return kind, true
		}
	}
	return Kind{}, false
}

// Step is what is written next, all of it in one transaction.
type Step struct {
	Requests []fleet.Request
	Groups   []fleet.Group
	// Remove are the groups whose record, secret and claim go.
	Remove []string
	// Secrets are written over those that stand. Recipient becomes the fleet's key.
	Secrets   []fleet.Secret
	Recipient string
	// Authority becomes the fleet's CA.
	Authority *fleet.Authority
	Events    []fleet.Event
	// Move is done once the records are written.
	Move *Move
	// Job is begun then.
	Job *Job
}

// Move has the master of a group moved away from a node. Beside jobs it is the one thing that operations do
// on live servers: the coordinator does it beside its loop, several groups at a time, and Options.Moved tells
// how far it is.
type Move struct {
	For         fleet.Request
	Group, From string
}

// Moved is how far a move is.
type Moved struct {
	// Over: it has come to its end, and Failed says that the master was not moved, or not well.
	Over, Failed bool
	// Says is what happens now, or what came of it.
	Says string
	// Result is the kind's own.
	Result json.RawMessage
}

// Options are what a decision rests on beside the records.
type Options struct {
	// Gap is how far apart two sentinels of a group forget; 0 is the kind's own.
	Gap time.Duration
	// Known tells for how long this coordinator has known a token, or an operation by its id, by
	// its monotonic clock: a new one counts anew, and so waits rather longer (hazard M6).
	Known func(token string) time.Duration
	// Moved tells how far the move is that this coordinator began for an operation, nil for none,
	// and whether it is too busy with those of others to begin one.
	Moved func(id string) (m *Moved, busy bool)
	// Job tells what came of the job of an operation's present round; nil before its end. busy: one runs in its cluster.
	Job func(fleet.Request) (done *Done, busy bool)
	// Shown tells for how long this coordinator has been told the same fault of a group; an empty text is none.
	Shown func(group, fault string) time.Duration
	// Late is set by the engine: the phase has taken as long as Kind.Limit allows.
	Late bool
	// ID names an operation that the coordinator begins by itself.
	ID func() string
	// Secrets are for rotations.
	Secrets   Secrets
	Certifier Certifier
}

// AtOnce is how many groups one step changes, so that it fits a transaction with its events
// (hazard K3). What is left is done by the next steps.
const AtOnce = 50

// New is the record of an operation that is about whole groups.
func New(id, by string, now time.Time, kind fleet.RequestKind, groups []string) fleet.Request {
	return fleet.Request{Format: fleet.Format, ID: id, Kind: kind, By: by, At: now, Groups: groups, Phase: fleet.RequestMade}
}
