package fleet

import (
	"cmp"
	"slices"
)

// TLSStage is a group's position between plaintext and TLS. A group moves one stage at a time, once
// every instance has reached the current one. Adjacent stages can connect to each other.
type TLSStage string

// The stages, from plaintext to TLS. A spec can set off, both or on.
const (
	// TLSOff uses plaintext only.
	TLSOff TLSStage = "off"
	// TLSPrepared opens a second port with TLS on each server, which redfleet does not use yet.
	TLSPrepared TLSStage = "prepared"
	// TLSBoth moves redfleet and the proxies to the second port. The main ports stay plaintext.
	TLSBoth TLSStage = "both"
	// TLSReady makes redfleet and the proxies expect either protocol on the main ports.
	TLSReady TLSStage = "ready"
	// TLSSwitched enables TLS on the main ports and closes the second. Existing connections stay.
	TLSSwitched TLSStage = "switched"
	// TLSOn uses TLS only.
	TLSOn TLSStage = "on"
)

// TLSStages returns all stages, from plaintext to TLS.
func TLSStages() []TLSStage {
	return []TLSStage{TLSOff, TLSPrepared, TLSBoth, TLSReady, TLSSwitched, TLSOn}
}

// rung returns the index of s in Stages; "" counts as off.
func (s TLSStage) rung() int { return slices.Index(TLSStages(), cmp.Or(s, TLSOff)) }

// From reports whether s is at or beyond other.
func (s TLSStage) From(other TLSStage) bool { return s.rung() >= other.rung() }

// Towards returns the next stage from s to end.
func (s TLSStage) Towards(end TLSStage) TLSStage {
	return TLSStages()[s.rung()+cmp.Compare(end.rung(), s.rung())]
}

// TLSOffset gives the port for TLS in mode `both` and during a change of mode.
// Used by: clients, nodes, proxies, coordinators.
// Setting: `tls_port`.
const TLSOffset = 500

// UsesTLS reports whether the spec enables TLS.
func (g GroupSpec) UsesTLS() bool { return g.TLS.From(TLSPrepared) }

// SecondPort returns the TLS port used while the main port is plaintext. In a cluster, it belongs
// to a node's first instance.
func (g GroupSpec) SecondPort() int { return cmp.Or(g.TLSPort, g.Port+TLSOffset) }

// OperationTLS moves serving groups to the spec's tls setting.
const OperationTLS OperationKind = "change-tls"

// ForcePlaintextClients lets an OperationTLS lock out plaintext clients.
const ForcePlaintextClients = "clear-clients"

// TLSReport is an instance's progress through the stages.
type TLSReport struct {
	// TLSMode is the last observed mode.
	TLSMode
	// Waits explains why the goal's mode is not reached yet. See WaitsCode for Code.
	Waits string `json:"waits,omitempty"`
	Code  Code   `json:"waits_code,omitempty"`
	// ClearClients lists some hosts with plaintext connections, at TLSReady.
	ClearClients []string `json:"clear_clients,omitempty"`
}

// TLSMode is a group's TLS mode, zero if it never had TLS. Addresses are the same at every stage;
// redis.Network.Over selects the port and protocol.
type TLSMode struct {
	Stage TLSStage `json:"stage"`
	// Step counts stage changes, to order two values.
	Step int `json:"step"`
	// Shift is the offset of the second port.
	Shift int `json:"shift,omitempty"`
	// SentinelPort is the sentinels' only port. The group record omits it.
	SentinelPort int `json:"sentinel_port,omitempty"`
}

// InitialTLSMode returns the TLS mode of a newly created group.
func (g GroupSpec) InitialTLSMode() TLSMode {
	if !g.UsesTLS() {
		return TLSMode{}
	}
	return TLSMode{Stage: g.TLS, Step: 1, Shift: g.SecondPort() - g.Port}
}

// Certified reports whether the instances need certificates.
func (m TLSMode) Certified() bool { return m.Stage.From(TLSPrepared) }

