// Package converge decides what an agent does next: from the goal of its node
// and the facts that were observed to a list of steps, each with its reason. It
// is pure; package apply carries the steps out, package observe gathers the facts.
package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/site"
)

// Facts are what the agent observed on its node, at Now.
type Facts struct {
	Now       time.Time
	Instances map[fleet.InstanceID]Instance
}

// Instance is what is known of one assigned instance.
type Instance struct {
	// Identity is the group id in the instance's folder; empty without a folder.
	Identity string
	Unit     fleet.UnitStatus
	// Problem says why the facts are not to be trusted (an unreadable file); the
	// instance is then left alone.
	Problem string
	Memory  Memory
	// Boot is the machine's boot, as it is now.
	Boot string
	Disk Disk
	// Origin is the unit that an adopted instance comes from; nil for any other.
	Origin *Origin
	// Shared is what the shared sentinel beside an own one says of the group; nil where none answers.
	Shared *fleet.SentinelReport
	// Cluster is there for an instance of one that answers, or is to start.
	Cluster *Cluster
	// Site is there for a group that has a twin in another fleet.
	Site *site.Case
	// TLS is how it stands to its goal's stage.
	TLS TLS
	// Certificate is there while the process speaks TLS.
	Certificate *fleet.CertificateReport
	// Passwords is what a rotation goes by.
	Passwords Passwords
	// Redis and Sentinel are there when the process answers.
	Redis    *Redis
	Sentinel *Sentinel
	// PortOwner tells who listens on the instance's port while its own process
	// is down; empty when the port is free.
	PortOwner string
	// WrongAddress says why this machine cannot serve at the instance's address; empty if it can.
	WrongAddress string
	// Elsewhere is the node's address where the goal is for another one. Stranger: a server
	// that asks for no password is at that other one.
	Elsewhere string
	Stranger  bool
	Drift     Drift
	// DownSince is when the agent first saw the instance down, Asked when it began to
	// ask what it would start as.
	DownSince, Asked time.Time
	// Listening are the peers' addresses that accepted a connection just now;
	// gathered only where a start or an introduction waits for them.
	Listening map[fleet.Addr]bool
	// Sentinels and Servers are the group's answers for the fence, gathered while the
	// instance is down, and for Stranded.
	Sentinels []fence.SentinelView
	Servers   []fence.ServerView
}

// Memory is what the agent keeps about an instance outside of its data folder,
// so that a lost folder does not take it along.
type Memory struct {
	// Started: the process was started here at least once.
	Started bool `json:"started,omitempty"`
	// HadData: it held data when it was last seen running.
	HadData bool `json:"had_data,omitempty"`
	// ReplID is the last lineage that it was seen with.
	ReplID string `json:"replid,omitempty"`
	// Lineages are all that it, or its files while it ran, were seen with.
	Lineages Lineages `json:"lineages,omitempty"`
	// Boot is the machine's boot in which it was last seen running.
	Boot string `json:"boot,omitempty"`
	// EmptyMark is the mark of its append-only files when it was last seen
	// without a key: files with that mark hold none.
	EmptyMark string `json:"empty_mark,omitempty"`
	// AOFWasOff: it was last seen with its AOF off, which a sync does too while it is loaded,
	// or with one that was not whole since.
	AOFWasOff bool `json:"aof_was_off,omitempty"`
	// Begun is the mark of what rdb.Begin made of its snapshot, until a server has loaded that.
	Begun string `json:"begun,omitempty"`
	// Served: it ran under a goal without a seed, so its group served. A seed
	// that comes later, from a Consul that was rolled back, gives it no role.
	Served bool `json:"served,omitempty"`
	// Starts counts the starts that agent and boot fence let happen, so that each
	// knows when the other let one happen since it looked.
	Starts uint64 `json:"starts,omitempty"`
	// Tries are the newest of them, where the instance has not served since.
	Tries Tries `json:"tries,omitzero"`
	// Retried: its last start was one by the rule quick-restart, and it has not run
	// for long since.
	Retried bool `json:"retried,omitempty"`
	// GaveUp is there from the moment at which the agent gave the master's role up,
	// before it asks for a failover, until the next start (hazard S20).
	GaveUp GaveUp `json:"gave_up,omitzero"`
	// RaisePriority: its replica-priority is 0, or a start would make it so, until it has caught
	// up, or is master (hazard S19).
	RaisePriority bool `json:"raise_priority,omitempty"`
	// PriorityBefore is the replica-priority that it had, while it is preferred for a planned failover.
	PriorityBefore int `json:"priority_before,omitempty"`
	// LoadedAOF: it was started with AOF on to load its data, and the spec wants it off.
	LoadedAOF bool `json:"loaded_aof,omitempty"`
	// LoadedRDB: its AOF is off for a moment, as after a start that needed that to load its data, and
	// the spec wants it on.
	LoadedRDB bool `json:"loaded_rdb,omitempty"`
	// Beside is there from its start as the master until it serves again.
	Beside Beside `json:"beside,omitzero"`
	// Renumbering is there while it goes by addresses from before its goal.
	Renumbering Renumbering `json:"renumbering,omitzero"`
	// Retired: it was stopped because its node left the group, and was not started
	// since.
	Retired bool `json:"retired,omitempty"`
	// EndedEmpty: when it was stopped because its group is no more, it held no key but
	// redfleet's own, whatever its files look like.
	EndedEmpty bool `json:"ended_empty,omitempty"`
	// Settings is the last change of the group's directives that the server took, or
	// refused for the reason in SettingsError; its redis.conf has it.
	Settings      int    `json:"settings,omitempty"`
	SettingsError string `json:"settings_error,omitempty"`
	// Restarted is the goal's Restart with which the server was last started.
	Restarted int `json:"restarted,omitempty"`
	// Upgraded is the goal's Upgrade whose engine its unit names.
	Upgraded int `json:"upgraded,omitempty"`
	// Change is the change of members for which the quorum was set, Forgot the
	// token with which this sentinel was last told to forget.
	Change int    `json:"change,omitempty"`
	Forgot string `json:"forgot,omitempty"`
	// Passwords is the last change of the group's passwords that it got, at PasswordsAt in Unix time;
	// PasswordsOf is the last process that was seen to have it.
	Passwords   int    `json:"passwords,omitempty"`
	PasswordsAt int64  `json:"passwords_at,omitempty"`
	PasswordsOf string `json:"passwords_of,omitempty"`
	// Rights is the redis.RightsVersion with which redfleet's own users were last set.
	Rights int `json:"rights,omitempty"`
	// Users stands for those that this process got with them.
	Users string `json:"users,omitempty"`
	// TLS is the last stage that it was seen to have, in the group with the id TLSOf. Clear is there for a server that has switched.
	TLS   fleet.Way `json:"tls,omitzero"`
	TLSOf string    `json:"tls_of,omitempty"`
	Clear Clear     `json:"clear,omitzero"`
	// Seat is there for an instance of a cluster.
	Seat Seat `json:"seat,omitzero"`
	// Site is there for an instance of a group with two sites.
	Site site.Memory `json:"site,omitzero"`
	// Moved: an adopted instance has redfleet's unit and folder now.
	Moved bool `json:"moved,omitempty"`
	// SyncLoop is set from when a replica is stopped for repeated full syncs until its link is stable.
	SyncLoop SyncLoop `json:"sync_loop,omitzero"`
	// Override is set while redfleet fence --force waits for the start.
	Override Override `json:"override,omitzero"`
}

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

