package fleet

import (
	"cmp"
	"slices"
)

// Stage is how far a group is on its way between clear and TLS. It goes one stage at a time, and the next
// one begins when every instance has the last. Who goes by one stage reaches an instance at either of its neighbours.
type Stage string

// The stages, from clear to TLS. A spec can name off, both and on.
const (
	// TLSOff: all is clear.
	TLSOff Stage = "off"
	// TLSPrepared: each server has TLS on a second port, which redfleet does not use.
	TLSPrepared Stage = "prepared"
	// TLSBoth: redfleet and the proxies use it. The group's own ports still speak clear.
	TLSBoth Stage = "both"
	// TLSReady: they still do, and redfleet and the proxies expect either on them.
	TLSReady Stage = "ready"
	// TLSSwitched: they speak TLS, and the second port is closed. Connections from before stay.
	TLSSwitched Stage = "switched"
	// TLSOn: nothing is clear.
	TLSOn Stage = "on"
)

// Stages are all of them, from clear to TLS.
func Stages() []Stage {
	return []Stage{TLSOff, TLSPrepared, TLSBoth, TLSReady, TLSSwitched, TLSOn}
}

// rung is its place among Stages; none is off.
func (s Stage) rung() int { return slices.Index(Stages(), cmp.Or(s, TLSOff)) }

// From tells whether it is that stage, or one nearer to TLS.
func (s Stage) From(other Stage) bool { return s.rung() >= other.rung() }

// Towards is the next stage on the way to another one.
func (s Stage) Towards(end Stage) Stage {
	return Stages()[s.rung()+cmp.Compare(end.rung(), s.rung())]
}

// TLSOffset is what the second port adds to a server's own, where the spec names none.
const TLSOffset = 500

// UsesTLS: the spec asks for some.
func (g GroupSpec) UsesTLS() bool { return g.TLS.From(TLSPrepared) }

// SecondPort is where a server has TLS while its own port speaks clear. In a cluster it is that of a node's first instance.
func (g GroupSpec) SecondPort() int { return cmp.Or(g.TLSPort, g.Port+TLSOffset) }

// WithTLSOf is the group with tls and tls_port as another has them.
func (g GroupSpec) WithTLSOf(other GroupSpec) GroupSpec {
	g.TLS, g.TLSPort = other.TLS, other.TLSPort
	return g
}

// RequestTLS brings groups that serve to the tls of the spec.
const RequestTLS RequestKind = "change-tls"

// ForceClearClients lets it lock out the clients that are connected in clear.
const ForceClearClients = "clear-clients"

// TLSReport is how far an instance is.
type TLSReport struct {
	// Way is the last that it was seen to have.
	Way
	// Waits says why it does not have its goal's yet.
	Waits string `json:"waits,omitempty"`
	// ClearClients are some hosts that are connected to it in clear, at the stage ready.
	ClearClients []string `json:"clear_clients,omitempty"`
}

// Way is how the instances of a group are reached. Their addresses are the same at every stage; redis.Network.Over
// finds port and protocol. It is zero for a group that never had TLS.
type Way struct {
	Stage Stage `json:"stage"`
	// Step counts the stages that the group has been at, so that the later of two is known.
	Step int `json:"step"`
	// Shift is what the second port adds to a server's own.
	Shift int `json:"shift,omitempty"`
	// SentinelPort is that of the group's sentinels, which have no second one. The group's record leaves it out.
	SentinelPort int `json:"sentinel_port,omitempty"`
}

// FirstWay is that of a group that is made by this spec.
func (g GroupSpec) FirstWay() Way {
	if !g.UsesTLS() {
		return Way{}
	}
	return Way{Stage: g.TLS, Step: 1, Shift: g.SecondPort() - g.Port}
}

// Certified: the instances need certificates.
func (w Way) Certified() bool { return w.Stage.From(TLSPrepared) }

// Secure: servers are spoken to by TLS. Who keeps connections makes them anew when this changes: clear ones
// count as those of clients that would be locked out, and are ended at the last stage.
func (w Way) Secure() bool { return w.Stage.From(TLSBoth) }

