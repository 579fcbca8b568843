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
		Name: fleet.OperationRotate, Next: next, Own: recoverLostState, Words: describe, KeepsSpec: true, Phases: phases,
	}, {
		Name: fleet.OperationRotateUser, Next: next, Words: describe, KeepsSpec: true, Phases: phases,
	}, {
		Name: fleet.OperationRekey, Next: rekey, KeepsSpec: true, Phases: []fleet.OperationPhase{fleet.OperationRunning},
		Words: func(r fleet.Operation) string { return "fleet key rotation to " + r.Rotation.Recipient },
	}, {
		Name: fleet.OperationNodeKeys, Next: prepare, Own: startSealing, KeepsSpec: true, Phases: []fleet.OperationPhase{fleet.OperationRunning},
		Words: describeNodeKeys,
	}}
}

func describe(r fleet.Operation) string {
	whose := r.Rotation.Whose(strings.Join(r.Groups, ", "))
	if r.Rotation.Back {
		return "password rollback for " + whose
	}
	return "password rotation for " + whose
}

func serves(w fleet.State, group string) bool {
	_, named := w.Spec.Spec.Group(group)
	return named && w.Groups[group].Phase == fleet.PhaseServing
}

func next(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := strings.Join(r.Groups, ", ")
	if !serves(w, group) {
		return operation.Finish(w, r, true, "group "+group+" is not serving")
	}
	sec, err := o.Secrets.Of(group)
	if err != nil {
		return operation.Wait(r, err.Error())
	}
	if waits := whyAhead(w, only(group)); waits != "" {
		return operation.Wait(r, waits)
	}
	if !operation.Begun(r) {
		return begin(w, r, sec, o)
	}
	whole := sec
	sec, found := whole.OfUser(r.Rotation.User)
	if !found {
		return operation.Finish(w, r, false, r.Rotation.Whose(group)+" no longer has a password")
	}
	if waits := awaited(w, r, group); waits != "" {
		return waitForNodes(w, r, waits, nodesBehind(w, only(group)))
	}
	grace := r.Rotation.Grace.Std()
	if r.Rotation.User != "" {
		grace = max(grace, minUserGrace)
	}
	switch until := r.Since.Add(grace); {
	case sec.Next != "":
		sec.Sealed, sec.Next, sec.Former = sec.Next, "", sec.Sealed
		return change(w, r, fleet.OperationSwitching, whole.WithUser(r.Rotation.User, sec))
	case sec.Former != "" && r.Phase != fleet.OperationGrace:
		s, due := operation.Advance(w, r, fleet.OperationGrace, "")
		s.Events = append(s.Events, operation.Event(w, group, r, "clients of "+r.Rotation.Whose(group)+" have "+r.Rotation.Grace.String()+" to switch to the current password",
			"every instance now accepts both passwords: operation "+r.ID))
		return s, due
	case sec.Former != "" && w.Now.Before(until):
		return operation.Wait(r, "two passwords are valid until "+until.UTC().Format(time.DateTime)+" UTC")
	case sec.Former != "":
		sec.Former, sec.Back, sec.Grace = "", false, 0
		return change(w, r, fleet.OperationClosing, whole.WithUser(r.Rotation.User, sec))
	case r.Phase != fleet.OperationWatching:
		return operation.Advance(w, r, fleet.OperationWatching, "")
	case w.Now.Sub(r.Since) < watchDuration:
		return operation.Wait(r, "watching for failed logins")
	}
	return finish(w, r, group)
}

// begin starts a rotation, taking over any earlier one.
func begin(w fleet.State, r fleet.Operation, whole fleet.Secret, o operation.Options) (operation.Step, bool) {
	if why := Refused(w, whole, r.Rotation); why != "" {
		return operation.Finish(w, withoutPassword(r), true, why+"; nothing was changed")
	}
	r, ended := takeOver(w, r)
	sec, _ := whole.OfUser(r.Rotation.User)
	sec.Grace = r.Rotation.Grace
	s, _ := operation.Advance(w, r, phaseOf(sec), "")
	switch {
	case r.Rotation.Sealed != "":
		sec.Next = r.Rotation.Sealed
		sealed, err := o.Secrets.Reseal(whole.WithUser(r.Rotation.User, sec), sec.Recipient) // the key may have been rotated since the request
		if err != nil {
			return operation.Wait(r, err.Error())
		}
		s, _ = change(w, withoutPassword(r), fleet.OperationAccepting, sealed)
	case r.Rotation.Back:
		if sec.Former != "" { // all instances accept both, so either may be used
			sec.Sealed, sec.Next = sec.Former, sec.Sealed
		}
		sec.Next, sec.Former, sec.Back = "", sec.Next, true
		s, _ = change(w, r, fleet.OperationSwitching, whole.WithUser(r.Rotation.User, sec))
	default:
		s.Requests[0].Rotation.Back = sec.Back
	}
	s.Requests = append(s.Requests, ended...)
	s.Events = append(s.Events, operation.Event(w, sec.Group, r, describe(s.Requests[0])+" started", r.By+" requested operation "+r.ID))
	return s, true
}

func withoutPassword(r fleet.Operation) fleet.Operation {
	r.Rotation.Sealed = ""
	return r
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
func earlierRotations(w fleet.State, kind fleet.OperationKind, groups []string, user string) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(w), func(r fleet.Operation) bool {
		return r.Kind != kind || !operation.Begun(r) || kind != fleet.OperationRekey && !slices.Equal(r.Groups, groups) || r.Rotation.User != user
	})
}

// takeOver ends the earlier rotations and adds the nodes that they excluded to r.
func takeOver(w fleet.State, r fleet.Operation) (_ fleet.Operation, ended []fleet.Operation) {
	for _, other := range earlierRotations(w, r.Kind, r.Groups, r.Rotation.User) {
		r.Rotation.Without = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Rotation.Without, other.Rotation.Without))))
		s, _ := operation.Finish(w, other, false, "operation "+r.ID+" took over")
		ended = append(ended, s.Requests...)
	}
	return r, ended
}

// change advances to phase and writes sec as a new version.
func change(w fleet.State, r fleet.Operation, phase fleet.OperationPhase, sec fleet.Secret) (operation.Step, bool) {
	s, due := operation.Advance(w, r, phase, "")
	sec.Version++
	sec.Changed = sec.Version
	put(&s, w, sec)
	return s, due
}

// put writes a secret together with the record from which the goals get its version.
func put(s *operation.Step, w fleet.State, sec fleet.Secret) {
	rec := w.Groups[sec.Group]
	rec.CredentialsVersion, rec.TwoPasswords, rec.Roster = sec.Version, sec.Second() != "", sec.Users.UserList()
	rec.Machines = sec.Machines
	s.Groups, s.Secrets = append(s.Groups, rec), append(s.Secrets, sec)
}

func finish(w fleet.State, r fleet.Operation, group string) (operation.Step, bool) {
	outcome := r.Rotation.Whose(group) + " has one password; no failed logins since the change"
	if hosts := failedLogins(w, group); len(hosts) > 0 {
		outcome = r.Rotation.Whose(group) + " has one password; logins have since failed from " + strings.Join(hosts, ", ")
	}
	if away := nodesBehind(w, only(group)); len(away) > 0 {
		outcome += "; skipped until their agents reach Consul: " + strings.Join(away, ", ")
	}
	s, due := operation.Finish(w, r, false, outcome)
	s.Events = append(s.Events, operation.Event(w, group, r, describe(r)+" completed (operation "+r.ID+")", outcome))
	return s, due
}
