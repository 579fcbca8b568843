// Package rotation has the operations that change secrets: a group's password, and the fleet's key.
//
// A password changes in three steps, each a new version of the group's secret: all instances accept
// the new one, then all show it, then the old one goes. A step is written only when each instance
// has the one before, so each pair of them shares a password (promise never-locked-out).
package rotation

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// watchFor is how long a rotation looks for failed logins before it ends. Agents go on with that.
const watchFor = 5 * time.Second

// Kinds are the rotation of a password, that of the key, and the sealing for machines' own keys.
func Kinds() operation.Kinds {
	return operation.Kinds{{
		Name: fleet.RequestRotate, Next: next, Own: own, Words: words, KeepsSpec: true,
		Phases: []fleet.RequestPhase{fleet.RequestAccepting, fleet.RequestSwitching, fleet.RequestGrace, fleet.RequestClosing, fleet.RequestWatching},
	}, {
		Name: fleet.RequestRekey, Next: rekey, KeepsSpec: true, Phases: []fleet.RequestPhase{fleet.RequestBegun},
		Words: func(r fleet.Request) string { return "all secrets are sealed for the key " + r.Rotation.Recipient },
	}, {
		Name: fleet.RequestMachineKeys, Next: prepare, Own: ownShare, KeepsSpec: true, Phases: []fleet.RequestPhase{fleet.RequestBegun},
		Words: machineWords,
	}}
}

func words(r fleet.Request) string {
	if r.Rotation.Back {
		return "group " + strings.Join(r.Groups, ", ") + " gets its old password back"
	}
	return "group " + strings.Join(r.Groups, ", ") + " gets a new password"
}

func serves(w fleet.World, group string) bool {
	_, named := w.Spec.Spec.Group(group)
	return named && w.Groups[group].Phase == fleet.PhaseServing
}

func next(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	group := strings.Join(r.Groups, ", ")
	if !serves(w, group) {
		return operation.Finish(w, r, true, "group "+group+" does not serve")
	}
	sec, err := o.Secrets.Of(group)
	if err != nil {
		return operation.Wait(r, err.Error())
	}
	if waits := ahead(w, only(group)); waits != "" {
		return operation.Wait(r, waits)
	}
	if !operation.Begun(r) {
		return begin(w, r, sec, o)
	}
	if waits := awaited(w, r, group); waits != "" {
		return operation.Wait(r, waits)
	}
	switch until := r.Since.Add(r.Rotation.Grace.Std()); {
	case sec.Next != "":
		sec.Sealed, sec.Next, sec.Former = sec.Next, "", sec.Sealed
		return change(w, r, fleet.RequestSwitching, sec)
	case sec.Former != "" && r.Phase != fleet.RequestGrace:
		s, due := operation.Advance(w, r, fleet.RequestGrace, "")
		s.Events = append(s.Events, operation.Event(w, group, r, "clients of group "+group+" have "+r.Rotation.Grace.String()+" to move to its password",
			"each instance accepts two now: operation "+r.ID))
		return s, due
	case sec.Former != "" && w.Now.Before(until):
		return operation.Wait(r, "two passwords are valid until "+until.UTC().Format(time.DateTime)+" UTC")
	case sec.Former != "":
		sec.Former, sec.Back, sec.Grace = "", false, 0
		return change(w, r, fleet.RequestClosing, sec)
	case r.Phase != fleet.RequestWatching:
		return operation.Advance(w, r, fleet.RequestWatching, "")
	case w.Now.Sub(r.Since) < watchFor:
		return operation.Wait(r, "looks for logins that fail")
	}
	return finish(w, r, group)
}

