package fleet

// Code identifies the meaning of a stored message, so that no decision depends on its wording. Most messages have
// none. Writers set the field next to the message. Readers call the record's method, which also understands records
// from versions that store no codes.
type Code string

// The codes of InstanceReport.Reason.
const (
	// CodePreflightFailed means that the instance was not installed because preflight found errors.
	CodePreflightFailed Code = "preflight-failed"
	// CodeCrashLoop means that the instance exits at every start.
	CodeCrashLoop Code = "crash-loop"
	// CodeTimeout means that the instance did not answer its agent in time.
	CodeTimeout Code = "timeout"
	// CodeDataMissing means that the server finds its group's files on no node. CodeDataLost replaces it if the agent
	// remembers that the server had keys, and CodeStartEmpty while an operator asks to continue without them.
	CodeDataMissing Code = "data-missing"
	CodeDataLost    Code = "data-lost"
	CodeStartEmpty  Code = "start-empty"
)

// The codes of other messages.
const (
	// CodeGoalDiverged is the Report.Problem of a node whose goal in Consul does not descend from its own.
	CodeGoalDiverged Code = "goal-diverged"
	// CodeAwaitsReplacement is the InstanceReport.Code of a running server that is due for a restart above its agent's
	// restart_limit. It has no Reason, because the server is healthy.
	CodeAwaitsReplacement Code = "awaits-replacement"
	// CodeUnreachable is the PeerProbe.Error of a probe that got no response.
	CodeUnreachable Code = "unreachable"
	// CodeWaitsForMaster is the TLSReport.Waits of a replica whose master must switch first.
	CodeWaitsForMaster Code = "waits-for-master"
	// CodeSwitchoverRequested is the Event.What of a PlannedFailover.
	CodeSwitchoverRequested Code = "switchover-requested"
	// CodeNodeOffline is the Event.What of a lost node.
	CodeNodeOffline Code = "node-offline"
	// CodeNodeOnline is the Event.What of a lost node's return.
	CodeNodeOnline Code = "node-online"
	// CodeGroupHealth is the Event.What of a change in a group's health, which follows from another event.
	CodeGroupHealth Code = "group-health"
	// CodeWritesRefused is the Event.What of a master that begins to refuse writes, and CodeWritesAccepted that of the end.
	CodeWritesRefused  Code = "writes-refused"
	CodeWritesAccepted Code = "writes-accepted"
	// CodeFlushed is the Event.What of a FLUSHALL or FLUSHDB.
	CodeFlushed Code = "flushed"
	// CodeAlertStarted and CodeAlertEnded are the Event.What of an EventAlert.
	CodeAlertStarted Code = "alert-started"
	CodeAlertEnded   Code = "alert-ended"
)

// The codes of Operation.By, for operations that no operator requested directly.
const (
	// CodeAutoRepair is a cluster repair that the coordinator started.
	CodeAutoRepair Code = "auto-repair"
	// CodeAutoReplace is the replacement of a dead node with a spare.
	CodeAutoReplace Code = "auto-replace"
	// CodeSpreadMasters is a switchover that spreads a cluster's masters over its nodes.
	CodeSpreadMasters Code = "spread-masters"
	// CodeUnitStopping is a switchover away from a master that systemd is stopping.
	CodeUnitStopping Code = "unit-stopping"
	// CodeMaintain is a step of `redfleet maintain`.
	CodeMaintain Code = "maintain"
)

// The codes of a cluster job's error.
const (
	// CodeCannotMove means that no retry can move the slots.
	CodeCannotMove Code = "cannot-move"
	// CodeTransferTimeout means that a transfer of keys blocked the masters for most of node_timeout.
	CodeTransferTimeout Code = "transfer-timeout"
	// CodeKeyTooSlow is a transfer timeout that no retry can avoid.
	CodeKeyTooSlow Code = "key-too-slow"
)
