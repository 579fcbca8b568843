// Package fence decides who may start as what when a redis-server that ran
// before is down: after a crash, a shutdown, a reboot, or a power loss of the
// whole fleet (promises sentinel-owns-master, no-empty-master, data-wins).
//
// The decision is pure. It needs neither Consul nor the coordinator, only what
// the group's own sentinels and servers answered (promise fail-static).
//
// What holds in every topology is here; Rules are a topology's own.
package fence

import (
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

// SentinelView is what one sentinel of the group answered.
type SentinelView struct {
	Node     string
	Answered bool
	// Names is the master that this sentinel names.
	Names fleet.Addr
	// Epoch is the configuration epoch under which it names it.
	Epoch uint64
	// Flags of the master in this sentinel, comma separated.
	Flags string
	// Uptime of the sentinel process.
	Uptime time.Duration
	// DownAfter, FailoverTimeout and Quorum are what it goes by, whatever a goal says.
	DownAfter, FailoverTimeout time.Duration
	Quorum                     int
	// Awaits: it leads a failover that has promoted the instance that wants to start, and
	// has counted that one as down since. Sentinel ends such a failover only when the
	// promoted server answers again, whatever else happens (seen on Redis 7.0.15).
	Awaits bool
	// Chose: it leads a failover for which it has chosen the instance that wants to start, and
	// promotes that as soon as it answers.
	Chose bool
	// Tilt: it has stopped to judge, after a clock that jumped or a process that
	// stood still (hazard S16). Its flags are those of before, and it fails
	// nothing over; the master that it names still counts.
	Tilt bool
	// Promotable are the replicas that this sentinel could promote, Alive those
	// that it has not counted as down.
	Promotable, Alive []fleet.Addr
	// Knows is what it would choose by, of each replica.
	Knows map[fleet.Addr]Known
	// Replicas are all replicas that it knows.
	Replicas []fleet.Addr
	// Silence is how long ago the master last answered this sentinel.
	Silence time.Duration
	// Heard: the master that it names has answered it since it started.
	Heard bool
	// SelfSilence is how long ago the instance that wants to start last answered it,
	// as the replica that this sentinel knows; 0 where it knows none at its address.
	SelfSilence time.Duration
	// Usable is how many sentinels this one reaches, itself among them.
	Usable int
	// Reaches are the nodes of the other sentinels of the group among them.
	Reaches []string
}

// FailsOver: the sentinel leads a failover right now.
func FailsOver(v SentinelView) bool { return strings.Contains(v.Flags, "failover_in_progress") }

// Known is a replica as a sentinel knows it.
type Known struct {
	// Priority comes first in its choice, then Offset, as the replica's INFO said
	// InfoAge ago.
	Priority int
	Offset   int64
	InfoAge  time.Duration
}

// ServerView is what one server of the group answered.
type ServerView struct {
	Addr     fleet.Addr
	Answered bool
	Role     fleet.Role
	Master   fleet.Addr
	Keys     int64
	// OnlyProbe: the one key that it holds is redfleet's own probe, which no client
	// wrote. It does not count as data that a master has lost.
	OnlyProbe bool
	// Loading: it reads what it has on disk, or gets it from its master, and Keys
	// does not say yet how much that is. It counts as data.
	Loading bool
	// ReplID and ReplID2 are the lineages that the server's data belongs to,
	// Offset how far it has come in the first, and SecondOffset where the second ended.
	ReplID, ReplID2      string
	Offset, SecondOffset int64
	// Priority is its replica-priority; at 0 Sentinel never promotes it. LinkDownFor is how
	// long it has had no link to its master: 0 while it has one, negative if it never had.
	Priority    int
	LinkDownFor time.Duration
}

// Self is the instance that wants to start.
type Self struct {
	Addr fleet.Addr
	// Follows is the master that its redis.conf names; zero for a master.
	Follows fleet.Addr
	// NoRole: there is no redis.conf that says what it was.
	NoRole bool
	// Ran: it was seen to run and answer here.
	Ran bool
	// HasData: its folder holds data now. HadData: it held some when it ran.
	HasData, HadData bool
	// Placed: its data is a snapshot of no lineage that it ever had, as a backup that was
	// put into its folder.
	Placed bool
	// Outlived: its data is a snapshot from before all keys were deleted. Restored: somebody put a
	// snapshot in the place of its append-only files after that.
	Outlived, Restored bool
	// ReplID is the last lineage that it was seen with; empty if unknown.
	ReplID string
	// Lineages are all that it was seen with, or its files while it ran; empty
	// where none was noted.
	Lineages []string
	// Lineage is that of its files now, Offset how far they have come in it;
	// empty and 0 where they do not tell.
	Lineage string
	Offset  int64
	// Volatile: it has no append-only file, so that an empty folder, or an old
	// snapshot in it, says nothing of what it held when it ended.
	Volatile bool
	// Behind: it ended before its append-only file was whole, as after a full sync, so its files
	// lack all that came since that began.
	Behind bool
	// GaveUp: its agent gave the master's role up, to ask for a failover at once
	// (hazard S20). Asked is the node of the sentinel that was asked; empty: none yet.
	GaveUp bool
	Asked  string
	// DataBytes is the size of its data files.
	DataBytes int64
	// Retried: it was started again as the master after a crash, and has not run
	// long enough since to be trusted with a second time.
	Retried bool
	// Rebooted: the machine may have lost its power since it was last seen running, and with
	// it what its disk had not synced.
	Rebooted bool
	// Renumbered: it last ran at another address. The sentinels were started anew for that, so that
	// their youth says nothing of the other machines.
	Renumbered bool
}

// Case is all that a decision rests on.
type Case struct {
	Self Self
	// Sentinels has one view for each sentinel of the group, Servers one for
	// each other server.
	Sentinels []SentinelView
	Servers   []ServerView
	// DownAfter is the sentinels' down-after, DownFor how long the instance has
	// been seen down.
	DownAfter, DownFor time.Duration
	// FailoverTimeout is the sentinels' failover-timeout, Quorum their quorum.
	FailoverTimeout time.Duration
	Quorum          int
	// Restart: a master that crashed rather starts again than that it waits for a
	// failover (on_crash = "restart").
	Restart bool
	// Forced is true while an operator overrides RuleNoMajority.
	Forced bool
	// Seed is there while the group forms.
	Seed *fleet.Seed
	// Cluster is there for an instance of a cluster; Servers are those of its shard.
	Cluster *Cluster
}

// Cluster is what an instance of a cluster starts by.
type Cluster struct {
	Goal *fleet.ClusterGoal
	// Own is its nodes.conf where FromFile, and else what its agent remembers; it can be empty. Foreign is the id in a
	// nodes.conf of another cluster.
	Own      nodesconf.View
	FromFile bool
	Foreign  string
	// Peers are the views of the other instances that answered.
	Peers []nodesconf.View
	// Unwritten is how long ago its data files were last changed.
	Unwritten time.Duration
	// Promoted: it became a master so recently that a replica may have won an election just before.
	Promoted bool
}

// RuleNoMajority holds an instance while too few of its group answer to tell who the master is.
const RuleNoMajority = "no-majority"

// RuleForced starts an instance for which an operator has overridden RuleNoMajority.
const RuleForced = "forced"

// RuleQuickRestart is the rule by which a master that crashed starts again as the
// master although a replica could be promoted. Whoever carries it out notes that.
const RuleQuickRestart = "quick-restart"

// Decision says whether the instance may start, as what, and why.
type Decision struct {
	Start bool
	// Follow is the master to follow; zero means: start as master.
	Follow fleet.Addr
	Rule   string
	Reason string
	// Nodes is the nodes.conf with which an instance of a cluster starts.
	Nodes *nodesconf.View
	// Promote is the replica that is to take over from one that is held; Takeover: without votes. Migrating are the
	// slots that it has to go on with, as in a view.
	Promote   fleet.Addr
	Takeover  bool
	Migrating map[int]string
	// UnknownSlots are the master's slots that the replica would not claim: it has not heard of them yet, or a delayed
	// packet from before the last failover has removed them from its view.
	UnknownSlots fleet.Slots
}

// Rules are what a topology adds to the rules of this package.
type Rules interface {
	// First decides for an instance that never ran on its node.
	First(Case) Decision
	// Return decides for one that did.
	Return(Case) Decision
}

// First gives the decision for an instance that never ran on this node.
func First(r Rules, c Case) Decision {
	if d, held := foreign(c); held {
		return d
	}
	return r.First(c)
}

// Return gives the decision for one that ran here before. When in doubt the instance
// stays down: a held server loses nothing, a second master does.
func Return(r Rules, c Case) Decision {
	if d, held := foreign(c); held {
		return d
	}
	return r.Return(c)
}

// Follow starts an instance as a replica of master, unless that would wipe what
// it holds: a server that answers, is empty and of another lineage is followed
// by nobody with data, whoever named it (promise data-wins).
func Follow(c Case, rule string, master fleet.Addr, reason string) Decision {
	if c.Self.Restored {
		return Hold("data-wins", fmt.Sprintf(
			"a snapshot was put into its folder in place of the append-only files, and its master is %s, whose data would replace it: to go back to that snapshot, "+
				"remove the group and make it anew with it; where the master has its data already, move dump.rdb out of the folder", master))
	}
	for _, s := range c.Servers {
		if s.Addr != master || !s.Answered || !c.Self.HasData || c.Self.Outlived || s.Keys > 0 || s.Loading {
			continue
		}
		if !c.Self.Placed && c.Self.ReplID != "" && (s.ReplID == c.Self.ReplID || s.ReplID2 == c.Self.ReplID) {
			continue
		}
		return Hold("data-wins", fmt.Sprintf(
			"its master would be %s, which is empty and of another lineage, while this node holds data; it will not be wiped: copy this node's data folder now, since the first write to the master ends this; "+
				"then find out why the master is empty. To follow it, move the data files out of this node's folder, and it starts by itself", master))
	}
	return Start(rule, master, reason)
}

// Hold keeps the instance down.
func Hold(rule, reason string) Decision { return Decision{Rule: rule, Reason: reason} }

// Start lets it start as a replica of follow, or as a master where that is zero.
func Start(rule string, follow fleet.Addr, reason string) Decision {
	return Decision{Start: true, Follow: follow, Rule: rule, Reason: reason}
}
