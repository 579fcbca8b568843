package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// Kind names what a step does.
type Kind string

// The kinds of step.
const (
	// Install creates the instance's directory and identity file.
	Install Kind = "install"
	// StartRedis writes redis.conf with the role in Follow and starts the server.
	StartRedis Kind = "start-redis"
	// StartSentinel writes sentinel.conf, keeping what Sentinel wrote, and starts it.
	StartSentinel Kind = "start-sentinel"
	// Introduce announces a listening peer to the local sentinel.
	Introduce Kind = "introduce"
	// TryRewrite runs CONFIG REWRITE and records the reply.
	TryRewrite Kind = "try-rewrite"
	// WriteProbe writes the probe key on the forming group's master, TryWrite
	// tries a write on a replica, ClearProbe removes the key again.
	WriteProbe Kind = "write-probe"
	TryWrite   Kind = "try-write"
	ClearProbe Kind = "clear-probe"
	// RaisePriority makes a caught-up replica promotable.
	RaisePriority Kind = "raise-priority"
	// LowerPriority makes a replica ineligible until it has caught up.
	LowerPriority Kind = "lower-priority"
	// Prefer makes the sentinels choose this replica in a switchover. Unprefer reverts that.
	Prefer   Kind = "prefer"
	Unprefer Kind = "unprefer"
	// EnableAOF turns AOF on after a start from a snapshot.
	EnableAOF Kind = "enable-aof"
	// DisableAOF turns AOF off after a start that needed it to load the data.
	DisableAOF Kind = "disable-aof"
	// RenewAOF turns AOF off, so that EnableAOF recreates it.
	RenewAOF Kind = "renew-aof"
	// RewriteAOF replaces an AOF base that is hard-linked to the snapshot.
	RewriteAOF Kind = "rewrite-aof"
	// EndStranded restarts an instance that cannot recover automatically: a replica with the wrong
	// master that no sentinel knows, or a sentinel waiting for a failed server.
	EndStranded Kind = "end-stranded"
	// Restart stops an instance, so that it restarts with the goal's configuration.
	Restart Kind = "restart"
	// SetEngine points an instance's unit at the goal's engine, once per upgrade.
	SetEngine Kind = "set-engine"
	// Retire stops and disables an instance whose node left the group.
	Retire Kind = "retire"
	// Release frees the directory of a removed group's instance.
	Release Kind = "release"
	// SetConfig applies the goal's directives to a running server, once per change.
	SetConfig Kind = "set-config"
	// SetQuorum sets a sentinel's quorum, once per membership change.
	SetQuorum Kind = "set-quorum"
	// SetMonitor sets a sentinel's quorum and timeouts, once per settings change.
	SetMonitor Kind = "set-monitor"
	// Forget resets a sentinel's known replicas and peers, once per token.
	Forget Kind = "forget"
	// SetPasswords applies rotated passwords to an instance.
	SetPasswords Kind = "set-passwords"
	// GiveWay makes an adopted instance's original unit move it at the next start.
	GiveWay Kind = "give-way"
	// Move starts the original unit to trigger the move.
	Move Kind = "move"
	// MaskOrigin takes the original unit out of service after the move.
	MaskOrigin Kind = "mask-origin"
	// AddPassword makes an unmoved sentinel with a separate password also accept the group's.
	AddPassword Kind = "add-password"
	// LeaveShared stops the shared sentinel Peer from monitoring the group. ForgetShared makes Peer
	// forget the departed sentinels in Peers.
	LeaveShared  Kind = "leave-shared"
	ForgetShared Kind = "forget-shared"
)

