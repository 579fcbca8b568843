package fleet

import (
	"encoding/json"
	"time"
)

// RequestKind is the type of an operation.
type RequestKind string

// The kinds of request.
const (
	// RequestReplace removes a node from all its groups, optionally replacing it with another node
	// or a new host of the same name.
	RequestReplace RequestKind = "replace-node"
	// RequestRemove removes a group and keeps its data.
	RequestRemove RequestKind = "remove-group"
	// RequestRemake removes a group that never served after its spec was corrected or dropped. It
	// skips a group that has begun to serve.
	RequestRemake RequestKind = "remake-group"
	// RequestPurge deletes the data that a group left when it was removed.
	RequestPurge RequestKind = "purge-group"
	// RequestSettings applies changed directives to a serving group.
	RequestSettings RequestKind = "change-settings"
	// RequestReshape applies the spec's members, Sentinel settings and service name to a serving
	// group.
	RequestReshape RequestKind = "change-group"
	// RequestRollout performs a rolling restart of serving groups with the spec's directives.
	RequestRollout RequestKind = "rollout"
	// RequestFailover moves a group's master off a node without losing writes.
	RequestFailover RequestKind = "failover"
	// RequestDrain prepares a node for maintenance, and RequestUndrain reverts that.
	RequestDrain   RequestKind = "drain-node"
	RequestUndrain RequestKind = "undrain-node"
	// RequestAdopt takes over a running, manually built group.
	RequestAdopt RequestKind = "adopt-group"
	// RequestUnshare replaces an adopted group's shared sentinels with its own.
	RequestUnshare RequestKind = "leave-shared"
	// RequestRestore and RequestImport represent a command that copies data into a group.
	RequestRestore RequestKind = "restore"
	RequestImport  RequestKind = "import"
)

// RequestPhase is the progress of an operation.
type RequestPhase string

// The phases of an operation. A phase ends only when its result is observed, so a new leader can
// resume it (promise resumable).
const (
	// RequestMade means submitted but not started.
	RequestMade RequestPhase = "made"
	// RequestLeaving means that the group records and goals list the new members. It lasts until
	// the node's instances are observed to be down.
	RequestLeaving RequestPhase = "leaving"
	// RequestForgetting makes the sentinels forget removed members, one at a time (hazard S5).
	RequestForgetting RequestPhase = "forgetting"
	// RequestSettling waits until all affected groups are verified.
	RequestSettling RequestPhase = "settling"
	// RequestBegun means in progress, for all kinds except RequestReplace. Other kinds must not use
	// the three phases above: a 0.1.0 coordinator ignores the kind and would remove a node with an
	// empty name. It does not know this phase and rejects the operation.
	RequestBegun RequestPhase = "begun"
	// RequestSteering waits until the sentinels prefer a switchover's target.
	RequestSteering RequestPhase = "steering"
	// A rollout restarts its first server (RequestCanary), checks that it stays healthy
	// (RequestSoak), and then restarts the rest (RequestWaves).
	RequestCanary RequestPhase = "canary"
	RequestSoak   RequestPhase = "soak"
	RequestWaves  RequestPhase = "waves"
	// RequestDone is the final phase.
	RequestDone RequestPhase = "done"
)

