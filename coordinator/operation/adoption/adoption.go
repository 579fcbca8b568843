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
		Words: func(r fleet.Operation) string { return "adoption of group " + group(r) },
	}
}

// Made returns the operation to write along with the spec's adoption entry.
func Made(id, by string, now time.Time, group string) fleet.Operation {
	r := operation.New(id, by, now, fleet.OperationAdopt, []string{group})
	r.Added = r.Groups
	return r
}

func group(r fleet.Operation) string { return strings.Join(r.Groups, ", ") }

// differsFromShown describes how the group differs from what the operator confirmed, if at all.
func differsFromShown(w fleet.State, r fleet.Operation) string {
	name := group(r)
	marks, marked := w.Spec.Adopt[name]
	if _, recorded := w.Groups[name]; recorded || !marked {
		return ""
	}
	g, _ := w.Spec.Spec.Group(name)
	if _, same := adopt.Still(w, g, marks); same {
		return ""
	}
	return assess.Group(w, name).Reason
}

func next(w fleet.State, r fleet.Operation, _ operation.Options) (operation.Step, bool) {
	name := group(r)
	if _, marked := w.Spec.Adopt[name]; !marked {
		return operation.Finish(w, r, true, "the spec no longer marks the group for adoption")
	}
	if _, recorded := w.Groups[name]; recorded {
		return operation.Finish(w, r, false, "each instance of "+name+" moves to redfleet's unit and directory at its next restart")
	}
	if operation.Begun(r) {
		return operation.Wait(r, assess.Group(w, name).Reason)
	}
	return operation.Advance(w, r, fleet.OperationRunning, "")
}
