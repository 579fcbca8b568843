// Package converge plans an agent's next steps from the node's goal and observed facts. It performs
// no I/O: package observe gathers the facts, and package apply executes the steps.
//
// A replica starts with replica-priority 0 (hazard S19), unless its group has been empty since the election. It becomes
// eligible when it has caught up with a master, or while package newest lets its copy lead: see planEligibility.
package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// Facts are what the agent observed on its node, at Now.
type Facts struct {
	Now       time.Time
	Instances map[fleet.InstanceID]Instance
}

// Instance holds the facts about one assigned instance.
type Instance struct {
	// Identity is the group ID in the instance's directory, or empty if there is none.
	Identity string
	Unit     fleet.UnitStatus
	// Problem explains why the facts are unreliable, such as an unreadable file. It blocks all
	// steps.
	Problem string
	Memory  Memory
	// Boot is the host's current boot ID.
	Boot string
	// SinceBoot is the time on the host's monotonic clock.
	SinceBoot time.Duration
	Disk      Disk
	// Origin is set only for an adopted instance.
	Origin *Origin
	// Shared is the local shared sentinel's view of the group, or nil if none responds.
	Shared *fleet.SentinelReport
	// Cluster is set for a cluster instance that responds or is due to start.
	Cluster *Cluster
	// Site is set for a group with two sites.
	Site *site.Case
	// TLS compares the instance with the goal's TLS stage.
	TLS TLS
	// Certificate is set while the process serves TLS.
	Certificate *fleet.CertificateReport
	// Passwords holds the facts for password rotation.
	Passwords Passwords
	// Redis or Sentinel is set if the process responds.
	Redis    *Redis
	Sentinel *Sentinel
	// PortOwner describes the process using a stopped instance's port, if any.
	PortOwner string
	// WrongAddress explains why this host cannot serve at the instance's address, or is empty.
	WrongAddress string
	// Elsewhere is the node's address if it differs from the goal's. Stranger is set if a server
	// without a password responds at the goal's address.
	Elsewhere string
	Stranger  bool
	Drift     Drift
	// DownSince is when the instance was first seen down, and Asked when the fence's queries began.
	DownSince, Asked time.Time
	// Listening holds the peers that accept connections. It is filled only if a start or
	// introduction depends on them.
	Listening map[fleet.Addr]bool
	// Sentinels and Servers are the group's responses, gathered for the fence and for Stranded.
	Sentinels []fence.SentinelView
	Servers   []fence.ServerView
	// Copies has the positions of the group's copies. It is zero for a master, and for a replica in sync with one.
	Copies fence.Copies
	// NoAgent is set in a boot fence whose agent is not running.
	NoAgent bool
}

