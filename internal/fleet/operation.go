package fleet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// OperationKind is the type of an operation.
type OperationKind string

// The kinds of operation.
const (
	// OperationReplace removes a node from all its groups, optionally replacing it with another node
	// or a new host of the same name.
	OperationReplace OperationKind = "replace-node"
	// OperationRemove removes a group and keeps its data.
	OperationRemove OperationKind = "remove-group"
	// OperationRemake removes a group that never served after its spec was corrected or dropped. It
	// skips a group that has begun to serve.
	OperationRemake OperationKind = "remake-group"
	// OperationPurge deletes the data that a group left when it was removed.
	OperationPurge OperationKind = "purge-group"
	// OperationSettings applies changed directives to a serving group.
	OperationSettings OperationKind = "change-settings"
	// OperationReshape applies the spec's members, Sentinel settings and service name to a serving
	// group.
	OperationReshape OperationKind = "change-group"
	// OperationRollout performs a rolling restart of serving groups with the spec's directives.
	OperationRollout OperationKind = "rollout"
	// OperationFailover moves a group's master off a node without losing writes.
	OperationFailover OperationKind = "failover"
	// OperationDrain prepares a node for maintenance, and OperationUndrain reverts that.
	OperationDrain   OperationKind = "drain-node"
	OperationUndrain OperationKind = "undrain-node"
	// OperationAdopt takes over a running, manually built group.
	OperationAdopt OperationKind = "adopt-group"
	// OperationUnshare replaces an adopted group's shared sentinels with its own.
	OperationUnshare OperationKind = "leave-shared"
	// OperationRestore and OperationImport represent a command that copies data into a group.
	OperationRestore OperationKind = "restore"
	OperationImport  OperationKind = "import"
)

// OperationPhase is the progress of an operation.
type OperationPhase string

// DisplayName returns the name of p for text output. Records and JSON keep the value of p.
func (p OperationPhase) DisplayName() string {
	switch p {
	case OperationPending:
		return "pending"
	case OperationRunning:
		return "running"
	case OperationValidating:
		return "validating"
	case OperationApplying:
		return "applying"
	case OperationRemoving:
		return "removing"
	default:
		return string(p)
	}
}

// The phases of an operation. A phase ends only when its result is observed, so a new leader can
// resume it (promise resumable).
const (
	// OperationPending means submitted but not started.
	OperationPending OperationPhase = "made"
	// OperationLeaving means that the group records and goals list the new members. It lasts until
	// the node's instances are observed to be down.
	OperationLeaving OperationPhase = "leaving"
	// OperationForgetting makes the sentinels forget removed members, one at a time (hazard S5).
	OperationForgetting OperationPhase = "forgetting"
	// OperationSettling waits until all affected groups are verified.
	OperationSettling OperationPhase = "settling"
	// OperationRunning means in progress, for all kinds except OperationReplace.
	OperationRunning OperationPhase = "begun"
	// OperationSteering waits until the sentinels prefer a switchover's target.
	OperationSteering OperationPhase = "steering"
	// A rollout restarts its first server (OperationCanary), checks that it stays healthy
	// (OperationSoak), and then restarts the rest (OperationWaves).
	OperationCanary OperationPhase = "canary"
	OperationSoak   OperationPhase = "soak"
	OperationWaves  OperationPhase = "waves"
	// OperationDone is the final phase.
	OperationDone OperationPhase = "done"
)

