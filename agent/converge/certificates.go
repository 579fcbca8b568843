package converge

import "github.com/redfleet/redfleet/internal/fleet"

// recertify ends a sentinel that is due for another certificate, which only a start gives it: in its turn, or
// at once where nobody takes the one that it has.
func recertify(g *fleet.InstanceGoal, in Instance, steps []Step) []Step {
	c := in.Certificate
	if c == nil || !c.Due || c.Problem != "" || g.Kind != fleet.KindSentinel || refuse(g, in) != "" {
		return steps
	}
	switch {
	case c.Refused != "":
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "its certificate " + c.Refused}}
	case g.Recertify && spare(g, in.Sentinel) && !in.Passwords.FailsOver:
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "a sentinel takes another certificate, and forgets one that was revoked, only at its start"}}
	}
	return steps
}