// Secure reports whether connections to servers use TLS. Reconnect when it changes: plaintext
// connections count as clients that would be locked out, and are closed at the last stage.
func (m TLSMode) Secure() bool { return m.Stage.From(TLSBoth) }

// Switched reports whether the main ports should use TLS.
func (m TLSMode) Switched() bool { return m.Stage.From(TLSSwitched) }

// Either reports whether the main ports may currently use either protocol.
func (m TLSMode) Either() bool { return m.Stage == TLSReady || m.Stage == TLSSwitched }

// HasSecond reports whether the second port may be open.
func (m TLSMode) HasSecond() bool { return m.Certified() && m.Stage != TLSOn }

// Recorded returns m as stored in the group record.
func (m TLSMode) Recorded() TLSMode {
	m.SentinelPort = 0
	return m
}

// TLSStatus is a group's TLS in an assessment.
type TLSStatus struct {
	Stage TLSStage `json:"stage"`
	// Port is the servers' TLS port; in a cluster, each node's first.
	Port int `json:"port"`
}

// Status returns the TLS status for a group with the given main port, or nil without TLS.
func (m TLSMode) Status(port int) *TLSStatus {
	switch {
	case m.Switched():
		return &TLSStatus{m.Stage, port}
	case m.Certified():
		return &TLSStatus{m.Stage, port + m.Shift}
	}
	return nil
}

// Into returns g with the TLS settings closest to m.
func (m TLSMode) Into(g GroupSpec) GroupSpec {
	switch {
	case m.Switched():
		g.TLS = TLSOn
	case m.Certified():
		g.TLS = TLSBoth
	}
	if m.Certified() && m.Shift != TLSOffset {
		g.TLSPort = g.Port + m.Shift
	}
	return g
}

// Second returns a server's address with its second port.
func (m TLSMode) Second(server Addr) Addr {
	return Addr{Host: server.Host, Port: server.Port + m.Shift}
}

// TLSMode returns the latest TLS mode in the group's goals.
func (st State) TLSMode(group string) (tlsMode TLSMode) {
	id := st.Groups[group].ID
	for _, goal := range st.Goals {
		for i := range goal.Instances {
			if g := &goal.Instances[i]; g.Group == group && g.GroupID == id && g.Assigned == Running && g.TLS.Step > tlsMode.Step {
				tlsMode = g.TLS
			}
		}
	}
	return tlsMode
}

func (v *validator) tls(path string, g GroupSpec) {
	if g.TLS != "" {
		v.oneOf(path+".tls", "tls", string(g.TLS), []string{string(TLSOff), string(TLSBoth), string(TLSOn)})
	}
	if g.TLSPort != 0 {
		v.port(path+".tls_port", g.TLSPort)
	}
	if v.siteTLS(path, g); !g.UsesTLS() {
		return
	}
	if last := g.SecondPort() + g.PerNode() - 1; last > 65535 && g.TLSPort <= 65535 {
		v.errorf(path+".tls_port", "the servers' second port, for TLS alongside plaintext, would be %d; set a lower tls_port", last)
	}
}

// CannotJoin returns why a node's agent, engine or modules do not allow it to join the group, or "".
func (g Group) CannotJoin(spec GroupSpec, r Report) string {
	onlySentinel := slices.Contains(spec.Sentinel.Nodes, r.Node) && !slices.Contains(spec.Nodes, r.Node)
	has := "TLS"
	switch {
	case r.Node == "":
		return ""
	case r.LacksModules(spec.Modules) != "" && !onlySentinel:
		return r.LacksModules(spec.Modules)
	case spec.WhyTooOld(r) != "":
		return spec.WhyTooOld(r)
	case spec.IsSynchronous():
		has = "synchronous durability"
	case g.TLS.Certified() || spec.UsesTLS():
	case g.UserList.Any() || spec.NeedsUsers():
		has = "users"
	default:
		return ""
	}
	if version, _ := r.Engine(spec.EngineSpec()); !HasUsers(version) {
		return "the group has " + has + ", so it needs Redis 7.0 or Valkey, but Redis 6 is on " + r.Node + ": upgrade it first"
	}
	return ""
}
