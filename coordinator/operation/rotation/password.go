// Package rotation implements the operations that change passwords, users, certificates and the
// fleet key.
//
// A password changes in three steps, each a new version of the group's secret: all instances accept
// the new password, then use it, then drop the old one. Each step waits until every instance has
// the previous one, so any two instances share a password (promise never-locked-out).
//
// These steps are the phases accepting, switching and, after grace, closing. Finally, watching
// collects failed logins for 5 s. The agent saves the configuration between the steps, so an instance
// always accepts the password in its own file. The phase follows from the agents' secret, so it
// survives the loss of Consul.
//
// New users are first validated by every node (judging) and then applied (setting). Internal users
// are added and removed in two steps, so that nothing logs in as a user that an instance lacks.
package rotation

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// minUserGrace lets proxies receive a user's new password, which the route carries only while the old one is valid.
// Filing a route and watching it can each be delayed, by 2 s in all.
const minUserGrace = 3 * time.Second

// watchDuration is how long a rotation watches for failed logins before it completes. Agents keep
// watching.
const watchDuration = 5 * time.Second

// Kinds returns the operations that rotate passwords and the fleet key, change users, and encrypt
// secrets for node keys.
func Kinds() operation.Kinds {
	phases := []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching, fleet.OperationGrace, fleet.OperationClosing, fleet.OperationWatching}
	return operation.Kinds{usersKind(), {
		Name: fleet.OperationRotate, Next: next, Own: recoverLostState, Describe: describe, KeepsSpec: true, Phases: phases,
	}, {
		Name: fleet.OperationRotateUser, Next: next, Describe: describe, KeepsSpec: true, Phases: phases,
	}, {
		Name: fleet.OperationRekey, Next: rekey, KeepsSpec: true, Phases: []fleet.OperationPhase{fleet.OperationRunning},
		Describe: func(op fleet.Operation) string { return "fleet key rotation to " + op.Rotation.Recipient },
	}, {
		Name: fleet.OperationNodeKeys, Next: prepare, Own: startSealing, KeepsSpec: true, Phases: []fleet.OperationPhase{fleet.OperationRunning},
		Describe: describeNodeKeys,
	}}
}

func describe(op fleet.Operation) string {
	whose := op.Rotation.Whose(strings.Join(op.Groups, ", "))
	if op.Rotation.Back {
		return "password rollback for " + whose
	}
	return "password rotation for " + whose
}

func serves(state fleet.State, group string) bool {
	_, named := state.Spec.Spec.Group(group)
	return named && state.Groups[group].Phase == fleet.PhaseServing
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := strings.Join(op.Groups, ", ")
	if !serves(state, group) {
		return operation.Finish(state, op, true, "group "+group+" is not serving")
	}
	sec, err := o.Secrets.Of(group)
	if err != nil {
		return operation.Wait(op, err.Error())
	}
	if waits := whyAhead(state, health.Members(state, group)); waits != "" {
		return operation.Wait(op, waits)
	}
	if !operation.Begun(op) {
		return begin(state, op, sec, o)
	}
	whole := sec
	sec, found := whole.OfUser(op.Rotation.User)
	if !found {
		return operation.Finish(state, op, false, op.Rotation.Whose(group)+" no longer has a password")
	}
	if waits := awaited(state, op, group); waits != "" {
		return waitForNodes(state, op, waits, nodesBehind(state, health.Members(state, group)))
	}
	grace := op.Rotation.Grace.Std()
	if op.Rotation.User != "" {
		grace = max(grace, minUserGrace)
	}
	switch until := op.Since.Add(grace); {
	case sec.Next != "":
		sec.Sealed, sec.Next, sec.Former = sec.Next, "", sec.Sealed
		return change(state, op, fleet.OperationSwitching, whole.WithUser(op.Rotation.User, sec))
	case sec.Former != "" && op.Phase != fleet.OperationGrace:
		s, due := operation.Advance(state, op, fleet.OperationGrace, "")
		s.Events = append(s.Events, operation.Event(state, group, op, "clients of "+op.Rotation.Whose(group)+" have "+op.Rotation.Grace.String()+" to switch to the current password",
			"every instance now accepts both passwords: operation "+op.ID))
		return s, due
	case sec.Former != "" && state.Now.Before(until):
		return operation.Wait(op, "two passwords are valid until "+until.UTC().Format(time.DateTime)+" UTC")
	case sec.Former != "":
		sec.Former, sec.Back, sec.Grace = "", false, 0
		return change(state, op, fleet.OperationClosing, whole.WithUser(op.Rotation.User, sec))
	case op.Phase != fleet.OperationWatching:
		return operation.Advance(state, op, fleet.OperationWatching, "")
	case state.Now.Sub(op.Since) < watchDuration:
		return operation.Wait(op, "watching for failed logins")
	}
	return finish(state, op, group)
}