// Beside is the replica with the most keys that followed a master which was down when that one
// started again. It gets what that one has by then.
type Beside struct {
	Addr fleet.Addr `json:"addr"`
	Keys int64      `json:"keys"`
}

// GaveUp is the marker of an instance that was the master and starts as one again
// only when no failover can come from its agent's request any more.
type GaveUp struct {
	// Claim is the id of the claim that goes with it; empty: there is no marker.
	Claim string `json:"claim"`
	// Sentinel is the node of the one sentinel that is asked. Until it is on disk
	// nobody has been asked.
	Sentinel string `json:"sentinel,omitempty"`
}

// Disk is what the files of an instance say.
type Disk struct {
	Dataset fleet.Dataset
	// Bytes is the size of the data files.
	Bytes int64
	// PassedOver: a start with AOF on would pass over the newest data: a snapshot without
	// an AOF, or one that a full sync brought before its AOF was whole (hazard D3).
	PassedOver bool
	// OnlyWithAOF: a start with AOF off would pass over the newest data.
	OnlyWithAOF bool
	// Behind: the server held more when it ended than its files do.
	Behind bool
	// AOFIsEmpty: its append-only files hold no key, whatever they look like.
	AOFIsEmpty bool
	// Outlived: it was last seen without a key, and its snapshot is from before. Restored: the
	// append-only files are gone since, and a snapshot has come.
	Outlived, Restored bool
	// AOFIsVoid: they were made of a snapshot that nobody has loaded, and that was replaced or
	// moved away since.
	AOFIsVoid bool
	// Follows is the replicaof line of redis.conf.
	Follows fleet.Addr
	// Renumbered: redis.conf was written for another address.
	Renumbered bool
	// NoRole: there is no redis.conf that could name one, or no sentinel.conf.
	NoRole bool
}

// Redis is a server that answers.
type Redis struct {
	Role   fleet.Role
	LinkUp bool
	// CaughtUp: its master answered as a master of the same lineage, and is no
	// further than caughtUpWithin; looked at only where RaisePriority waits for it.
	CaughtUp bool
	// BranchedOff: see there; told once in some seconds while its priority is not 0.
	BranchedOff bool
	// CutOff: it has no link although its master answers; told only while its turn in an upgrade is due.
	CutOff   bool
	Priority int
	AOF      bool
	Loading  bool
	// SharedBase: the AOF of a master begins with the very file that dump.rdb is, its group
	// serves, and all its replicas are in sync; told once a minute.
	SharedBase bool
	// AOFIsGone: its append-only files were removed while it ran; told once a minute.
	AOFIsGone bool
	// RefusesWrites: a master that wants more good replicas than it has.
	RefusesWrites bool
	// Master is whom a replica follows. Stranded: it was seen Stranded for long.
	Master   fleet.Addr
	Stranded bool
	// SyncLoop is the engine's reason if the replica keeps requesting full syncs, and empty otherwise.
	SyncLoop string
	// DiskError: it cannot write its data, and may refuse to end (hazard D2).
	DiskError bool
	// ProbeSeen is the value of the probe key, WriteTried whether a write to
	// this replica was tried since it runs.
	ProbeSeen  string
	WriteTried bool
	// RewriteDue: CONFIG REWRITE was not tried on this process, role and file yet, or
	// a minute ago (hazard S15).
	RewriteDue bool
}

// Sentinel is a sentinel that answers.
type Sentinel struct {
	// Peers are the ids of the other sentinels that it knows.
	Peers map[string]bool
	// Reached are the ids of those that answer it now.
	Reached map[string]bool
	// Master is the address that it names.
	Master fleet.Addr
	// WaitsFor is the server that it promoted and that is down (hazard S22); else empty.
	WaitsFor fleet.Addr
	// FailsOver: it leads a failover that can end.
	FailsOver bool
	// Replaces: it and its quorum count that master as down, so that they look for another one.
	Replaces bool
}