// Memory is the agent's persistent state for an instance. It is stored outside the data directory,
// so that it survives the loss of that directory.
type Memory struct {
	// Started is set once the instance has been started on this node.
	Started bool `json:"started,omitempty"`
	// HadData is set if the server had data when last seen running.
	HadData bool `json:"had_data,omitempty"`
	// ReplID is the last observed replication ID.
	ReplID string `json:"replid,omitempty"`
	// Lineages are the replication IDs observed in the running server or its files.
	Lineages Lineages `json:"lineages,omitempty"`
	// Boot is the host's boot ID when the server was last seen running.
	Boot string `json:"boot,omitempty"`
	// EmptyMark fingerprints the AOF when the server was last seen empty. Matching files contain no
	// keys.
	EmptyMark string `json:"empty_mark,omitempty"`
	// AOFWasOff is set if AOF was last seen disabled, as it also is while loading a sync, or has
	// not been fully rewritten since.
	AOFWasOff bool `json:"aof_was_off,omitempty"`
	// Begun fingerprints the AOF created by rdb.Begin, until a server has loaded it.
	Begun string `json:"begun,omitempty"`
	// Served is set once the server has run under a goal without a seed. A seed brought back by a
	// Consul restore is then ignored.
	Served bool `json:"served,omitempty"`
	// Starts counts the allowed starts, so that the agent and the boot fence can detect each
	// other's.
	Starts uint64 `json:"starts,omitempty"`
	// MetEngineBug is set once the server has run a command with a known bug. Replays counts the replays of its AOF that
	// have begun since its last start.
	MetEngineBug bool `json:"met_engine_bug,omitempty"`
	Replays      int  `json:"replays,omitempty"`
	// Tries counts the starts since the instance was last healthy.
	Tries Tries `json:"tries,omitzero"`
	// Retried is set after a quick-restart, until the server has run for a while.
	Retried bool `json:"retried,omitempty"`
	// GaveUp is set before the agent requests a failover, and cleared by the next start (hazard
	// S20).
	GaveUp GaveUp `json:"gave_up,omitzero"`
	// RaisePriority keeps replica-priority at 0, across restarts, until the server has caught up or
	// is master (hazard S19).
	RaisePriority bool `json:"raise_priority,omitempty"`
	// StoppedUnder is set from a planned stop until the server is in sync again. It names the node whose master was
	// running at that stop, which can be the server's own.
	StoppedUnder string `json:"stopped_under,omitempty"`
	// NoElections is set if a cluster's server was also barred from elections until then.
	NoElections bool `json:"no_elections,omitempty"`
	// PriorityBefore is the replica-priority to restore on a switchover target.
	PriorityBefore int `json:"priority_before,omitempty"`
	// Preference is set while the goal has Preferred.
	Preference Preference `json:"preference,omitzero"`
	// AwaitsData is set while the agent makes a replica refuse reads, because it lacks its group's data.
	AwaitsData bool `json:"awaits_data,omitempty"`
	// LoadedAOF is set if AOF was enabled only to load the data, and the spec disables it.
	LoadedAOF bool `json:"loaded_aof,omitempty"`
	// LoadedRDB is set if AOF is temporarily disabled, as to load a snapshot, and the spec enables
	// it.
	LoadedRDB bool `json:"loaded_rdb,omitempty"`
	// Beside is set from a start as master until the server is serving.
	Beside LargestReplica `json:"beside,omitzero"`
	// Renumbering is set while the instance uses addresses from an earlier goal.
	Renumbering Renumbering `json:"renumbering,omitzero"`
	// Retired is set if the instance was stopped because its node left the group. A start clears
	// it.
	Retired bool `json:"retired,omitempty"`
	// EndedEmpty is set if the server had no client keys when its group was removed, regardless of
	// its files.
	EndedEmpty bool `json:"ended_empty,omitempty"`
	// Settings is the last directive change that was applied to the server and its redis.conf, or
	// rejected with SettingsError.
	Settings      int    `json:"settings,omitempty"`
	SettingsError string `json:"settings_error,omitempty"`
	// Restarted is the goal's Restart with which the server was last started.
	Restarted int `json:"restarted,omitempty"`
	// Upgraded is the goal's Upgrade that was last applied to the unit.
	Upgraded int `json:"upgraded,omitempty"`
	// Change is the last change applied to a sentinel, and Forgot the token of its last reset.
	Change int    `json:"change,omitempty"`
	Forgot string `json:"forgot,omitempty"`
	// Passive is set if a sentinel may be unable to change roles, and PassiveIn is the invocation that is known to be.
	Passive   bool   `json:"passive,omitempty"`
	PassiveIn string `json:"passive_in,omitempty"`
	// Passwords is the last password change applied, at PasswordsAt in Unix seconds. PasswordsOf is
	// the last invocation known to have it.
	Passwords   int    `json:"passwords,omitempty"`
	PasswordsAt int64  `json:"passwords_at,omitempty"`
	PasswordsOf string `json:"passwords_of,omitempty"`
	// Rights is the redis.PermissionsVersion with which redfleet's own users were last set.
	Rights int `json:"rights,omitempty"`
	// AOFLacks lists the writes that the default user is denied, and that a rewrite has since removed from the AOF.
	AOFLacks string `json:"aof_lacks,omitempty"`
	// Users holds the digests of the users set on that invocation.
	Users string `json:"users,omitempty"`
	// TLS is the last observed stage, in the group with ID TLSOf. Clear is set once a server has
	// switched protocols.
	TLS   fleet.TLSMode `json:"tls,omitzero"`
	TLSOf string        `json:"tls_of,omitempty"`
	Clear Clear         `json:"clear,omitzero"`
	// Loaded is the version of the secret whose TLS files the invocation LoadedBy has loaded. Only a group with
	// supplied certificates needs it.
	Loaded   int    `json:"loaded,omitempty"`
	LoadedBy string `json:"loaded_by,omitempty"`
	// Seat is set for a cluster instance.
	Seat ClusterRole `json:"seat,omitzero"`
	// FellBehind holds the IDs of fleet.InstanceReport.FellBehind, separated by spaces.
	FellBehind string `json:"fell_behind,omitempty"`
	// Site is set in a group with two sites.
	Site site.Memory `json:"site,omitzero"`
	// Moved is set once an adopted instance uses redfleet's unit and directory.
	Moved bool `json:"moved,omitempty"`
	// OriginNames are the names of an adopted server's data files until it has moved. Empty ones are the defaults.
	OriginNames DataNames `json:"origin_names,omitzero"`
	// SyncLoop is set from when a replica is stopped for repeated full syncs until its link is stable.
	SyncLoop SyncLoop `json:"sync_loop,omitzero"`
	// Skips is set once a replica has failed to run a write from its master.
	Skips Skips `json:"skips,omitzero"`
	// Resync is the last start for a full sync that an operator requested.
	Resync fleet.ResyncStart `json:"resync,omitzero"`
	// LacksKeys is set while a replica has far fewer keys than its master, which only a full sync repairs.
	LacksKeys bool `json:"lacks_keys,omitempty"`
	// Final is set from a planned stop until the next start. Resumed is set if that start used it, until the new AOF is complete.
	Final   FinalState `json:"final,omitzero"`
	Resumed bool       `json:"resumed,omitempty"`
	// Corrupt is set if the engine has refused to load the data files.
	Corrupt bool `json:"corrupt,omitempty"`
	// Tuned has the last change to each setting that has a temporary value.
	Tuned [4]Tuned `json:"tuned,omitzero"`
	// AnnouncesZone is set while the server's availability-zone comes from announce_zone.
	AnnouncesZone bool `json:"announces_zone,omitempty"`
	// Closure is the phase of the cutover that closes the server. ClosureID is its ID, once that phase is in effect.
	Closure   fleet.CutoverPhase `json:"closure,omitempty"`
	ClosureID string             `json:"closure_id,omitempty"`
	// Override is set while redfleet fence --force waits for the start.
	Override Override `json:"override,omitzero"`
	// Isolation is set while the server is a master that the other nodes do not confirm.
	Isolation Isolation `json:"isolation,omitempty"`
}

