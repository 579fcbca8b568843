package converge

import "github.com/redfleet/redfleet/internal/fleet"

// The steps that bring a running server to its goal's stage between clear and TLS. A sentinel gets there by a Restart.
const (
	// SetTLS changes its listeners. Open connections stay.
	SetTLS Kind = "set-tls"
	// EndClear ends the connections that its port took while it spoke clear.
	EndClear Kind = "end-clear"
)

// TLS is how a running instance stands to its goal's stage.
type TLS struct {
	// Differs: it does not listen as the goal says.
	Differs bool
	// Switches: its own port has to change between clear and TLS for that.
	Switches bool
	// MasterBehind: its master answers, and has not made that change.
	MasterBehind bool
	// Clients are some hosts with a client in clear; looked for at the stage ready.
	Clients []string
}

// Clear tells which connections to a server's own port are clear, since the engine does not: those with an id
// above After, and up to Upto once the port speaks TLS.
type Clear struct {
	// Of is the process that this holds for.
	Of    string `json:"of"`
	After int64  `json:"after,omitempty"`
	Upto  int64  `json:"upto,omitempty"`
}

// For is what holds for a process.
func (c Clear) For(invocation string) Clear {
	if c.Of != invocation {
		return Clear{Of: invocation}
	}
	return c
}

// Has tells whether a connection is among them.
func (c Clear) Has(id int64) bool { return id > c.After && (c.Upto == 0 || id <= c.Upto) }

// tls gives the next step towards the goal's stage. The master switches first. While its agent is away the others
// stay as they are, since sentinels that could not reach it would fail over beside it. One that is down is waited for by nobody.
func tls(g *fleet.InstanceGoal, in Instance) []Step {
	s := Step{Kind: SetTLS, Instance: g.ID, Invocation: in.Unit.Invocation, Switches: in.TLS.Switches, Reason: "the group's TLS is at the stage " + string(g.TLS.Stage)}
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

// AtStage: nothing is left to do for it on an instance that answers.
func AtStage(g *fleet.InstanceGoal, in Instance) bool {
	return !in.TLS.Differs && (g.TLS.Stage != fleet.TLSOn || in.Memory.Clear.For(in.Unit.Invocation).Upto == 0)
}
