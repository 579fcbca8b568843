package converge

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Passwords is what a rotation goes by.
type Passwords struct {
	// Changed is that of the secret on the node's disk; 0 for a group that was never rotated.
	Changed int
	// Refused: the process does not take the group's password.
	Refused bool
	// FailsOver: the sentinel leads a failover, for which it needs its connections.
	FailsOver bool
	// SetBack: somebody has changed its users, and the spec wants that undone.
	SetBack bool
}

// passwords brings the secret on the disk to an instance: once for each change, and once for each
// process, which can have read its file just before a change.
func passwords(g *fleet.InstanceGoal, in Instance, others []Step) []Step {
	if in.Passwords.Changed == 0 || g.Assigned != fleet.Running || refuse(g, in) != "" {
		return nil
	}
	due := !HasPasswords(g, in)
	if in.Unit.State == fleet.UnitActive {
		ends := slices.ContainsFunc(others, func(s Step) bool { return s.Kind == Restart || s.Kind == EndStranded })
		listens := answers(g.Kind, in) || in.Passwords.Refused
		due = (due || in.Passwords.SetBack || in.Memory.PasswordsOf != in.Unit.Invocation) && listens && !ends && !in.Passwords.FailsOver
	} else { // a sentinel starts from its own file, also without the agent
		due = due && len(others) == 0 && in.Unit.State != fleet.UnitActivating
	}
	if !due {
		return nil
	}
	s := Step{Kind: SetPasswords, Instance: g.ID, Invocation: invocation(in), Reason: "the group's passwords or users were changed"}
	if s.Again = in.Passwords.SetBack; s.Again {
		s.Reason = "they were changed by hand, and the spec says on_drift = \"revert\""
	}
	return []Step{s}
}

func invocation(in Instance) string {
	if in.Unit.State != fleet.UnitActive {
		return ""
	}
	return in.Unit.Invocation
}

// HasPasswords: the instance has those of the secret on the disk, or cannot start without getting
// them. The file of a server that is down is the fence's to write.
func HasPasswords(g *fleet.InstanceGoal, in Instance) bool {
	if in.Memory.Passwords >= in.Passwords.Changed {
		return true
	}
	down := in.Unit.State != "" && in.Unit.State != fleet.UnitActive
	return down && (g.Kind == fleet.KindRedis || !in.Memory.Started)
}