// Isolation is the state of a master that is cut off from its group.
type Isolation string

// The states of a cut-off master. Its writes are paused, unless an operator has overridden the rule no-majority.
const (
	IsolationPaused     Isolation = "paused"
	IsolationOverridden Isolation = "overridden"
)

// Tuned is a temporary change to a setting, which may have been interrupted.
type Tuned struct {
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

// Has reports whether the change accounts for a value.
func (t Tuned) Has(value string) bool { return value == t.From || value == t.To }

// SyncLoop records why and when a replica was stopped for repeated full syncs.
type SyncLoop struct {
	// Stops counts the stops since its link was last stable. At is the last one, in Unix milliseconds.
	Stops int   `json:"stops"`
	At    int64 `json:"at"`
	// Master is the server that it followed, and Change the newest change of settings or engine in its goal.
	Master fleet.Addr `json:"master"`
	Change int        `json:"change,omitempty"`
	// Reason is taken from the engine's log.
	Reason string `json:"reason"`
}

// Override is an operator's permission to start an instance despite one rule of the fence.
type Override struct {
	Rule string `json:"rule"`
	// At is when it was given, in Unix milliseconds.
	At int64 `json:"at"`
}

// LargestReplica identifies the replica with the most keys when its master restarted. A sync replaces those
// keys with the master's.
type LargestReplica struct {
	Addr fleet.Addr `json:"addr"`
	Keys int64      `json:"keys"`
}

// GaveUp marks a former master that must not start as master while its agent's request could still
// cause a failover.
type GaveUp struct {
	// Claim is the ID of the matching claim, or empty if the marker is unset.
	Claim string `json:"claim"`
	// Sentinel is the node of the chosen sentinel. It is persisted before the request is sent.
	Sentinel string `json:"sentinel,omitempty"`
}

// Disk describes an instance's files.
type Disk struct {
	Dataset fleet.Dataset
	// Files shows the position of the data.
	Files newest.Files
	// Bytes is the size of the data files.
	Bytes int64
	// PassedOver is set if a start with AOF on would ignore the newest data: a snapshot without an
	// AOF, or from a full sync whose AOF rewrite did not finish (hazard D3).
	PassedOver bool
	// OnlyWithAOF is set if a start with AOF off would ignore the newest data.
	OnlyWithAOF bool
	// Behind is set if the files lack data that the server had at exit.
	Behind bool
	// AOFIsEmpty is set if the AOF is known to yield no keys, whatever its size.
	AOFIsEmpty bool
	// These apply to a server last seen empty. Outlived is set if its snapshot is older than that,
	// and Restored if a snapshot has since replaced the AOF.
	Outlived, Restored bool
	// AOFIsVoid is set if the AOF was created from a snapshot that was replaced or removed before
	// being loaded.
	AOFIsVoid bool
	// Follows is the replicaof line of redis.conf.
	Follows fleet.Addr
	// Renumbered is set if redis.conf was written for another address.
	Renumbered bool
	// NoRole is set if there is no usable redis.conf, or no sentinel.conf.
	NoRole bool
}

// Redis holds the facts about a responding server.
type Redis struct {
	Role   fleet.Role
	LinkUp bool
	// LinkDownFor is negative if the link has not been up since the server started or was demoted.
	LinkDownFor time.Duration
	// Empty is set if the server has no keys.
	Empty bool
	// CaughtUp is set if the replica has its master's replication ID and nearly its offset. It is
	// checked only while RaisePriority is pending.
	CaughtUp bool
	// Skipped is set if a replica lacks a write that it could not run. See Skips.
	// AwaitsModules is set while the goal's field of that name applies. With either, Electable is set if the server is
	// in a cluster, which ignores its priority, and is not barred from elections yet.
	Skipped, AwaitsModules, Electable bool
	// MayResync is set if [ResyncDue] holds, the engine reads its master's data format, and no other replica is syncing.
	MayResync bool
	// CutOff is set if the link is down although the master responds. It is checked only while an
	// upgrade restart is due.
	CutOff   bool
	Priority int
	AOF      bool
	Loading  bool
	// SharedBase is set, once a minute, if a serving master's AOF base is a hard link to dump.rdb
	// and all replicas are in sync.
	SharedBase bool
	// AOFIsGone is set, once a minute, if the running server's AOF was deleted.
	AOFIsGone bool
	// AOFErrorIsStale is set if the server still reports an AOF write error although its disk works again.
	AOFErrorIsStale bool
	// RefusesWrites is set if a master has too few good replicas.
	RefusesWrites bool
	// Master is a replica's master. Stranded is set once [Stranded] has been true for long enough.
	Master   fleet.Addr
	Stranded bool
	// SyncLoop is the engine's reason if the replica keeps requesting full syncs, and empty otherwise.
	SyncLoop string
	// DiskError is set if the server cannot persist its data, and so may refuse to exit (hazard
	// D2).
	DiskError bool
	// ProbeSeen is the probe key's value. WriteTried is set once this replica process has rejected
	// a test write.
	ProbeSeen  string
	WriteTried bool
	// RewriteDue is set if CONFIG REWRITE has not been tried with this process, role and file in
	// the last minute (hazard S15).
	RewriteDue bool
}

// Sentinel holds the facts about a responding sentinel.
type Sentinel struct {
	// Peers holds the IDs of the other known sentinels.
	Peers map[string]bool
	// Reached holds the IDs of the reachable peers.
	Reached map[string]bool
	// Master is the sentinel's current master.
	Master fleet.Addr
	// WaitsFor is a server that the sentinel promoted and that is now down (hazard S22), or zero.
	WaitsFor fleet.Addr
	// FailsOver is set while the sentinel leads a failover that can complete.
	FailsOver bool
	// Replaces is set if the master is objectively down (ODOWN), so that a failover is due.
	Replaces bool
	// LacksPassword is set if the sentinel does not require the group password.
	LacksPassword bool
}
