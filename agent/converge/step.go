package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
	"github.com/redfleet/redfleet/internal/site"
)

// Kind names what a step does.
type Kind string

// The kinds of step.
const (
	// Install makes the instance's folder and identity.
	Install Kind = "install"
	// StartRedis writes redis.conf with the role in Follow and starts the server.
	StartRedis Kind = "start-redis"
	// StartSentinel writes sentinel.conf, keeping what Sentinel wrote, and starts it.
	StartSentinel Kind = "start-sentinel"
	// Introduce tells the local sentinel of a peer that listens.
	Introduce Kind = "introduce"
	// TryRewrite runs CONFIG REWRITE and remembers its reply.
	TryRewrite Kind = "try-rewrite"
	// WriteProbe writes the probe key on the forming group's master, TryWrite
	// tries a write on a replica, ClearProbe removes the key again.
	WriteProbe Kind = "write-probe"
	TryWrite   Kind = "try-write"
	ClearProbe Kind = "clear-probe"
	// RaisePriority makes a caught-up replica promotable.
	RaisePriority Kind = "raise-priority"
	// LowerPriority keeps a replica from a promotion until it has caught up.
	LowerPriority Kind = "lower-priority"
	// Prefer has the sentinels choose this replica in a planned failover, and Unprefer takes that back.
	Prefer   Kind = "prefer"
	Unprefer Kind = "unprefer"
	// EnableAOF turns AOF on after a start from a snapshot.
	EnableAOF Kind = "enable-aof"
	// DisableAOF turns AOF off after a start that needed it to load the data.
	DisableAOF Kind = "disable-aof"
	// RenewAOF turns AOF off, so that EnableAOF begins it anew.
	RenewAOF Kind = "renew-aof"
	// RewriteAOF gives the AOF a base of its own after a start from a snapshot.
	RewriteAOF Kind = "rewrite-aof"
	// EndStranded ends an instance that cannot find back by itself, so that it is started
	// anew: a replica that follows another than the master and that no sentinel knows, or a
	// sentinel that waits for a server that is down.
	EndStranded Kind = "end-stranded"
	// Restart ends a replica in a rollout, so that it is started with the goal's directives.
	Restart Kind = "restart"
	// SetEngine has an instance's unit name the goal's engine, once for each upgrade.
	SetEngine Kind = "set-engine"
	// Retire stops an instance whose node left the group and keeps anything from
	// starting it again.
	Retire Kind = "retire"
	// Release gives the folder of an instance free whose group is no more.
	Release Kind = "release"
	// SetConfig brings the goal's directives to a running server, once for each change.
	SetConfig Kind = "set-config"
	// SetQuorum sets a sentinel's quorum, once for each change of the members.
	SetQuorum Kind = "set-quorum"
	// SetMonitor sets its times too, once for each change of its settings.
	SetMonitor Kind = "set-monitor"
	// Forget has a sentinel forget whom it knows of its group, once for a token.
	Forget Kind = "forget"
	// SetPasswords brings the passwords of a rotation to an instance.
	SetPasswords Kind = "set-passwords"
	// GiveWay has the unit of an adopted instance move it at its next start.
	GiveWay Kind = "give-way"
	// Move has systemd start that unit, which moves the instance.
	Move Kind = "move"
	// MaskOrigin takes that unit out of service once the instance has moved.
	MaskOrigin Kind = "mask-origin"
	// LeaveShared has the shared sentinel in Peer watch the group no more; ForgetShared has the sentinel in
	// Peer forget those in Peers, which have left.
	LeaveShared  Kind = "leave-shared"
	ForgetShared Kind = "forget-shared"
)

