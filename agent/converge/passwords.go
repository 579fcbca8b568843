package converge

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Passwords holds the facts for password rotation.
type Passwords struct {
	// Changed is copied from the secret on disk, and is 0 before the first rotation.
	Changed int
	// Refused is set if the process rejects the group's password.
	Refused bool
	// FailsOver is set while the sentinel leads a failover, and so needs its connections.
	FailsOver bool
	// SetBack is set if manual changes to users must be reverted.
	SetBack bool
	// Separate is set if the group's sentinels were adopted with a separate password.
	Separate bool
	// LoadsDeniedWrites is set while a server loads data, and its AOF may hold writes that the default user is denied.
	// RewriteDue is set if a rewrite would remove them.
	LoadsDeniedWrites, RewriteDue bool
}

// NewlyDenied returns the entries of fleet.UserList.DeniedWrites for which the server's AOF has not been rewritten.
func (m Memory) NewlyDenied(denied []string) []string {
	done := strings.Fields(m.AOFLacks)
	return slices.DeleteFunc(slices.Clone(denied), func(name string) bool { return slices.Contains(done, name) })
}

// planPasswords plans applying the secret on disk once per change and once per process, since a process
// may have read its file just before a change.
func planPasswords(g *fleet.InstanceGoal, in Instance, others []Step) []Step {
	if in.Passwords.Separate && in.Passwords.Refused && g.Kind == fleet.KindSentinel && unmoved(g, in) &&
		g.Assigned == fleet.Running && blockedReason(g, in) == "" {
		return []Step{{Kind: AddPassword, Instance: g.ID, Reason: "it accepts only the password that it was adopted with"}}
	}
	// A server that has locked its agent out may have saved the password that was set manually.
	lockedOut := in.Passwords.Refused && g.Kind == fleet.KindRedis && (g.Settings > in.Memory.Settings || g.OnDrift == fleet.OnDriftRevert)
	untouched := in.Passwords.Changed == 0 && !lockedOut
	if untouched || g.Assigned != fleet.Running || blockedReason(g, in) != "" || unmoved(g, in) {
		return nil
	}
	if in.Passwords.RewriteDue {
		return []Step{{Kind: RewriteAOF, Instance: g.ID, Reason: "it may hold writes that default is now denied"}}
	}
	due := !HasPasswords(g, in) || lockedOut
	if in.Unit.State == fleet.UnitActive {
		ends := slices.ContainsFunc(others, func(s Step) bool { return s.Kind == Restart || s.Kind == EndStranded })
		listens := answers(g.Kind, in) && !in.Passwords.LoadsDeniedWrites || in.Passwords.Refused
		mayDiffer := due || in.Passwords.SetBack || in.Memory.PasswordsOf != in.Unit.Invocation
		due = mayDiffer && listens && !ends && !in.Passwords.FailsOver
	} else { // a sentinel can start from its file without the agent
		due = due && len(others) == 0 && in.Unit.State != fleet.UnitActivating
	}
	if !due {
		return nil
	}
	s := Step{Kind: SetPasswords, Instance: g.ID, Invocation: invocation(in), Reason: "the group's passwords or users were changed"}
	s.Again = in.Passwords.SetBack
	if s.Again {
		s.Reason = "the users were changed manually, and the spec sets on_drift = \"revert\""
	}
	return []Step{s}
}

// PasswordDrift returns the passwords of a running server that were changed manually. The values are placeholders
// (promise secrets-stay-secret).
func PasswordDrift(g *fleet.InstanceGoal, in Instance, requirepassOK, masterauthOK bool) (drift []fleet.Drifted) {
	if unmoved(g, in) || !HasPasswords(g, in) || in.Passwords.Changed > 0 && in.Memory.PasswordsOf != in.Unit.Invocation {
		return nil // a change of the passwords is pending
	}
	add := func(name string, ok bool) {
		if !ok {
			drift = append(drift, fleet.Drifted{Name: name, Is: "another password", Want: "the group's password"})
		}
	}
	add("requirepass", requirepassOK)
	add("masterauth", masterauthOK)
	return drift
}

// IsPassword reports whether d comes from PasswordDrift.
func IsPassword(d fleet.Drifted) bool { return d.Name == "requirepass" || d.Name == "masterauth" }

func invocation(in Instance) string {
	if in.Unit.State != fleet.UnitActive {
		return ""
	}
	return in.Unit.Invocation
}

// HasPasswords reports whether an instance has the passwords on disk, or is certain to get them at
// startup. The fence updates a stopped server's file. Passwords cannot change while an instance is unmoved.
func HasPasswords(g *fleet.InstanceGoal, in Instance) bool {
	if in.Memory.Passwords >= in.Passwords.Changed || unmoved(g, in) {
		return true
	}
	down := in.Unit.State != "" && in.Unit.State != fleet.UnitActive
	return down && (g.Kind == fleet.KindRedis || !in.Memory.Started)
}
