package converge

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// peerWait is how long a first start waits for peers to listen. Redis and Sentinel retry a
// refused connection only after a second, so waiting is faster than starting slightly early.
const peerWait = time.Second

// defaultPriority is Redis's default replica-priority.
const defaultPriority = 100

func startRedis(g *fleet.InstanceGoal, in Instance, f Facts, row fleet.Transition) ([]Step, why) {
	if awaits(g, row) {
		return nil, why{ruleRechecking, g.Seed.Await}
	}
	c := fenceCase(g, in, f.Now)
	d := holdAfterSyncLoop(g, in, decideFence(g, in, c, row), f.Now)
	d = holdDuringElection(in, d, f.Now)
	resume := resumes(g, in, d)
	if resume && in.NoAgent && c.DownFor < agentWait {
		return nil, why{"await-agent", "waiting briefly for the agent, with which it can continue without a full sync"}
	}
	withoutAgent := c.Copies.NoAgent && g.Cluster == nil && in.owner(g).Allows(roles.NewestCopy) && d.Start &&
		d.Follow != fleet.Addr{}
	if withoutAgent {
		d = electWithoutAgent(g, c, d)
	}
	if !d.Start {
		return promote(g, in, d, f.Now), why{d.Rule, d.Reason}
	}
	if d.Follow != (fleet.Addr{}) && g.Seed != nil && !in.Detached() && waitFor(in, f, d.Follow) {
		return nil, why{"await-master", "waiting for the master " + d.Follow.String() + " to listen"}
	}
	s := Step{Kind: StartRedis, Instance: g.ID, Reason: d.Reason, Follow: d.Follow, Asked: in.Asked, Nodes: d.Nodes,
		Fenced: row.Step == fleet.StepReturn, Quick: d.Rule == fence.RuleQuickRestart, GaveUp: in.Memory.GaveUp, Priority: defaultPriority,
		AOFWasOff: in.Memory.AOFWasOff, AOFIsEmpty: in.Disk.AOFIsEmpty, AOFIsVoid: in.Disk.AOFIsVoid, SnapshotFirst: in.Disk.PassedOver, AOFFirst: in.Disk.OnlyWithAOF && !g.Config.Persistent(),
		Empty: row.Step == fleet.StepStart && !in.Disk.Dataset.Present && in.Disk.Bytes == 0}
	s.LacksData = lacksGroupData(g, in)
	if in.Copies.Own().FromSnapshot {
		s.SnapshotFirst, s.AOFWasOff = true, true
	}
	master := upstream(g, in, d)
	if i := slices.IndexFunc(in.Servers, func(v fence.ServerView) bool { return v.Answered && v.Addr == master }); i >= 0 {
		s.Lineage, s.Synced = in.Servers[i].ReplID, in.Servers[i].Keys > 0
	}
	serving, _ := runningMaster(g, in, d)
	s.Resume, s.Discard = resume && !in.NoAgent, in.Memory.Corrupt && serving.Keys > 0
	s.Replay = planReplay(g, in, d, s)
	if own := in.Copies.Own(); d.Follow != (fleet.Addr{}) && own.Data && (own.Known() || own.Offset > 0 || g.Seed == nil) {
		s.Hold = &own.Position
	}
	if own := c.Copies.Own(); d.Follow != (fleet.Addr{}) && own.Node != "" {
		own.Unavailable = g.Drained
		s.Answer = own.Stored()
	}
	if d.Follow != (fleet.Addr{}) && g.Cluster == nil && !emptySinceElection(g, in, d.Follow) || in.Detached() {
		s.Priority = 0
	}
	if s.Priority == 0 && withoutAgent && !g.Drained && c.Copies.Verdict().Outcome == newest.Leads {
		s.Priority = electedPriority
	}
	if d.Follow == (fleet.Addr{}) && g.Seed == nil {
		s.Beside = largestReplica(g, in)
	}
	return []Step{s}, why{d.Rule, d.Reason}
}