// Operation is an operation and its progress. The operator creates the record and can pause it, or
// abort it before it starts. The leader writes everything else, so the operation survives a closed
// terminal. All writes use CAS.
type Operation struct {
	Format int           `json:"format" view:"always"`
	ID     string        `json:"id" view:"always"`
	Kind   OperationKind `json:"kind" view:"always"`
	By     string        `json:"by,omitempty" view:"always"`
	At     time.Time     `json:"at" view:"always"`
	// Code and Parent identify an automatic requester. See ByCode and ParentID.
	Code   Code   `json:"by_code,omitempty" view:"always"`
	Parent string `json:"parent,omitempty" view:"always"`
	// Node is the affected node. With is its replacement: empty for none, or equal to Node for a
	// new host of the same name.
	Node string `json:"node" view:"always"`
	With string `json:"with,omitempty" view:"always"`
	// To is a switchover's target node. Node may then be empty, meaning the current master.
	To string `json:"to,omitempty" view:"always"`
	// Favored is the preferred node that a switchover without To promotes if it can.
	Favored string `json:"favored,omitempty" view:"always"`
	// Release makes a switchover end an operator's choice of the master instead of moving it.
	Release bool `json:"release,omitempty" view:"always"`
	// Into is the group that a restore or an import fills. It is not among Groups, because it does not change what the
	// group runs. Renewals counts how often the command has confirmed that it still runs.
	Into     string `json:"into,omitempty" view:"filtered"`
	Renewals int    `json:"renewals,omitempty" view:"never"`
	// Skip lists the groups that a drain ignores. A drain's deadline is Within.
	Skip []string `json:"skip,omitempty" view:"never"`
	// Before holds the previous group specs, for rollback.
	Before []GroupSpec `json:"before,omitempty" view:"never"`
	// Marks holds the groups' other previous SpecRecord entries; nil if not recorded.
	Marks *SpecEntries `json:"marks,omitempty" view:"never"`
	// Added lists the groups that the operation added to the spec. An abort removes them.
	Added []string `json:"added,omitempty" view:"never"`
	// Agreed is the user who confirmed that no client needs the shared sentinels.
	Agreed string `json:"agreed,omitempty" view:"always"`
	// Force lists the checks that a switchover skips. Within is the time allowed for the group to
	// become healthy afterwards.
	Force  []string `json:"force,omitempty" view:"always"`
	Within Duration `json:"within,omitempty" view:"always"`
	// SkipGates lists the gates that an operator disabled. A rollout has them in Rollout.
	SkipGates []Gate `json:"skip_gates,omitempty" view:"always"`
	// Extend is set if a drain's deadline is the default, which does not expire while a server makes progress.
	Extend bool `json:"extend,omitempty" view:"always"`
	// Drill is the lock session of the drill that requested this failover.
	Drill string `json:"drill,omitempty" view:"never"`
	// Ask is the name of the submission that created the operation, if any.
	Ask string `json:"ask,omitempty" view:"always"`
	// Cluster is set for a cluster operation.
	Cluster ClusterOperation `json:"cluster,omitzero" view:"own"`
	// Site is set for a site promotion or demotion.
	Site SiteOperation `json:"site,omitzero" view:"own"`
	// Resync is set for an OperationResync.
	Resync Resync `json:"resync,omitzero" view:"own"`
	// Cutover is set for an OperationCutover.
	Cutover Cutover `json:"cutover,omitzero" view:"never"`
	// MemoryLimit makes an OperationSettings raise the group's chosen memory limit, for a restore or an import.
	MemoryLimit int64 `json:"memory_limit,omitempty" view:"never"`
	// Certify holds the parameters of a certificate change.
	Certify Certify `json:"certify,omitzero" view:"nested"`
	// Rotation holds the parameters of a rotation.
	Rotation Rotation `json:"rotation,omitzero" view:"nested"`
	// Rollout holds the parameters of a rollout. Canary is its first server, during the soak.
	Rollout Rollout `json:"rollout,omitzero" view:"always"`
	Canary  Canary  `json:"canary,omitzero" view:"never"`
	// Windows lists a rollout's switchover windows. Part is the rollout whose window a switchover
	// belongs to.
	Windows []Window `json:"windows,omitempty" view:"always"`
	Part    string   `json:"part,omitempty" view:"always"`
	// Groups lists the affected groups.
	Groups []string       `json:"groups,omitempty" view:"filtered"`
	Phase  OperationPhase `json:"phase" view:"always"`
	// Since is when the phase began, by the coordinator's clock.
	Since time.Time `json:"since,omitzero" view:"always"`
	// Paused is the user who paused the operation.
	Paused string `json:"paused,omitempty" view:"always"`
	// AbortedBy is the user who aborted a restart that had started. The leader ends it once no server is down. Paused is
	// set too, so that a leader of an older release, which drops this field, restarts no further server.
	AbortedBy string `json:"aborted_by,omitempty" view:"always"`
	// Halted is set from a failure, described in Waits, until the operation is resumed. Resumed
	// then restarts the phase's timer.
	Halted  bool `json:"halted,omitempty" view:"always"`
	Resumed bool `json:"resumed,omitempty" view:"always"`
	// Waits describes what the phase is waiting for, if anything.
	Waits string `json:"waits,omitempty" view:"own"`
	// Queued is set if Waits refers to another operation or to a drain. SetWaits clears it.
	Queued bool `json:"queued,omitempty" view:"always"`
	// AwaitsUndrain is the drained node that Waits refers to, if any. SetWaits clears it.
	AwaitsUndrain string `json:"awaits_undrain,omitempty" view:"never"`
	// Gate is the gate that Waits refers to, or that refused the operation. SetWaits clears it.
	Gate Gate `json:"gate,omitempty" view:"always"`
	// Outcome describes what was done, or why nothing was.
	Outcome string `json:"outcome,omitempty" view:"own"`
	// Refused is set if the operation ended without being carried out.
	Refused bool `json:"refused,omitempty" view:"always"`
	// Aborted is set with Refused if an operator cancelled the operation.
	Aborted bool `json:"aborted,omitempty" view:"always"`
	// Result is the kind-specific result for the requesting command.
	Result json.RawMessage `json:"result,omitempty" view:"own"`
}

