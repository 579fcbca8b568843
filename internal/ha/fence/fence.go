// Package fence decides whether a stopped server may start, and in which role, after a crash,
// shutdown, reboot or fleet-wide power loss (promises sentinel-owns-master, no-empty-master,
// data-wins).
//
// The decision is pure. It needs only the replies of the group's sentinels and servers, not Consul
// or the coordinator (promise fail-static).
//
// This package has the rules common to all topologies; each adds its own through Rules. Most rules block a
// start. Outside clusters, these allow one:
//
//	seed, forming    the group is forming, and nothing contradicts the election: in the elected role
//	follow           a majority of the sentinels names another master: as its replica
//	as-it-was        it was a replica and there is no majority, or the group has no sentinels: in its previous role
//	young-sentinels  a majority names it and has run for less than down_after minus 2 s: as master
//	quick-restart    a majority names it, and it can return before a sentinel marks it as down: as master
//	no-replica       a majority names it, and no replica can be promoted: as master
//	only-server      it is the only server of a replication group: as master
//	forced           an operator overrode no-majority: in the role that the reachable members agree on
//	site             its site is inactive: detached
//	synchronous      its group is synchronous: detached
//
// young-sentinels avoids a needless failover after a complete power loss. A former master resumes only if package newest
// lets its copy lead: see AwaitNewest.
package fence