// replicaWait is how long a boot fence waits for another replica to start first.
const replicaWait = 2 * time.Second

// electWithoutAgent delays a replica's start d so that its fence can do what an agent would do continuously. A replica is
// compared only with those that are running, so while the master's node is silent, they start in the order of their names.
func electWithoutAgent(g *fleet.InstanceGoal, c fence.Case, d fence.Decision) fence.Decision {
	if other := c.Copies.Unattended(c.Servers); other != (fleet.Addr{}) {
		return fence.Decision{Rule: "newer-data", Reason: "no agent is running, so it first makes " + other.String() + " eligible", Promote: other}
	}
	absent, first := c.Copies.Absent(), ""
	for _, m := range g.Servers {
		responds := func(v fence.SentinelView) bool { return v.Node == m.Node && v.Answered }
		switch away := slices.Contains(absent, m.Node); {
		case m.Addr == d.Follow && (!away || slices.ContainsFunc(c.Sentinels, responds)):
			return d
		case m.Addr != d.Follow && away && m.Node < c.Copies.Node:
			first = m.Node
		}
	}
	if first != "" && c.DownFor < replicaWait {
		return fence.Hold("await-peer", "no agent is running and the master's node is silent: waiting briefly for the replica on "+first)
	}
	return d
}

func largestReplica(g *fleet.InstanceGoal, in Instance) (most LargestReplica) {
	for _, v := range in.Servers {
		if v.Answered && v.Role == fleet.RoleReplica && v.Master == g.Addr && v.Keys > most.Keys {
			most = LargestReplica{v.Addr, v.Keys}
		}
	}
	return most
}

// ruleRechecking blocks first starts until every node has rechecked its disk after the election.
const ruleRechecking = "looking"

func awaits(g *fleet.InstanceGoal, row fleet.Transition) bool {
	return g.Seed != nil && g.Seed.Await != "" && row.Step == fleet.StepStart
}

// hadData reports whether the instance had data, or clients wrote during bootstrap. The goal
// records the latter, so it survives a lost disk.
func hadData(g *fleet.InstanceGoal, in Instance) bool { return in.Memory.HadData || clientsWrote(g) }

// neverObserved reports whether the instance was started but never observed, because the agent froze or
// the node failed. It may have taken writes that the goal does not show yet, so without its files
// it must wait for its peers (no-empty-master).
func neverObserved(in Instance) bool { return in.Memory.Started && in.Memory.ReplID == "" }

// clientsWrote reports whether clients have written to a forming group.
func clientsWrote(g *fleet.InstanceGoal) bool { return g.Seed != nil && g.Seed.Written }

// emptySinceElection reports whether the group has been empty since its election and still has its initial
// master. A later master may have taken writes (hazard S19). Consul can lose the record of writes,
// so the peers' keys and the result of the last start count too.
func emptySinceElection(g *fleet.InstanceGoal, in Instance, master fleet.Addr) bool {
	return g.Seed != nil && g.Seed.Fresh && !hadData(g, in) && !in.Memory.RaisePriority && master == g.Seed.Master &&
		!slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Answered && s.Keys > 0 && !s.OnlyProbe })
}