// begin starts a rotation, taking over any earlier one.
func begin(state fleet.State, op fleet.Operation, whole fleet.Secret, o operation.Options) (operation.Step, bool) {
	if why := Refused(state, whole, op.Rotation); why != "" {
		return operation.Finish(state, withoutPassword(op), true, why+"; nothing was changed")
	}
	op, ended := takeOver(state, op)
	sec, _ := whole.OfUser(op.Rotation.User)
	sec.Grace = op.Rotation.Grace
	s, _ := operation.Advance(state, op, phaseOf(sec), "")
	switch {
	case op.Rotation.Sealed != "":
		sec.Next = op.Rotation.Sealed
		sealed, err := o.Secrets.Reseal(whole.WithUser(op.Rotation.User, sec), sec.Recipient) // the key may have been rotated since the request
		if err != nil {
			return operation.Wait(op, err.Error())
		}
		s, _ = change(state, withoutPassword(op), fleet.OperationAccepting, sealed)
	case op.Rotation.Back:
		if sec.Former != "" { // all instances accept both, so either may be used
			sec.Sealed, sec.Next = sec.Former, sec.Sealed
		}
		sec.Next, sec.Former, sec.Back = "", sec.Next, true
		s, _ = change(state, op, fleet.OperationSwitching, whole.WithUser(op.Rotation.User, sec))
	default:
		s.Operations[0].Rotation.Back = sec.Back
	}
	s.Operations = append(s.Operations, ended...)
	s.Events = append(s.Events, operation.Event(state, sec.Group, op, describe(s.Operations[0])+" started", op.By+" requested operation "+op.ID))
	return s, true
}

func withoutPassword(op fleet.Operation) fleet.Operation {
	op.Rotation.Sealed = ""
	return op
}

// phaseOf derives a rotation's phase from its secret.
func phaseOf(sec fleet.Secret) fleet.OperationPhase {
	switch sec.Second() {
	case "":
		return fleet.OperationClosing
	case sec.Next:
		return fleet.OperationAccepting
	}
	return fleet.OperationSwitching
}

// earlierRotations returns the running rotations of the same kind and the same password or key.
func earlierRotations(state fleet.State, kind fleet.OperationKind, groups []string, user string) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(state), func(op fleet.Operation) bool {
		sameGroups := kind == fleet.OperationRekey || slices.Equal(op.Groups, groups)
		return op.Kind != kind || !operation.Begun(op) || !sameGroups || op.Rotation.User != user
	})
}

// takeOver ends the earlier rotations and adds the nodes that they excluded to op.
func takeOver(state fleet.State, op fleet.Operation) (_ fleet.Operation, ended []fleet.Operation) {
	for _, other := range earlierRotations(state, op.Kind, op.Groups, op.Rotation.User) {
		op.Rotation.Without = slices.Compact(slices.Sorted(slices.Values(slices.Concat(op.Rotation.Without, other.Rotation.Without))))
		s, _ := operation.Finish(state, other, false, "operation "+op.ID+" took over")
		ended = append(ended, s.Operations...)
	}
	return op, ended
}

// change advances to phase and writes sec as a new version.
func change(state fleet.State, op fleet.Operation, phase fleet.OperationPhase, sec fleet.Secret) (operation.Step, bool) {
	s, due := operation.Advance(state, op, phase, "")
	sec.Version++
	sec.Changed = sec.Version
	put(&s, state, sec)
	return s, due
}

// put writes a secret together with the record from which the goals get its version.
func put(s *operation.Step, state fleet.State, sec fleet.Secret) {
	rec := state.Groups[sec.Group]
	rec.CredentialsVersion = sec.Version
	rec.TwoPasswords = sec.Second() != ""
	rec.UserList = sec.Users.UserList()
	rec.KeyNodes = sec.KeyNodes
	s.Groups, s.Secrets = append(s.Groups, rec), append(s.Secrets, sec)
}

func finish(state fleet.State, op fleet.Operation, group string) (operation.Step, bool) {
	outcome := op.Rotation.Whose(group) + " has one password; no failed logins since the change"
	if hosts := failedLogins(state, group); len(hosts) > 0 {
		outcome = op.Rotation.Whose(group) + " has one password; logins have since failed from " + strings.Join(hosts, ", ")
	}
	if away := nodesBehind(state, health.Members(state, group)); len(away) > 0 {
		outcome += "; skipped until their agents reach Consul: " + strings.Join(away, ", ")
	}
	s, due := operation.Finish(state, op, false, outcome)
	s.Events = append(s.Events, operation.Event(state, group, op, describe(op)+" completed (operation "+op.ID+")", outcome))
	return s, due
}