import (
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// SentinelView is the state reported by one of the group's sentinels.
type SentinelView struct {
	Node string
	Addr fleet.Addr
	// ID is the ID in the goal, and MyID the one that the sentinel reports.
	ID, MyID string
	// Answered is set if the query succeeded. Otherwise, Error may explain why.
	Answered bool
	Error    string
	// Names is the master that the sentinel reports.
	Names fleet.Addr
	// Epoch is that master's config epoch.
	Epoch uint64
	// Flags of the master in this sentinel, comma separated.
	Flags string
	// FailoverState is the phase of the failover that it runs, such as "wait_start".
	FailoverState string
	// CKQuorum is the error of SENTINEL CKQUORUM, if that was sent.
	CKQuorum string
	// Uptime of the sentinel process.
	Uptime time.Duration
	// DownAfter, FailoverTimeout and Quorum are the live values, which may differ from the goal.
	DownAfter, FailoverTimeout time.Duration
	Quorum                     int
	// Awaits is set if the sentinel leads a failover that promoted the starting instance and has
	// since marked it down. Sentinel finishes such a failover only when the promoted server
	// responds again (seen on Redis 7.0.15).
	Awaits bool
	// Chose is set if the sentinel leads a failover and will promote the starting instance as soon
	// as it responds.
	Chose bool
	// Tilt is set in TILT mode, after a clock jump or a stall (hazard S16). Flags is then stale and
	// the sentinel starts no failover, but Names is still valid.
	Tilt bool
	// Promotable lists the replicas that the sentinel could promote, Alive those not marked down.
	Promotable, Alive []fleet.Addr
	// Knows holds the selection criteria for each replica.
	Knows map[fleet.Addr]Known
	// Replicas lists all known replicas, and WouldDemote those whose promotion it could undo (hazard S25).
	Replicas, WouldDemote []fleet.Addr
	// Entries describes each of Replicas, and Peers each of the other sentinels.
	Entries, Peers []fleet.SeenInstance
	// Silence is how long ago the master last answered this sentinel.
	Silence time.Duration
	// Heard is set if the master has replied since the sentinel started.
	Heard bool
	// SelfSilence is the time since the starting instance last replied as a replica, or 0 if the
	// sentinel knows no replica at that address.
	SelfSilence time.Duration
	// Usable is the number of reachable sentinels, including this one.
	Usable int
	// Reaches lists the nodes of the group's other reachable sentinels.
	Reaches []string
}

// FailsOver reports whether the sentinel is leading a failover.
func FailsOver(v SentinelView) bool { return strings.Contains(v.Flags, "failover_in_progress") }

// Member returns the sentinel as a member of its group.
func (v SentinelView) Member() fleet.Member {
	return fleet.Member{Node: v.Node, Addr: v.Addr, ID: v.ID}
}

// Vote returns the master that the sentinel names, or zero if it did not answer. It is for fleet.MostNamed.
func (v SentinelView) Vote() fleet.Addr {
	if !v.Answered {
		return fleet.Addr{}
	}
	return v.Names
}

// Known is a replica as a sentinel knows it.
type Known struct {
	// Sentinel ranks replicas by Priority, then Offset. Both come from an INFO reply that is
	// InfoAge old.
	Priority int
	Offset   int64
	InfoAge  time.Duration
}

// ServerView is the state reported by one of the group's servers.
type ServerView struct {
	Addr            fleet.Addr
	Node, ID, Alias string
	// Answered is set if the query succeeded. Otherwise, Error may explain why, and Gone means that
	// the port is closed, so the process has exited.
	Answered, Gone bool
	Error          string
	// Ending is set if the server is shutting down. Its agent then requests a failover.
	Ending bool
	Role   fleet.Role
	// Master and LinkUp apply to replicas. Skipped is set if a command from a master has failed
	// since the server started.
	Master          fleet.Addr
	LinkUp, Skipped bool
	Keys            int64
	// OnlyProbe is set if the only key is redfleet's probe, which does not count as data.
	OnlyProbe bool
	// Loading is set while the server loads data from disk or from its master. The server then
	// counts as having data, regardless of Keys.
	Loading bool
	// ReplID and ReplID2 are the current and previous replication IDs. Offset is the position in
	// the first, and SecondOffset the end of the second.
	ReplID, ReplID2      string
	Offset, SecondOffset int64
	// BacklogStart is the first offset in the replication backlog.
	BacklogStart int64
	// Stored is the value of newest.StoredIn on a replica that has not synced since it started.
	Stored string
	// Priority is the replica-priority; 0 prevents promotion. LinkDownFor is how long the master
	// link has been down: 0 if it is up, negative if it never was.
	Priority    int
	LinkDownFor time.Duration
}

// Member returns the server as a member of its group.
func (s ServerView) Member() fleet.Member {
	return fleet.Member{Node: s.Node, Addr: s.Addr, ID: s.ID, Alias: s.Alias}
}

// Follows reports whether the server responded as a replica of master.
func (s ServerView) Follows(master fleet.Addr) bool {
	return s.Error == "" && s.Role == fleet.RoleReplica && s.Master == master
}

// Self describes the starting instance.
type Self struct {
	Addr fleet.Addr
	// Follows is the master that its redis.conf names; zero for a master.
	Follows fleet.Addr
	// NoRole is set if no redis.conf records the previous role.
	NoRole bool
	// Ran is set if the instance was ever seen responding on this node.
	Ran bool
	// HasData is set if the data directory has data now, HadData if the running server had any.
	HasData, HadData bool
	// Placed is set if the data is a snapshot with a replication ID that the instance never had,
	// such as a copied backup.
	Placed bool
	// Outlived is set if the data is a snapshot from before all keys were deleted, or one that a sync has left in a cache.
	// Restored is set if an operator replaced the AOF with a snapshot after such a deletion.
	Outlived, Restored bool
	// ReplID is the last observed replication ID; empty if unknown.
	ReplID string
	// Lineages lists all replication IDs observed on the running server or in its files.
	Lineages []string
	// Lineage and Offset are the replication ID and offset in the data files; zero if unknown.
	Lineage string
	Offset  int64
	// Volatile is set if there is no AOF, so the files do not show what the server held when it
	// stopped.
	Volatile bool
	// Behind is set if the server stopped before its AOF was complete, as after a full sync. The
	// files lack all writes since the rewrite began.
	Behind bool
	// GaveUp is set if the agent gave up the master role to request an immediate failover (hazard
	// S20). Asked is the node of the sentinel that got the request, if any.
	GaveUp bool
	Asked  string
	// DataBytes is the size of its data files.
	DataBytes int64
	// Retried is set if the instance restarted as master after a crash too recently to do so again.
	Retried bool
	// Rebooted is set if the node may have lost power, and so unsynced writes, since the instance
	// was last seen running.
	Rebooted bool
	// Renumbered is set if the instance last ran at another address. That change restarts the
	// sentinels, so their short uptime implies nothing about their nodes.
	Renumbered bool
}

// Case is the complete input of a decision.
type Case struct {
	Self Self
	// Sentinels has one view for each sentinel of the group, Servers one for
	// each other server.
	Sentinels []SentinelView
	Servers   []ServerView
	// Copies has the positions of the group's copies.
	Copies Copies
	// DownAfter is the sentinels' down-after, DownFor how long the instance has
	// been seen down.
	DownAfter, DownFor time.Duration
	// FailoverTimeout is the sentinels' failover-timeout, Quorum their quorum.
	FailoverTimeout time.Duration
	Quorum          int
	// Restart is set if a crashed master should restart rather than wait for a failover (on_crash =
	// "restart").
	Restart bool
	// Forced is true while an operator overrides RuleNoMajority.
	Forced bool
	// StartEmpty is set if no node has the data, and the goal allows a start without it.
	StartEmpty *fleet.EmptyStart
	// WithoutAbsent is set once a group without persistence has waited long enough for the servers that do not answer.
	WithoutAbsent bool
	// Seed is set while the group is forming.
	Seed *fleet.Seed
	// Cluster is set for a cluster instance. Servers then covers only its shard.
	Cluster *Cluster
}

// Cluster is the additional input for a cluster instance.
type Cluster struct {
	Goal *fleet.ClusterGoal
	// Own is the instance's nodes.conf if FromFile is set, and otherwise the agent's saved view,
	// which may be empty. Foreign is the ID in a nodes.conf from another cluster.
	Own      nodesconf.View
	FromFile bool
	Foreign  string
	// Peers are the views of the other instances that answered.
	Peers []nodesconf.View
	// Promoted is set if the instance became master so recently that a replica may have won an
	// election just before.
	Promoted bool
}

// RuleNoMajority holds an instance while too few peers respond to determine the master.
const RuleNoMajority = "no-majority"

// RuleNoData holds a server while no node is known to have its group's files.
const RuleNoData = "no-data"

// RuleForced starts an instance despite RuleNoMajority or RuleNoData.
const RuleForced = "forced"

// RuleQuickRestart restarts a crashed master as master although a replica could be promoted. The
// caller must record the restart.
const RuleQuickRestart = "quick-restart"

// Decision states whether the instance may start, in which role, and why.
type Decision struct {
	Start bool
	// Follow is the master to replicate from, or zero to start as master.
	Follow fleet.Addr
	Rule   string
	Reason string
	// Nodes is the nodes.conf with which an instance of a cluster starts.
	Nodes *nodesconf.View
	// Promote is the replica that should replace a held master, without an election if Takeover is
	// set. Migrating lists the slot migrations it must continue, as in a view.
	Promote   fleet.Addr
	Takeover  bool
	Migrating map[int]string
	// UnknownSlots are the master's slots that the replica would not claim: it has not heard of them yet, or a delayed
	// packet from before the last failover has removed them from its view.
	UnknownSlots fleet.Slots
}

// Rules is the topology-specific part of the fence.
type Rules interface {
	// First decides for an instance that never ran on its node.
	First(Case) Decision
	// Return decides for an instance that ran on its node before.
	Return(Case) Decision
}

// First decides for an instance that never ran on this node.
func First(r Rules, c Case) Decision {
	if d, held := holdIfUnrelated(c); held {
		return d
	}
	return r.First(c)
}

// Return decides for an instance that ran on this node before. When in doubt it holds the instance,
// because a second master would lose data.
func Return(r Rules, c Case) Decision {
	if d, held := holdIfUnrelated(c); held {
		return d
	}
	return r.Return(c)
}

// Synchronous decides for a server of a synchronous group. It starts as a replica of nowhere, and its agent assigns its role.
func Synchronous(c Case, nowhere fleet.Addr) Decision {
	if d, held := holdIfUnrelated(c); held {
		return d
	}
	return Start("synchronous", nowhere, "its group is synchronous, so its agent attaches or promotes it according to the in-sync set")
}

// Follow starts an instance as a replica of master, unless the sync would wipe its data. An
// instance with data never replicates from an empty server with an unrelated replication ID
// (promise data-wins).
func Follow(c Case, rule string, master fleet.Addr, reason string) Decision {
	if c.Self.Restored {
		return Hold("data-wins", fmt.Sprintf(
			"its append-only files were replaced with a snapshot, which a sync from master %s would overwrite: to restore the snapshot, "+
				"remove the group and recreate it from the snapshot; if the master already has that data, move dump.rdb out of the directory", master))
	}
	for _, s := range c.Servers {
		if s.Addr != master || !s.Answered || !c.Self.HasData || c.Self.Outlived || s.Keys > 0 || s.Loading {
			continue
		}
		if !c.Self.Placed && c.Self.ReplID != "" && (s.ReplID == c.Self.ReplID || s.ReplID2 == c.Self.ReplID) {
			continue
		}
		return Hold("data-wins", fmt.Sprintf(
			"it has data, but its master %s is empty and has an unrelated replication ID, so a sync would wipe it. Copy this node's "+
				"data directory now: the first write to the master ends this protection. Then find out why the master is "+
				"empty. To replicate from it anyway, move the data files away; the server then starts automatically", master))
	}
	return Start(rule, master, reason)
}

// Hold keeps the instance down.
func Hold(rule, reason string) Decision { return Decision{Rule: rule, Reason: reason} }

// Start starts the instance as a replica of follow, or as master if follow is zero.
func Start(rule string, follow fleet.Addr, reason string) Decision {
	return Decision{Start: true, Follow: follow, Rule: rule, Reason: reason}
}