// Step is one thing to do, with its reason for log and event.
type Step struct {
	Kind     Kind
	Instance fleet.InstanceID
	Reason   string
	// Follow is the master to follow at StartRedis, zero for a master, and the
	// master to watch at StartSentinel.
	Follow fleet.Addr
	// Synced: that master answered, and holds data.
	Synced bool
	// Lineage is that of the master to follow, as it answered: a sync brings it before
	// anybody looks.
	Lineage string
	// Priority is the replica-priority to start with; at Prefer and Unprefer the one from before.
	Priority int
	// SnapshotFirst: the newest data is a snapshot that the engine would pass over with
	// AOF on (D3); it is made the base of the AOF first.
	SnapshotFirst bool
	// AOFFirst: the newest data is in an AOF, and the spec wants it off: it is loaded first.
	AOFFirst bool
	// AOFWasOff: the server last ran so, which says which of its files are the newest, as
	// AOFIsEmpty does. AOFIsVoid: those of the AOF are put aside first.
	AOFWasOff, AOFIsEmpty, AOFIsVoid bool
	// Asked is when the answers were asked for by which it starts.
	Asked time.Time
	// Empty: its folder held no data file when that was decided, of a server that never ran
	// here. Files that count as no data, as of an AOF that was off, are files all the same.
	Empty bool
	// Prepared: what it starts as is written and noted already.
	Prepared bool
	// Nodes is the nodes.conf to start with. Takeover: Promote waits for no votes. Again: it was asked for before.
	Nodes           *nodesconf.View
	Takeover, Again bool
	// Migrating are the open slots that go with a Takeover.
	Migrating map[int]string
	// UnknownSlots are assigned with a Takeover, because the replica does not know that its master owns them.
	UnknownSlots fleet.Slots
	// Quick: it starts by the rule quick-restart.
	Quick bool
	// GaveUp is the marker that the decision saw; a start goes only with that one.
	GaveUp GaveUp
	// HasData: what is released holds data, which stays where it is.
	HasData bool
	// Beside is for Memory.Beside.
	Beside Beside
	// SyncLoop is what EndSyncLoop records.
	SyncLoop SyncLoop
	// Drift is what SetBack sets back.
	Drift []fleet.Drifted
	// Fenced: an instance that ran before starts again, by the fence's word.
	Fenced bool
	// Invocation is the process that SetPasswords, SetTLS or EndClear is for; empty for the file of one that is down.
	Invocation string
	// Switches: SetTLS changes the server's own port between clear and TLS.
	Switches bool
	// Site is what ForSite does; at a start, its Memory is where the site stands.
	Site site.Step
	// Peer is whom to introduce.
	Peer fleet.Member
	// Peers are whom to introduce again after Forget, and Master, there and at
	// Introduce, the master that the sentinel names.
	Peers  []fleet.Member
	Master fleet.Addr
}

// freshFor is how long answers hold by which a server may start as the master: the
// margin that the rule young-sentinels keeps of down-after.
const freshFor = 2 * time.Second

// Stale: the start as the master goes back to answers of so long ago that the
// sentinels may have chosen another one since (hazard S20). Whoever carries the step
// out stood still in between, or its disk did; it is to be decided anew.
func (s Step) Stale(now time.Time) bool {
	return s.Kind == StartRedis && s.Follow == (fleet.Addr{}) && now.Sub(s.Asked) > freshFor
}

// SameStart: the start that was prepared is the one that is decided now, so that a
// disk that is slow need not take what was written once more.
func (s Step) SameStart(now Step) bool {
	return s.Kind == now.Kind && s.Follow == now.Follow && s.Priority == now.Priority && (s.SnapshotFirst || !now.SnapshotFirst) && s.AOFFirst == now.AOFFirst &&
		s.Site.Memory.Site == now.Site.Memory.Site && now.GaveUp == GaveUp{} && !now.Quick && sameNodes(s.Nodes, now.Nodes)
}

// Outcome is what Plan decided: steps in order, and for each instance that is
// not where it should be the reason, with the fence's rule where it gave one.
type Outcome struct {
	Steps   []Step
	Reasons map[fleet.InstanceID]string
	Rules   map[fleet.InstanceID]string
}