// SetWaits replaces what op is waiting for.
func (op *Operation) SetWaits(text string) {
	op.Waits, op.AwaitsUndrain, op.Gate, op.Queued = text, "", "", false
}

// IsRestart reports whether op is a rolling restart, which does not change the spec.
func (op Operation) IsRestart() bool { return op.Kind == OperationRollout && op.Rollout.Again }

// Skips reports whether an operator disabled a gate for op.
func (op Operation) Skips(gate Gate) bool {
	return slices.Contains(op.SkipGates, gate) || slices.Contains(op.Rollout.SkipGates, gate)
}

// Comparing reports whether op is waiting for a comparison of replicas with their master, which can take minutes.
func (op Operation) Comparing() bool { return op.Gate == GateCopies && op.Phase != OperationDone }

// IsLongRunning reports whether op may be idle for days or wait for a failover itself, and so must not block
// failovers.
func (op Operation) IsLongRunning() bool {
	return op.Kind == OperationRollout || op.Kind == OperationReshape || op.Kind == OperationUnshare || op.Kind == OperationTLS || op.Rotates()
}

// SpecEntries holds the per-group entries of a SpecRecord other than the spec.
type SpecEntries struct {
	Passwords     map[string]string   `json:"passwords,omitempty"`
	InitialMaster map[string]string   `json:"initial_master,omitempty"`
	Adopt         map[string]Adoption `json:"adopt,omitempty"`
}

// Membership lists a group's members in its record. It exists only after the first change.
type Membership struct {
	// Change counts the changes, from 1.
	Change int `json:"change"`
	// Request is the request that made the last change.
	Request   string   `json:"request"`
	Servers   []string `json:"servers"`
	Sentinels []string `json:"sentinels,omitempty"`
	Quorum    int      `json:"quorum,omitempty"`
	// Monitor and SentinelPort are set once the Sentinel settings changed or the group gained
	// sentinels. Quorum overrides Monitor.Quorum.
	Monitor      *Monitor `json:"monitor,omitempty"`
	SentinelPort int      `json:"sentinel_port,omitempty"`
	// Service is the Consul service name. If it is empty, the goals have the name.
	Service string `json:"service,omitempty"`
	// Joining lists the added members that have not finished joining.
	Joining *Joining `json:"joining,omitempty"`
	// Retired lists the removed nodes. If they return, their instances must stay down. Their files
	// are kept (promise data-wins).
	Retired []string `json:"retired,omitempty"`
	// Rebuilt is set if the record was recovered from the agents, so Retired may be incomplete.
	Rebuilt bool `json:"rebuilt,omitempty"`
	// Forget is the latest reset request.
	Forget *Forget `json:"forget,omitempty"`
	// Forgets counts the tokens, so that none is used twice.
	Forgets int `json:"forgets,omitempty"`
}

// Forget requests SENTINEL RESET on one sentinel, so that it rediscovers its group. Each token is
// executed at most once (hazard S5).
type Forget struct {
	Node  string `json:"node"`
	Token string `json:"token"`
}