// Step is one planned action, with a reason for logs and events.
type Step struct {
	Kind     Kind
	Instance fleet.InstanceID
	Reason   string
	// Follow is the master to replicate from (StartRedis; zero to start as master) or to monitor
	// (StartSentinel).
	Follow fleet.Addr
	// Synced is set if Follow responded and has data.
	Synced bool
	// Elections makes LowerPriority bar a cluster's server from elections, and RaisePriority lift that bar.
	Elections bool
	// Lineage is Follow's replication ID, which a sync can store before the agent next polls.
	Lineage string
	// Hold is the position of a starting replica's files, which are linked until its sync shows whether to keep them.
	Hold *newest.Position
	// Answer is a starting replica's value of newest.StoredIn.
	Answer string
	// Priority is the initial replica-priority, that of Elect or, for Prefer and Unprefer, the one to restore.
	Priority int
	// SnapshotFirst makes the snapshot the AOF's base, because the engine would otherwise ignore
	// this newer data (D3).
	SnapshotFirst bool
	// Resume loads the final snapshot of a planned stop in place of the AOF. Discard sets damaged files aside.
	Resume, Discard bool
	// Replay says how to avoid the bugs of an engine that loads its AOF.
	Replay Replay
	// AOFFirst loads the AOF although the spec disables it, because it has the newest data.
	AOFFirst bool
	// AOFWasOff and AOFIsEmpty determine which files are newest. AOFIsVoid sets the AOF aside
	// first.
	AOFWasOff, AOFIsEmpty, AOFIsVoid bool
	// Asked is when the queries that justify the start began.
	Asked time.Time
	// Empty is set for a first start planned with no data files at all, not even a stale AOF.
	Empty bool
	// LacksData is set if the files of a starting server are not a copy of its group's data.
	LacksData bool
	// Prepared is set if the role is already written and the start recorded.
	Prepared bool
	// Nodes is the nodes.conf to start with. Takeover makes Promote and Elect skip the vote. Again marks a
	// repeated step.
	Nodes           *nodesconf.View
	Takeover, Again bool
	// Migrating holds the open slots transferred by a Takeover.
	Migrating map[int]string
	// UnknownSlots are assigned with a Takeover, because the replica does not know that its master owns them.
	UnknownSlots fleet.Slots
	// Quick marks a start under the quick-restart rule.
	Quick bool
	// GaveUp is the marker seen at planning. A start as master fails if it has changed.
	GaveUp GaveUp
	// HasData makes Release leave the data in place.
	HasData bool
	// Beside is stored in Memory.Beside.
	Beside LargestReplica
	// SyncLoop is what EndSyncLoop records.
	SyncLoop SyncLoop
	// Drift lists the settings that SetBack reverts.
	Drift []fleet.Drifted
	// Fenced marks the restart of an instance that ran before, as allowed by the fence.
	Fenced bool
	// Invocation is the target process of SetPasswords, SetTLS or EndClear, or empty for a stopped
	// instance.
	Invocation string
	// Switches is set if SetTLS changes the main port's protocol.
	Switches bool
	// Site is the action of ForSite. For a start, Site.Memory is the site's state.
	Site site.Step
	// Peer is the other instance that the step refers to.
	Peer fleet.Member
	// Peers are reintroduced after Forget. For Forget and Introduce, Master is the sentinel's
	// master.
	Peers  []fleet.Member
	Master fleet.Addr
}

// freshFor is how long responses justify a start as master. It is the young-sentinels rule's margin
// on down-after.
const freshFor = 2 * time.Second

// Stale reports whether a start as master relies on responses so old that a failover may have
// happened since (hazard S20), as after a process or disk stall. Such a start must be replanned.
func (s Step) Stale(now time.Time) bool {
	return s.Kind == StartRedis && s.Follow == (fleet.Addr{}) && now.Sub(s.Asked) > freshFor
}

// SameStart reports whether the files prepared for s also suit now, so that a slow disk need not be
// written again.
func (s Step) SameStart(now Step) bool {
	sameRole := s.Kind == now.Kind && s.Follow == now.Follow && s.Priority == now.Priority
	sameSource := (s.SnapshotFirst || !now.SnapshotFirst) && s.AOFFirst == now.AOFFirst
	sameSite := s.Site.Memory.Site == now.Site.Memory.Site
	return sameRole && sameSource && sameSite && now.GaveUp == GaveUp{} && !now.Quick && sameNodes(s.Nodes, now.Nodes)
}

// Outcome is the result of Plan: the ordered steps, and the reason and any fence rule for each
// instance that has not reached its goal.
type Outcome struct {
	Steps   []Step
	Reasons map[fleet.InstanceID]string
	Rules   map[fleet.InstanceID]string
	// Codes holds the code of each reason that has one.
	Codes map[fleet.InstanceID]fleet.Code
}
