// Package trouble finds the problems in a fleet that need an operator. It reports causes rather
// than each failed check, and ignores what an operation or drain explains.
//
// It evaluates one snapshot and performs no I/O. The rules in packaging/prometheus/alerts.yml, one
// per kind, define how long a trouble must last.
package trouble

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Kind classifies a trouble. Its alert is named "Redfleet" + Kind.
type Kind string

// The kinds are documented in docs/reference/alerts.md.
const (
	NoLeader           Kind = "NoLeader"
	RecordsWrong       Kind = "RecordsWrong"
	OperationHalted    Kind = "OperationHalted"
	NotFormed          Kind = "NotFormed"
	NoMaster           Kind = "NoMaster"
	SlotsUnserved      Kind = "SlotsUnserved"
	QuorumLost         Kind = "QuorumLost"
	WritesRefused      Kind = "WritesRefused"
	WritesWaiting      Kind = "WritesWaiting"
	MemoryFull         Kind = "MemoryFull"
	PersistenceFailing Kind = "PersistenceFailing"
	NodeGone           Kind = "NodeGone"
	ServerDown         Kind = "ServerDown"
	SentinelDown       Kind = "SentinelDown"
	ReplicaLinkDown    Kind = "ReplicaLinkDown"
	ReplicaBehind      Kind = "ReplicaBehind"
	SlotsOpen          Kind = "SlotsOpen"
	Drift              Kind = "Drift"
	MastersTogether    Kind = "MastersTogether"
	ZoneRedundancyLost Kind = "ZoneRedundancyLost"
	CheckFails         Kind = "CheckFails"
	ProxyGone          Kind = "ProxyGone"
	ProxyAstray        Kind = "ProxyAstray"
	BackupFailing      Kind = "BackupFailing"
	BackupLate         Kind = "BackupLate"
	CertificateEnds    Kind = "CertificateEnds"
)

// Trouble identifies a problem. It has no message text, so it is stable while its cause lasts.
type Trouble struct {
	Kind        Kind
	Group, Node string
	// Unit is a systemd unit name, Operation an operation ID.
	Unit, Operation, Proxy string
	// ByHand is set if the cause is a manually changed setting.
	ByHand bool
}

// Find returns a fleet's troubles. groups are the assessments of state, including proxies.
func Find(state fleet.State, groups []fleet.Assessment) (out []Trouble) {
	if state.Leader != nil && *state.Leader == "" {
		out = append(out, Trouble{Kind: NoLeader})
	}
	if fleetstatus.WhyHalted(state) != "" || len(state.Problems) > 0 {
		out = append(out, Trouble{Kind: RecordsWrong})
	}
	if state.Spec == nil || state.Control == nil {
		return out
	}
	var open []fleet.Operation
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		if op := state.Operations[id]; op.Phase != fleet.OperationDone {
			open = append(open, op)
		}
	}
	parts := state.Parts()
	for _, a := range groups {
		if _, wanted := state.Spec.Spec.Group(a.Name); wanted { // else it is being removed
			out = append(out, ofGroup(state, parts, a, open)...)
			out = append(out, backups(a)...)
			if slices.ContainsFunc(a.Certificates, func(c fleet.CertificateStatus) bool { return c.Soon }) {
				out = append(out, Trouble{Kind: CertificateEnds, Group: a.Name})
			}
		}
	}
	return append(out, halted(state, open, out)...)
}

func ofGroup(state fleet.State, parts fleet.Parts, a fleet.Assessment, open []fleet.Operation) []Trouble {
	if state.Groups[a.Name].Phase != fleet.PhaseServing || a.State == fleet.GroupForming {
		return []Trouble{{Kind: NotFormed, Group: a.Name}}
	}
	g := group{state: state, a: a, work: workIn(state, a.Name, open)}
	if len(g.failing())+len(a.Indispensable) == 0 {
		return g.proxies()
	}
	g.now = assess.Cluster(parts.Of(a.Name), a.Name)
	if len(g.failing()) == 0 {
		return append(g.zonesAtRisk(), g.proxies()...)
	}
	// An outage or lost quorum subsumes the group's down instances and the proxies that find no
	// master.
	if out := first(g.unserved, g.quorumLost); len(out) > 0 {
		return append(out, g.storage()...)
	}
	out := append(g.storage(), first(g.writesRefused, g.members)...)
	if len(out) == 0 {
		out = append(first(g.openSlots, g.drift, g.colocatedMasters, g.otherChecks), g.zonesAtRisk()...)
	}
	return append(out, g.proxies()...)
}

// backups returns backup troubles. Other troubles never hide them, since backups matter most then.
func backups(a fleet.Assessment) []Trouble {
	switch b := a.Backup; {
	case b == nil || b.Every == 0:
	case b.Late:
		return []Trouble{{Kind: BackupLate, Group: a.Name}}
	case b.Error != "":
		return []Trouble{{Kind: BackupFailing, Group: a.Name}}
	}
	return nil
}

func first(finders ...func() []Trouble) []Trouble {
	for _, find := range finders {
		if found := find(); len(found) > 0 {
			return found
		}
	}
	return nil
}

// halted returns a trouble for each group that a halted operation was working on, or else for all
// its groups.
func halted(state fleet.State, open []fleet.Operation, found []Trouble) (out []Trouble) {
	for _, op := range open {
		needsRepair := func(t Trouble) bool {
			return (t.Kind == SlotsUnserved || t.Kind == SlotsOpen) && slices.Contains(op.Groups, t.Group)
		}
		if !op.Halted || op.Kind == fleet.OperationRepair && slices.ContainsFunc(found, needsRepair) {
			continue
		}
		groups := slices.DeleteFunc(slices.Clone(op.Groups), func(name string) bool { return rolling(state, name, op) == nil })
		if len(groups) == 0 {
			groups = op.Groups
		}
		if len(groups) == 0 {
			groups = []string{""}
		}
		for _, name := range groups {
			out = append(out, Trouble{Kind: OperationHalted, Group: name, Operation: op.ID})
		}
	}
	return out
}

// IsOnline reports whether a node's agent is online.
func IsOnline(state fleet.State, node string) bool {
	return state.Reports[node].Alive && state.WhyUnresponsive(node) == ""
}

// Expected reports whether a proxy should be running: it was not stopped, and the node of the same
// name is neither drained nor offline.
func Expected(state fleet.State, p fleet.ProxyStatus) bool {
	if p.State == string(fleet.ProxyStopped) || p.State == string(fleet.ProxyLeaving) {
		return false
	}
	return len(state.Goals[p.Name].Instances) == 0 || IsOnline(state, p.Name) && !state.Drained(p.Name)
}