// Switched: the group's own ports are to speak TLS.
func (w Way) Switched() bool { return w.Stage.From(TLSSwitched) }

// Either: the group's own ports may speak one or the other just now.
func (w Way) Either() bool { return w.Stage == TLSReady || w.Stage == TLSSwitched }

// HasSecond: the second port is open, or may be.
func (w Way) HasSecond() bool { return w.Certified() && w.Stage != TLSOn }

// Recorded is what the group's record has of it.
func (w Way) Recorded() Way {
	w.SentinelPort = 0
	return w
}

// TLSStatus is a group's TLS in an assessment.
type TLSStatus struct {
	Stage Stage `json:"stage"`
	// Port is where its servers speak it; in a cluster the first one of each node.
	Port int `json:"port"`
}

// Status is that of a group at this port; nil where it has no TLS.
func (w Way) Status(port int) *TLSStatus {
	switch {
	case w.Switched():
		return &TLSStatus{w.Stage, port}
	case w.Certified():
		return &TLSStatus{w.Stage, port + w.Shift}
	}
	return nil
}

// Into is a spec that says what comes nearest to it.
func (w Way) Into(g GroupSpec) GroupSpec {
	switch {
	case w.Switched():
		g.TLS = TLSOn
	case w.Certified():
		g.TLS = TLSBoth
	}
	if w.Certified() && w.Shift != TLSOffset {
		g.TLSPort = g.Port + w.Shift
	}
	return g
}

// Second is a server's address with its second port.
func (w Way) Second(server Addr) Addr { return Addr{Host: server.Host, Port: server.Port + w.Shift} }

// Way is how a group is reached, by the latest of its goals.
func (w World) Way(group string) (way Way) {
	id := w.Groups[group].ID
	for _, goal := range w.Goals {
		for i := range goal.Instances {
			if g := &goal.Instances[i]; g.Group == group && g.GroupID == id && g.Assigned == Running && g.TLS.Step > way.Step {
				way = g.TLS
			}
		}
	}
	return way
}

// tls judges the keys that ask for it.
func (v *validator) tls(path string, g GroupSpec) {
	if g.TLS != "" {
		v.oneOf(path+".tls", "tls", string(g.TLS), []string{string(TLSOff), string(TLSBoth), string(TLSOn)})
	}
	if g.TLSPort != 0 {
		v.port(path+".tls_port", g.TLSPort)
	}
	if !g.UsesTLS() {
		return
	}
	if last := g.SecondPort() + g.PerNode() - 1; last > 65535 && g.TLSPort <= 65535 {
		v.errorf(path+".tls_port", "the servers' second port, for TLS beside clear, would be %d; set a tls_port that is lower", last)
	}
	if g.Site != nil {
		v.errorf(path+".tls", "a group with two sites cannot have TLS: each site trusts its own certificates alone; take tls or [group.site] out")
	}
}

// NeedsNewer ends the initial master, named or not, of a group that is made with TLS or users. It is no node then, so a
// coordinator that would make the group without them elects nobody.
const NeedsNewer = " (tls and users need a newer coordinator)"

// CannotJoin says why a node cannot get an instance of a group that has TLS or users, or is to; empty where it can.
func (g Group) CannotJoin(spec GroupSpec, r Report) string {
	has := "TLS"
	switch {
	case r.Node == "":
		return ""
	case g.TLS.Certified() || spec.UsesTLS():
	case g.Roster.Any() || spec.NeedsUsers():
		has = "users"
	default:
		return ""
	}
	switch version, _ := r.Engine(spec.EngineSpec()); {
	case !r.KnowsTLS:
		return "the group has " + has + ", and the agent on " + r.Node + " is of an older release: upgrade it first"
	case !HasUsers(version):
		return "the group has " + has + ", for which it needs Redis 7.0 or Valkey, and Redis 6 is on " + r.Node + ": upgrade it first"
	}
	return ""
}
