package converge

import "github.com/redfleet/redfleet/internal/fleet"

// Steps that move a running server to the goal's TLS stage. Sentinels use Restart instead.
const (
	// SetTLS changes the listeners, and keeps open connections.
	SetTLS Kind = "set-tls"
	// EndClear closes the remaining plaintext connections.
	EndClear Kind = "end-clear"
)

// TLS compares a running instance with the goal's TLS stage.
type TLS struct {
	// Differs is set if the listeners do not match the goal.
	Differs bool
	// Switches is set if the main port must change protocol.
	Switches bool
	// MasterBehind is set if the master responds and has not switched yet.
	MasterBehind bool
	// Clients lists some hosts with plaintext clients, at the ready stage only.
	Clients []string
}

// Clear identifies the plaintext connections on a server's main port, which the engine does not
// report. Their client IDs are above After and, once the port uses TLS, at most Upto.
type Clear struct {
	// Of is the invocation that the range applies to.
	Of    string `json:"of"`
	After int64  `json:"after,omitempty"`
	Upto  int64  `json:"upto,omitempty"`
}

// For returns c if it applies to invocation, and otherwise a new range.
func (c Clear) For(invocation string) Clear {
	if c.Of != invocation {
		return Clear{Of: invocation}
	}
	return c
}

// Has reports whether a client ID is in the range.
func (c Clear) Has(id int64) bool { return id > c.After && (c.Upto == 0 || id <= c.Upto) }

// planTLS plans the next step toward the goal's TLS stage. The master switches first, and the others
// wait even if its agent is offline, because sentinels that cannot reach it would fail over. They
// do not wait for a master that is down.
func planTLS(g *fleet.InstanceGoal, in Instance) []Step {
	s := Step{Kind: SetTLS, Instance: g.ID, Invocation: in.Unit.Invocation, Switches: in.TLS.Switches, Reason: "the group's TLS stage is " + string(g.TLS.Stage)}
	switch {
	case in.TLS.MasterBehind, AtStage(g, in):
		return nil
	case g.Kind == fleet.KindSentinel:
		s.Kind = Restart
	case !in.TLS.Differs:
		s.Kind = EndClear
	}
	return []Step{s}
}

// AtStage reports whether a responding instance has completed the goal's TLS stage.
func AtStage(g *fleet.InstanceGoal, in Instance) bool {
	return !in.TLS.Differs && (g.TLS.Stage != fleet.TLSOn || in.Memory.Clear.For(in.Unit.Invocation).Upto == 0)
}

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
