// Package adoption implements the takeover of a manually built group. Package plan creates the
// group's record once the operation has started.
//
// An instance moves to redfleet's unit at its next start, by renaming its data. Otherwise systemd
// could restart the old unit without the fence, and purging the distribution's package would delete
// /var/lib/redis.
//
// ACL users and TLS become an ordinary spec and secret. The secret holds password hashes in place of
// passwords, and lists the operator's CA among the trusted clients; see fleet.AdoptedTLS.
//
// A group that leaves shared sentinels keeps its master name, since two names would form two
// electorates that could each promote a replica. A shared sentinel receives SENTINEL REMOVE. Its
// peers forget it through redis.ForgetPeer, which relies on undocumented behavior, so each step is
// verified and each engine tested.
package adoption

import (
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Kind returns the adoption operation.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationAdopt, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Gate: differsFromShown, Next: next,
		Describe: func(op fleet.Operation) string { return "adoption of group " + group(op) },
	}
}

// New returns the operation to write along with the spec's adoption entry.
func New(id, by string, now time.Time, group string) fleet.Operation {
	op := operation.New(id, by, now, fleet.OperationAdopt, []string{group})
	op.Added = op.Groups
	return op
}

func group(op fleet.Operation) string { return strings.Join(op.Groups, ", ") }

// differsFromShown describes how the group differs from what the operator confirmed, if at all.
func differsFromShown(state fleet.State, op fleet.Operation) string {
	name := group(op)
	marks, marked := state.Spec.Adopt[name]
	if _, recorded := state.Groups[name]; recorded || !marked {
		return ""
	}
	g, _ := state.Spec.Spec.Group(name)
	if _, same := adopt.Still(state, g, marks); same {
		return ""
	}
	return assess.Group(state, name).Reason
}

func next(state fleet.State, op fleet.Operation, _ operation.Options) (operation.Step, bool) {
	name := group(op)
	if _, marked := state.Spec.Adopt[name]; !marked {
		return operation.Finish(state, op, true, "the spec no longer marks the group for adoption")
	}
	if _, recorded := state.Groups[name]; recorded {
		return operation.Finish(state, op, false, "each instance of "+name+" moves to redfleet's unit and directory at its next restart; "+
			"to move them all without downtime, run: redfleet restart "+name)
	}
	if operation.Begun(op) {
		return operation.Wait(op, assess.Group(state, name).Reason)
	}
	return operation.Advance(state, op, fleet.OperationRunning, "")
}
