package assess

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// ProblemKind classifies a problem. Its alert is named "Redfleet" + Kind.
type ProblemKind string

// The kinds are documented in docs/reference/alerts.md.
const (
	NoLeader           ProblemKind = "NoLeader"
	RecordsWrong       ProblemKind = "RecordsWrong"
	OperationHalted    ProblemKind = "OperationHalted"
	NotFormed          ProblemKind = "NotFormed"
	NoMaster           ProblemKind = "NoMaster"
	SlotsUnserved      ProblemKind = "SlotsUnserved"
	QuorumLost         ProblemKind = "QuorumLost"
	WritesRefused      ProblemKind = "WritesRefused"
	WritesWaiting      ProblemKind = "WritesWaiting"
	MemoryFull         ProblemKind = "MemoryFull"
	PersistenceFailing ProblemKind = "PersistenceFailing"
	NodeGone           ProblemKind = "NodeGone"
	ServerDown         ProblemKind = "ServerDown"
	SentinelDown       ProblemKind = "SentinelDown"
	ReplicaLinkDown    ProblemKind = "ReplicaLinkDown"
	ReplicaBehind      ProblemKind = "ReplicaBehind"
	SlotsOpen          ProblemKind = "SlotsOpen"
	Drift              ProblemKind = "Drift"
	MastersTogether    ProblemKind = "MastersTogether"
	ZoneRedundancyLost ProblemKind = "ZoneRedundancyLost"
	FailingCheck       ProblemKind = "CheckFails"
	ProxyGone          ProblemKind = "ProxyGone"
	ProxyAstray        ProblemKind = "ProxyAstray"
	BackupFailing      ProblemKind = "BackupFailing"
	BackupLate         ProblemKind = "BackupLate"
	CertificateEnds    ProblemKind = "CertificateEnds"
	DiskLow            ProblemKind = "DiskLow"
	ForkMemoryLow      ProblemKind = "ForkMemoryLow"
	MemoryHigh         ProblemKind = "MemoryHigh"
	DrainedNodeGone    ProblemKind = "DrainedNodeGone"
)

// These kinds are missing from Problems. Their rules use metrics of their own, which have the same conditions.
const (
	ConsulAway            ProblemKind = "ConsulAway"
	ConsulDegraded        ProblemKind = "ConsulDegraded"
	ConsulCertificateEnds ProblemKind = "ConsulCertificateEnds"
)

// Problem identifies a problem. It has no message text, so it is stable while its cause lasts.
type Problem struct {
	Kind        ProblemKind
	Group, Node string
	// Unit is a systemd unit name, Operation an operation ID.
	Unit, Operation, Proxy string
	// ByHand is set if the cause is a manually changed setting.
	ByHand bool
}

// Problems returns a fleet's faults, and the risks that lead to one. groups are the assessments of state, including proxies.
func Problems(state fleet.State, groups []fleet.Assessment) []Problem {
	out := Faults(state, groups)
	if state.Spec == nil || state.Control == nil {
		return out
	}
	parts := state.Parts()
	for _, g := range state.Spec.Spec.Groups {
		for _, risk := range risks(state, g.Name, parts.Nodes(g.Name)) {
			if !slices.Contains(out, risk) {
				out = append(out, risk)
			}
		}
	}
	return out
}

// ConsulProblems returns the problems of Consul as a coordinator sees it. h can be nil.
func ConsulProblems(h *fleet.ConsulHealth, coordinator string) (out []Problem) {
	if h != nil && h.Degraded() {
		out = append(out, Problem{Kind: ConsulDegraded})
	}
	if h != nil && h.Certificate != nil && h.Certificate.Soon {
		out = append(out, Problem{Kind: ConsulCertificateEnds, Node: coordinator})
	}
	return out
}

// Faults returns the problems of what has already gone wrong.
func Faults(state fleet.State, groups []fleet.Assessment) (out []Problem) {
	if state.Leader != nil && *state.Leader == "" {
		out = append(out, Problem{Kind: NoLeader})
	}
	if fleetstatus.WhyHalted(state) != "" || len(state.Problems) > 0 {
		out = append(out, Problem{Kind: RecordsWrong})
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
				out = append(out, Problem{Kind: CertificateEnds, Group: a.Name})
			}
		}
	}
	return append(out, halted(state, open, out)...)
}

func ofGroup(state fleet.State, parts fleet.Parts, a fleet.Assessment, open []fleet.Operation) []Problem {
	if state.Groups[a.Name].Phase != fleet.PhaseServing || a.State == fleet.GroupForming {
		return []Problem{{Kind: NotFormed, Group: a.Name}}
	}
	g := group{state: state, a: a, work: workIn(state, a.Name, open)}
	if len(g.failing())+len(a.Indispensable) == 0 {
		return g.proxies()
	}
	g.now = Cluster(parts.Of(a.Name), a.Name)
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

// backups returns backup problems. Other problems never hide them, since backups matter most then.
func backups(a fleet.Assessment) []Problem {
	switch b := a.Backup; {
	case b == nil || b.Every == 0:
	case b.Late:
		return []Problem{{Kind: BackupLate, Group: a.Name}}
	case b.Error != "":
		return []Problem{{Kind: BackupFailing, Group: a.Name}}
	}
	return nil
}

func first(finders ...func() []Problem) []Problem {
	for _, find := range finders {
		if found := find(); len(found) > 0 {
			return found
		}
	}
	return nil
}

// halted returns a problem for each group that a halted operation was working on, or else for all
// its groups.
func halted(state fleet.State, open []fleet.Operation, found []Problem) (out []Problem) {
	for _, op := range open {
		needsRepair := func(p Problem) bool {
			return (p.Kind == SlotsUnserved || p.Kind == SlotsOpen) && slices.Contains(op.Groups, p.Group)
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
			out = append(out, Problem{Kind: OperationHalted, Group: name, Operation: op.ID})
		}
	}
	return out
}

// Expected reports whether a proxy should be running: it was not stopped, and the node of the same
// name is neither drained nor offline.
func Expected(state fleet.State, p fleet.ProxyStatus) bool {
	if p.State == string(fleet.ProxyStopped) || p.State == string(fleet.ProxyLeaving) {
		return false
	}
	return len(state.Goals[p.Name].Instances) == 0 || health.IsOnline(state, p.Name) && !state.Drained(p.Name)
}