func fenceCase(g *fleet.InstanceGoal, in Instance, now time.Time) fence.Case {
	c := fence.Case{
		Self: fence.Self{
			Addr: g.Addr, Follows: in.Disk.Follows, NoRole: in.Disk.NoRole,
			HasData: in.Disk.Dataset.Present, ReplID: in.Memory.ReplID,
			HadData: hadData(g, in) || neverObserved(in) || lostFiles(g, in),
			Ran:     in.Memory.ReplID != "", Volatile: !g.Config.Persistent() || in.Disk.Behind || in.Disk.PassedOver || in.Memory.AOFWasOff, Lineages: in.Memory.Lineages.List(),
			Behind: in.Disk.Behind, Outlived: in.Disk.Outlived && !in.Disk.PassedOver || leftBySync(g, in), Restored: in.Disk.Restored,
			Placed:  in.Disk.PassedOver && (in.Disk.AOFIsEmpty && !in.Memory.AOFWasOff || !in.Memory.Knows(in.Disk.Dataset.ReplID)),
			Lineage: in.Disk.Dataset.ReplID, Offset: in.Disk.Dataset.Offset,
			DataBytes: in.Disk.Bytes, Retried: in.Memory.Retried,
			Rebooted: in.Memory.Boot != in.Boot, Renumbered: in.Disk.Renumbered,
			GaveUp: in.Memory.GaveUp != GaveUp{}, Asked: in.Memory.GaveUp.Sentinel,
		},
		Sentinels: in.Sentinels, Servers: in.Servers, Copies: in.Copies, Seed: g.Seed,
		Forced: in.Memory.Override.Allows(fence.RuleNoMajority, now),
	}
	c.Copies.Forced = in.Memory.Override.Allows(fence.RuleAwaitNewest, now)
	if in.Cluster != nil {
		c.Cluster = in.Cluster.Down
	}
	if !in.DownSince.IsZero() {
		c.DownFor = now.Sub(in.DownSince)
	}
	if !c.Copies.Forced && GivesUpAbsent(g, c.Copies, c.DownFor) {
		c.WithoutAbsent, c.Copies.Forced = true, true
	}
	if g.Monitor != nil {
		m := sentinel.WithLowestThresholds(*g.Monitor, in.Sentinels)
		c.DownAfter, c.FailoverTimeout = m.DownAfter.Std(), m.FailoverTimeout.Std()
		c.Quorum, c.Restart = m.Quorum, m.OnCrash == fleet.OnCrashRestart
	}
	return c
}

// startSentinel plans a sentinel's start. A sentinel with a file starts from it immediately
// (promise sentinel-state-kept). Any other must first learn the master.
func startSentinel(g *fleet.InstanceGoal, in Instance, f Facts, row fleet.Transition) ([]Step, why) {
	if awaits(g, row) {
		return nil, why{ruleRechecking, g.Seed.Await}
	}
	s := Step{Kind: StartSentinel, Instance: g.ID, Reason: row.Reason, Asked: in.Asked}
	if row.Step == fleet.StepReturn && !in.Disk.NoRole {
		s.Fenced = true
		return []Step{s}, why{reason: row.Reason}
	}
	if in.Site != nil && g.Seed == nil {
		var known bool
		s.Site.Unlisted, known = in.Site.Unlisted()
		if !known {
			return nil, why{ruleSite, "querying the local servers"}
		}
	}
	if master, starting := firstMaster(in); starting {
		s.Follow = master
		if master == (fleet.Addr{}) {
			return nil, why{ruleSite, "its site is being promoted and has no master yet"}
		}
		return []Step{s}, why{reason: row.Reason}
	}
	if g.Seed != nil {
		for _, m := range g.Servers {
			if waitFor(in, f, m.Addr) {
				return nil, why{reason: "waiting for " + m.Addr.String() + " to listen"}
			}
		}
		s.Follow = g.Seed.Master
		return []Step{s}, why{reason: row.Reason}
	}
	c := fenceCase(g, in, f.Now)
	c.Self.Addr = fleet.Addr{} // a sentinel can monitor any master
	d := fence.First(topology.Of(g.Topology), c)
	if !d.Start {
		d = planSentinelJoin(g, c, d)
	}
	if !d.Start || d.Follow == (fleet.Addr{}) {
		return nil, why{d.Rule, "the sentinel does not know which master to monitor: " + d.Reason}
	}
	s.Follow, s.Reason = d.Follow, d.Reason
	return []Step{s}, why{d.Rule, d.Reason}
}

func waitFor(in Instance, f Facts, peer fleet.Addr) bool {
	return !in.Listening[peer] && f.Now.Sub(in.DownSince) < peerWait
}
