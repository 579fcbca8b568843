package converge

import "github.com/redfleet/redfleet/internal/fleet"

// recertify restarts a sentinel whose certificate is due, because sentinels load it only at
// startup. The sentinel waits for its turn unless its certificate is already rejected.
func recertify(g *fleet.InstanceGoal, in Instance, steps []Step) []Step {
	c := in.Certificate
	if c == nil || !c.Due || c.Problem != "" || g.Kind != fleet.KindSentinel || blockedReason(g, in) != "" {
		return steps
	}
	switch {
	case c.Refused != "":
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "its certificate " + c.Refused}}
	case g.Recertify && canSpareSentinel(g, in.Sentinel) && !in.Passwords.FailsOver:
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "a sentinel loads a new certificate, and drops a revoked one, only at startup"}}
	}
	return steps
}
