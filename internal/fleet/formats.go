package fleet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Versions 0.1.0 and 0.2.0 stored these texts without codes, so they must stay unchanged. Only this file reads them.
const (
	// Unfit prefixes a message with CodePreflightFailed.
	Unfit = "preflight found errors"
	// EndsAtStart appears in a message with CodeCrashLoop.
	EndsAtStart = "it ends at each start"
	// NotReachable appears in a message with CodeUnreachable.
	NotReachable = "not reachable"
	// WaitsForMaster is the message with CodeWaitsForMaster.
	WaitsForMaster = "its master goes first"
	// GoalDiverged is the message with CodeGoalDiverged.
	GoalDiverged = "Consul was restored from an older snapshot and lacks this node's last goal; " +
		"the node keeps that goal until a coordinator has merged it (see redfleet events)"
	// ByAutoRepair and BySpreadMasters are the requesters with CodeAutoRepair and CodeSpreadMasters.
	ByAutoRepair    = "the coordinator"
	BySpreadMasters = "the coordinator, to bring masters apart"
	// BySystemd prefixes a requester with CodeUnitStopping, and ByOperation the ID of a parent operation.
	BySystemd   = "systemd on "
	ByOperation = "operation "

	plannedBy = "a planned failover was asked for"
)

func codeIf(matches bool, code Code) Code {
	if matches {
		return code
	}
	return ""
}

// ReasonCode returns the code of r.Reason.
func (r *InstanceReport) ReasonCode() Code {
	return cmp.Or(r.Code, codeIf(strings.HasPrefix(r.Reason, Unfit), CodePreflightFailed),
		codeIf(strings.Contains(r.Reason, EndsAtStart), CodeCrashLoop),
		codeIf(strings.Contains(r.Reason, "timeout"), CodeTimeout))
}

// ProblemCode returns the code of r.Problem.
func (r *Report) ProblemCode() Code {
	return cmp.Or(r.Code, codeIf(r.Problem == GoalDiverged, CodeGoalDiverged))
}

// ErrorCode returns the code of p.Error.
func (p PeerProbe) ErrorCode() Code {
	return cmp.Or(p.Code, codeIf(strings.Contains(p.Error, NotReachable), CodeUnreachable))
}

// WaitsCode returns the code of r.Waits.
func (r TLSReport) WaitsCode() Code {
	return cmp.Or(r.Code, codeIf(r.Waits == WaitsForMaster, CodeWaitsForMaster))
}

// WhatCode returns the code of e.What.
func (e *Event) WhatCode() Code {
	return cmp.Or(e.Code, codeIf(strings.HasPrefix(e.What, plannedBy), CodeSwitchoverRequested))
}

// EffectiveSeverity returns e.Severity, or its default. Up to 0.6.0, a failover's event does not say whether it was planned.
func (e *Event) EffectiveSeverity() Severity {
	if e.Kind == EventFailover {
		return cmp.Or(e.Severity, SeverityWarning)
	}
	return cmp.Or(e.Severity, SeverityInfo)
}

// ByCode returns the code of op.By.
func (op Operation) ByCode() Code {
	return cmp.Or(op.Code, codeIf(op.By == ByAutoRepair, CodeAutoRepair),
		codeIf(op.By == BySpreadMasters, CodeSpreadMasters),
		codeIf(strings.HasPrefix(op.By, BySystemd), CodeUnitStopping))
}

// OutcomeText returns op.Outcome without the prefix that earlier versions added, which repeats the phase.
func (op Operation) OutcomeText() string { return strings.TrimPrefix(op.Outcome, "done: ") }

// ParentID returns the ID of the operation that requested op, if any.
func (op Operation) ParentID() string {
	if id, ok := strings.CutPrefix(op.By, ByOperation); ok && op.Parent == "" {
		return id
	}
	return op.Parent
}

// MasterChange returns the change of master that e records, if any. Version 0.1.0 stores only the text.
func (e *Event) MasterChange() (m Move, ok bool) {
	if e.Move != nil {
		return *e.Move, e.Kind == EventFailover
	}
	if n, _ := fmt.Sscanf(e.What, "master is %s was %s", &m.To, &m.From); n == 2 {
		m.To = m.To[:len(m.To)-1]
	}
	return m, e.What == MasterChangeText(m.To, m.From)
}

// EffectiveMarks returns e.Marks. Up to 0.6.0, discarded writes have no mark, so it is derived from the texts.
func (e *Event) EffectiveMarks() []TraceEvent {
	amount, discarded := strings.CutPrefix(e.What, "a sync discarded about ")
	if !discarded || len(e.Marks) > 0 {
		return e.Marks
	}
	m := TraceEvent{At: e.At, Word: MarkDiscarded, Of: e.Node}
	_, _ = fmt.Sscan(amount, &m.Count) // the text always has a number
	_, m.Text, _ = strings.Cut(e.Why, "run on this node: ")
	return []TraceEvent{m}
}

// Releases up to 0.6.0 wrote these marks into InitialMaster, to keep even older coordinators from electing a master.
const (
	// securedSuffix follows the entry, even an empty one, of a group that was created with TLS, users or modules.
	securedSuffix = " (tls and users need a newer coordinator)"
	// standbyEntry is the entry of a standby.
	standbyEntry = "(none: a standby needs a newer coordinator)"
)

// Override returns the node that an operator chose as the group's initial master, or "".
func (r *SpecRecord) Override(group string) string {
	if node := strings.TrimSuffix(r.InitialMaster[group], securedSuffix); node != standbyEntry {
		return node
	}
	return ""
}

// UnmarshalJSON normalizes the node's address and host name with Host, because early releases stored
// them as configured.
func (r *Report) UnmarshalJSON(b []byte) error {
	type plain Report
	if err := json.Unmarshal(b, (*plain)(r)); err != nil {
		return err
	}
	r.Address, r.Hostname = Host(r.Address), Host(r.Hostname)
	return nil
}

// An agent of 0.6.0 reports these texts so that even older programs refuse an adoption that they would get wrong.
const (
	// NeedsNewerAdoption marks an instance with ACL users or TLS.
	NeedsNewerAdoption = "it has ACL users or TLS; to adopt it, upgrade this command and all coordinators"
	// NeedsHostnameAdoption marks an instance that announces a host name. Adoption relies on it.
	NeedsHostnameAdoption = "it announces a host name; to adopt it, upgrade this command and all coordinators"
	// NeedsClusterNameAdoption marks a cluster instance that redirects clients to host names.
	NeedsClusterNameAdoption = "it redirects to host names; to adopt it, upgrade this command and all coordinators"
	// NeedsUnitAdoption marks an instance with DroppedLimits, or with a further address in Bind.
	NeedsUnitAdoption = "it has its own addresses or unit limits; to adopt it, upgrade this command and all coordinators"
	// NarrowedByOlder is a warning about an instance that listens on all addresses.
	NarrowedByOlder = "it listens on all addresses of the host, and keeps them only if you adopt it with a newer redfleet command"
)

// Warnings returns Warned without the entry that is meant for older versions.
func (u Unmanaged) Warnings() []string {
	return slices.DeleteFunc(slices.Clone(u.Warned), func(why string) bool { return why == NarrowedByOlder })
}

// Refusals returns Refused without the entries that are meant for older versions.
func (u Unmanaged) Refusals() []string {
	return slices.DeleteFunc(slices.Clone(u.Refused), func(why string) bool {
		return why == NeedsNewerAdoption || why == NeedsHostnameAdoption || why == NeedsUnitAdoption ||
			why == NeedsClusterNameAdoption
	})
}