// Request is an operation and its progress. The operator creates the record and can pause it, or
// abort it before it starts. The leader writes everything else, so the operation survives a closed
// terminal. All writes use CAS.
type Request struct {
	Format int         `json:"format"`
	ID     string      `json:"id"`
	Kind   RequestKind `json:"kind"`
	By     string      `json:"by,omitempty"`
	At     time.Time   `json:"at"`
	// Code and Parent identify an automatic requester. See ByCode and ParentID.
	Code   Code   `json:"by_code,omitempty"`
	Parent string `json:"parent,omitempty"`
	// Node is the affected node. With is its replacement: empty for none, or equal to Node for a
	// new host of the same name.
	Node string `json:"node"`
	With string `json:"with,omitempty"`
	// To is a switchover's target node. Node may then be empty, meaning the current master.
	To string `json:"to,omitempty"`
	// Into is the group that a restore or an import fills. It is not among Groups, because it does not change what the
	// group runs. Renewals counts how often the command has confirmed that it still runs.
	Into     string `json:"into,omitempty"`
	Renewals int    `json:"renewals,omitempty"`
	// Skip lists the groups that a drain ignores. A drain's deadline is Within.
	Skip []string `json:"skip,omitempty"`
	// Before holds the previous group specs, for rollback.
	Before []GroupSpec `json:"before,omitempty"`
	// Marks holds the groups' other previous SpecRecord entries; nil if not recorded.
	Marks *Marks `json:"marks,omitempty"`
	// Added lists the groups that the operation added to the spec. An abort removes them.
	Added []string `json:"added,omitempty"`
	// Agreed is the user who confirmed that no client needs the shared sentinels.
	Agreed string `json:"agreed,omitempty"`
	// Force lists the checks that a switchover skips. Within is the time allowed for the group to
	// become healthy afterwards.
	Force  []string `json:"force,omitempty"`
	Within Duration `json:"within,omitempty"`
	// Drill is the lock session of the drill that requested this failover.
	Drill string `json:"drill,omitempty"`
	// Ask is the name of the submission that created the operation, if any.
	Ask string `json:"ask,omitempty"`
	// Cluster is set for a cluster operation.
	Cluster ClusterRequest `json:"cluster,omitzero"`
	// Site is set for a site promotion or demotion.
	Site SiteRequest `json:"site,omitzero"`
	// Certify holds the parameters of a certificate change.
	Certify Certify `json:"certify,omitzero"`
	// Rotation holds the parameters of a rotation.
	Rotation Rotation `json:"rotation,omitzero"`
	// Rollout holds the parameters of a rollout. Canary is its first server, during the soak.
	Rollout Rollout `json:"rollout,omitzero"`
	Canary  Canary  `json:"canary,omitzero"`
	// Windows lists a rollout's switchover windows. Part is the rollout whose window a switchover
	// belongs to.
	Windows []Window `json:"windows,omitempty"`
	Part    string   `json:"part,omitempty"`
	// Groups lists the affected groups.
	Groups []string     `json:"groups,omitempty"`
	Phase  RequestPhase `json:"phase"`
	// Since is when the phase began, by the coordinator's clock.
	Since time.Time `json:"since,omitzero"`
	// Paused is the user who paused the operation.
	Paused string `json:"paused,omitempty"`
	// Halted is set from a failure, described in Waits, until the operation is resumed. Resumed
	// then restarts the phase's timer.
	Halted  bool `json:"halted,omitempty"`
	Resumed bool `json:"resumed,omitempty"`
	// Waits describes what the phase is waiting for, if anything.
	Waits string `json:"waits,omitempty"`
	// AwaitsUndrain is the drained node that Waits refers to, if any. SetWaits clears it.
	AwaitsUndrain string `json:"awaits_undrain,omitempty"`
	// Outcome describes what was done, or why nothing was.
	Outcome string `json:"outcome,omitempty"`
	// Refused is set if the operation ended without being carried out.
	Refused bool `json:"refused,omitempty"`
	// Result is the kind-specific result for the requesting command.
	Result json.RawMessage `json:"result,omitempty"`
}

// SetWaits replaces what r is waiting for.
func (r *Request) SetWaits(text string) { r.Waits, r.AwaitsUndrain = text, "" }

// Lasts reports whether r may be idle for days or wait for a failover itself, and so must not block
// failovers.
func (r Request) Lasts() bool {
	return r.Kind == RequestRollout || r.Kind == RequestReshape || r.Kind == RequestUnshare || r.Kind == RequestTLS || r.Rotates()
}

// Marks holds the per-group entries of a SpecRecord other than the spec.
type Marks struct {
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
