// Package trouble says what in a fleet needs a person: the cause, and not each check that fails by it.
// What an operation or a drain explains is no trouble.
//
// It is pure, and knows one moment. How long a trouble has to last is for the alert rules to say
// (packaging/prometheus/alerts.yml), which have one alert for each kind.
package trouble

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/verdict"
)

// Kind names a trouble. Its alert has that name after "Redfleet".
type Kind string

// The kinds; docs/reference/alerts.md says when each is found.
const (
	NoLeader           Kind = "NoLeader"
	RecordsWrong       Kind = "RecordsWrong"
	OperationHalted    Kind = "OperationHalted"
	NotFormed          Kind = "NotFormed"
	NoMaster           Kind = "NoMaster"
	SlotsUnserved      Kind = "SlotsUnserved"
	QuorumLost         Kind = "QuorumLost"
	WritesRefused      Kind = "WritesRefused"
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
	CheckFails         Kind = "CheckFails"
	ProxyGone          Kind = "ProxyGone"
	ProxyAstray        Kind = "ProxyAstray"
	BackupFailing      Kind = "BackupFailing"
	BackupLate         Kind = "BackupLate"
	CertificateEnds    Kind = "CertificateEnds"
)

// Trouble has names alone, and no sentence: it stays the same for as long as its cause does.
type Trouble struct {
	Kind        Kind
	Group, Node string
	// Unit is the instance's in systemd, Operation the id of one.
	Unit, Operation, Proxy string
	// ByHand: a setting that somebody changed on the server is the cause.
	ByHand bool
}

// Find gives the troubles of a fleet. Groups are the verdicts on w, with their proxies.
func Find(w fleet.World, groups []fleet.Assessment) (out []Trouble) {
	if w.Leader != nil && *w.Leader == "" {
		out = append(out, Trouble{Kind: NoLeader})
	}
	if verdict.Foreign(w) != "" || len(w.Problems) > 0 {
		out = append(out, Trouble{Kind: RecordsWrong})
	}
	if w.Spec == nil || w.Control == nil {
		return out
	}
	var open []fleet.Request
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		if r := w.Requests[id]; r.Phase != fleet.RequestDone {
			open = append(open, r)
		}
	}
	parts := w.Parts()
	for _, a := range groups {
		if _, wanted := w.Spec.Spec.Group(a.Name); wanted { // else it is being removed
			out = append(out, ofGroup(w, parts, a, open)...)
			out = append(out, backups(a)...)
			if slices.ContainsFunc(a.Certificates, func(c fleet.CertificateStatus) bool { return c.Soon }) {
				out = append(out, Trouble{Kind: CertificateEnds, Group: a.Name})
			}
		}
	}
	return append(out, halted(w, open, out)...)
}

func ofGroup(w fleet.World, parts fleet.Parts, a fleet.Assessment, open []fleet.Request) []Trouble {
	if w.Groups[a.Name].Phase != fleet.PhaseServing || a.State == fleet.GroupForming {
		return []Trouble{{Kind: NotFormed, Group: a.Name}}
	}
	g := group{w: w, a: a, work: workIn(w, a.Name, open)}
	if len(g.failing()) == 0 {
		return g.proxies()
	}
	g.now = assess.Cluster(parts.Of(a.Name), a.Name)
	// What stops the group, or its failovers, stands for all that is down in it, and for the proxies that find no master.
	if out := first(g.unserved, g.quorumLost); len(out) > 0 {
		return append(out, g.storage()...)
	}
	out := append(g.storage(), first(g.writesRefused, g.members)...)
	if len(out) == 0 {
		out = first(g.openSlots, g.drift, g.together, g.otherChecks)
	}
	return append(out, g.proxies()...)
}

// backups are a cause of their own, whatever else is wrong in the group: that is when they are needed.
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

func first(looks ...func() []Trouble) []Trouble {
	for _, look := range looks {
		if found := look(); len(found) > 0 {
			return found
		}
	}
	return nil
}

// halted names the groups in which an operation stands, or else all of its own.
func halted(w fleet.World, open []fleet.Request, found []Trouble) (out []Trouble) {
	for _, r := range open {
		mends := func(t Trouble) bool {
			return (t.Kind == SlotsUnserved || t.Kind == SlotsOpen) && slices.Contains(r.Groups, t.Group)
		}
		if !r.Halted || r.Kind == fleet.RequestRepair && slices.ContainsFunc(found, mends) {
			continue
		}
		groups := slices.DeleteFunc(slices.Clone(r.Groups), func(name string) bool { return rolling(w, name, r) == nil })
		if len(groups) == 0 {
			groups = r.Groups
		}
		if len(groups) == 0 {
			groups = []string{""}
		}
		for _, name := range groups {
			out = append(out, Trouble{Kind: OperationHalted, Group: name, Operation: r.ID})
		}
	}
	return out
}

// Heard tells whether a node's agent is there.
func Heard(w fleet.World, node string) bool { return w.Reports[node].Alive && w.Silence(node) == "" }

// Expected tells whether a proxy is to run: nobody has stopped it, and the node of its name is neither drained nor gone.
func Expected(w fleet.World, p fleet.ProxyStatus) bool {
	if p.State == string(fleet.ProxyStopped) || p.State == string(fleet.ProxyLeaving) {
		return false
	}
	return len(w.Goals[p.Name].Instances) == 0 || Heard(w, p.Name) && !w.Drained(p.Name)
}