// Window is a pre-announced period for a rollout's switchovers, by the coordinator's clock.
type Window struct {
	// Opens and Closes are the earliest and latest start of a switchover.
	Opens  time.Time `json:"opens"`
	Closes time.Time `json:"closes"`
	// Over is true once the window is finished. Switched counts the masters switched in a finished window. Span is the
	// time from the first switchover to the last.
	Over     bool     `json:"over"`
	Switched int      `json:"switched"`
	Span     Duration `json:"span"`
}

// Window returns the rollout's announced or open window, if any.
func (op Operation) Window() (_ Window, found bool) {
	if len(op.Windows) == 0 || op.Phase == OperationDone {
		return Window{}, false
	}
	last := op.Windows[len(op.Windows)-1]
	return last, !last.Over
}

// Awaited reports whether op is a switchover in an unfinished window, whose rollout still needs its
// result.
func (st State) Awaited(op Operation) bool {
	_, found := st.Operations[op.Part].Window()
	return found
}

// Missed reports whether op is a switchover that may not start because its window has closed.
func (st State) Missed(op Operation) bool {
	win, found := st.Operations[op.Part].Window()
	return op.Part != "" && (!found || !st.Now.Before(win.Closes))
}

// PlannedFailover returns the event that a command records before a switchover. The new master's
// agent then waits for the outcome.
func PlannedFailover(at time.Time, who, verb, group, from string) Event {
	return Event{At: at, Who: who, Group: group, Node: from, What: plannedBy, Code: CodeSwitchoverRequested,
		Why: verb + ", by " + who}
}

// SwitchoverReason returns why the switchover op was requested, and by whom. If it is part of another operation, both are
// that operation's.
func (st State) SwitchoverReason(op Operation) (why, who string) {
	parent, isPart := st.Operations[op.ParentID()]
	switch { // no text names the parent's groups, which the reader may not be allowed to see
	case op.Drill != "":
		return "redfleet drill failover", op.By
	case op.Code == CodeMaintain:
		return "return of the master after maintenance", op.By
	case op.ByCode() != "":
		return "automatic switchover", op.By
	case !isPart:
		return "redfleet failover", op.By
	case parent.Kind == OperationDrain:
		why = "drain of " + parent.Node
	case parent.Kind == OperationRollout:
		why = "rolling restart"
	case parent.Kind == OperationReplace:
		why = "removal of " + parent.Node
	default:
		why = "change of the group's members"
	}
	return why, cmp.Or(parent.By, "an operator")
}

// Planned reports whether e is a PlannedFailover of group from the given node.
func (e *Event) Planned(group, from string) bool {
	return e.Group == group && e.Node == from && e.WhatCode() == CodeSwitchoverRequested
}

// MasterChangeText returns the event text for a change of master.
func MasterChangeText(to, from string) string { return "master is " + to + ", was " + from }

// PreferredPriority is the replica-priority of a switchover's target.
const PreferredPriority = 1

// Move is a change of master between nodes, or between a shard's instances (named as in n1:6380).
type Move struct {
	// From is the old master, if known. To is the new master. Shard is set in a cluster.
	From  string `json:"from,omitempty"`
	To    string `json:"to"`
	Shard int    `json:"shard,omitempty"`
	// ReplID is the replication ID that the promotion generated. Only agents record it, and older ones do not.
	ReplID string `json:"replid,omitempty"`
}

// Event returns the event that records m.
func (m Move) Event(group, why string) Event {
	what := MasterChangeText(m.To, m.From)
	if m.Shard > 0 {
		what = fmt.Sprintf("%s is the master of shard %d now", m.To, m.Shard)
	}
	return Event{Group: group, What: what, Why: why, Kind: EventFailover, Move: &m}
}

// OpenOperations returns a group's unfinished operations, oldest first: all, or those of the given kinds.
func OpenOperations(st State, group string, kinds ...OperationKind) (open []Operation) {
	for _, op := range st.Operations {
		selected := len(kinds) == 0 || slices.Contains(kinds, op.Kind)
		if selected && op.Phase != OperationDone && slices.Contains(op.Groups, group) {
			open = append(open, op)
		}
	}
	slices.SortFunc(open, func(a, b Operation) int { return cmp.Compare(a.ID, b.ID) })
	return open
}