// begin takes over from the group's earlier rotation, if there is one.
func begin(w fleet.World, r fleet.Request, sec fleet.Secret, o operation.Options) (operation.Step, bool) {
	if why := Refused(w, sec, r.Rotation); why != "" {
		return operation.Finish(w, withoutPassword(r), true, why+"; nothing was changed")
	}
	r, ended := takeOver(w, r)
	sec.Grace = r.Rotation.Grace
	s, _ := operation.Advance(w, r, phaseOf(sec), "")
	switch {
	case r.Rotation.Sealed != "":
		sec.Next = r.Rotation.Sealed
		sealed, err := o.Secrets.Reseal(sec, sec.Recipient) // the key can have been rotated since it was asked for
		if err != nil {
			return operation.Wait(r, err.Error())
		}
		s, _ = change(w, withoutPassword(r), fleet.RequestAccepting, sealed)
	case r.Rotation.Back:
		if sec.Former != "" { // all accept both, so that each may show either
			sec.Sealed, sec.Next = sec.Former, sec.Sealed
		}
		sec.Next, sec.Former, sec.Back = "", sec.Next, true
		s, _ = change(w, r, fleet.RequestSwitching, sec)
	default:
		s.Requests[0].Rotation.Back = sec.Back
	}
	s.Requests = append(s.Requests, ended...)
	s.Events = append(s.Events, operation.Event(w, sec.Group, r, words(s.Requests[0]), r.By+" asked for it: operation "+r.ID))
	return s, true
}

func withoutPassword(r fleet.Request) fleet.Request {
	r.Rotation.Sealed = ""
	return r
}

// phaseOf is where a rotation stands by its secret.
func phaseOf(sec fleet.Secret) fleet.RequestPhase {
	switch sec.Second() {
	case "":
		return fleet.RequestClosing
	case sec.Next:
		return fleet.RequestAccepting
	}
	return fleet.RequestSwitching
}

// earlier are the rotations of a kind that have begun and are not done: of one group's password, or
// of the key.
func earlier(w fleet.World, kind fleet.RequestKind, groups []string) []fleet.Request {
	return slices.DeleteFunc(operation.Open(w), func(r fleet.Request) bool {
		return r.Kind != kind || !operation.Begun(r) || kind != fleet.RequestRekey && !slices.Equal(r.Groups, groups)
	})
}

// takeOver ends those, and gives r with the nodes that they went without.
func takeOver(w fleet.World, r fleet.Request) (_ fleet.Request, ended []fleet.Request) {
	for _, other := range earlier(w, r.Kind, r.Groups) {
		r.Rotation.Without = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Rotation.Without, other.Rotation.Without))))
		s, _ := operation.Finish(w, other, false, "operation "+r.ID+" took over")
		ended = append(ended, s.Requests...)
	}
	return r, ended
}

// change goes on to a phase with other passwords.
func change(w fleet.World, r fleet.Request, phase fleet.RequestPhase, sec fleet.Secret) (operation.Step, bool) {
	s, due := operation.Advance(w, r, phase, "")
	sec.Version++
	sec.Changed = sec.Version
	put(&s, w, sec)
	return s, due
}

// put writes a secret together with the record from which the goals get its version.
func put(s *operation.Step, w fleet.World, sec fleet.Secret) {
	rec := w.Groups[sec.Group]
	rec.CredentialsVersion, rec.TwoPasswords, rec.Machines = sec.Version, sec.Second() != "", sec.Machines
	s.Groups, s.Secrets = append(s.Groups, rec), append(s.Secrets, sec)
}

func finish(w fleet.World, r fleet.Request, group string) (operation.Step, bool) {
	outcome := "group " + group + " has one password; no login has failed since"
	if hosts := failedLogins(w, group); len(hosts) > 0 {
		outcome = "group " + group + " has one password; logins have failed since from " + strings.Join(hosts, ", ")
	}
	if away := behind(w, only(group)); len(away) > 0 {
		outcome += "; left out until the agent there reaches Consul: " + strings.Join(away, ", ")
	}
	s, due := operation.Finish(w, r, false, "done: "+outcome)
	s.Events = append(s.Events, operation.Event(w, group, r, "operation "+r.ID+" is done", outcome))
	return s, due
}
