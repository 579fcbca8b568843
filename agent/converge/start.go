package converge

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/topology"
	"github.com/redfleet/redfleet/internal/topology/sentinel"
)

// peerPatience is how long a first start waits for its peers to listen: Redis
// and Sentinel try a refused connection again only after a whole second, so
// starting some milliseconds too early costs more than waiting for them.
const peerPatience = time.Second

// defaultPriority is Redis's own default of replica-priority.
const defaultPriority = 100

func startRedis(g *fleet.InstanceGoal, in Instance, f Facts, row fleet.Transition) ([]Step, why) {
	if awaits(g, row) {
		return nil, why{ruleLooking, g.Seed.Await}
	}
	c := fenceCase(g, in, f.Now)
	d := holdAfterSyncLoop(g, in, fenced(g, in, c, row), f.Now)
	if !d.Start {
		return promote(g, in, d, f.Now), why{d.Rule, d.Reason}
	}
	if d.Follow != (fleet.Addr{}) && g.Seed != nil && !in.Detached() && waitFor(in, f, d.Follow) {
		return nil, why{"await-master", "waiting until the master " + d.Follow.String() + " listens"}
	}
	s := Step{Kind: StartRedis, Instance: g.ID, Reason: d.Reason, Follow: d.Follow, Asked: in.Asked, Nodes: d.Nodes,
		Fenced: row.Step == fleet.StepReturn, Quick: d.Rule == fence.RuleQuickRestart, GaveUp: in.Memory.GaveUp, Priority: defaultPriority,
		AOFWasOff: in.Memory.AOFWasOff, AOFIsEmpty: in.Disk.AOFIsEmpty, AOFIsVoid: in.Disk.AOFIsVoid, SnapshotFirst: in.Disk.PassedOver, AOFFirst: in.Disk.OnlyWithAOF && !g.Config.Persistent(),
		Empty: row.Step == fleet.StepStart && !in.Disk.Dataset.Present && in.Disk.Bytes == 0}
	if i := slices.IndexFunc(in.Servers, func(v fence.ServerView) bool { return v.Answered && v.Addr == d.Follow }); i >= 0 {
		s.Lineage, s.Synced = in.Servers[i].ReplID, in.Servers[i].Keys > 0
	}
	if d.Follow != (fleet.Addr{}) && g.Cluster == nil && !besideNone(g, in, d.Follow) && (lacksData(g, in) || leftBehind(g, in, c, d.Follow)) || in.Detached() {
		s.Priority = 0
	}
	if d.Follow == (fleet.Addr{}) && g.Seed == nil {
		s.Beside = beside(g, in)
	}
	return []Step{s}, why{d.Rule, d.Reason}
}

func beside(g *fleet.InstanceGoal, in Instance) (most Beside) {
	for _, v := range in.Servers {
		if v.Answered && v.Role == fleet.RoleReplica && v.Master == g.Addr && v.Keys > most.Keys {
			most = Beside{v.Addr, v.Keys}
		}
	}
	return most
}

// ruleLooking: nobody starts before every node has looked at its disk since the election.
const ruleLooking = "looking"

func awaits(g *fleet.InstanceGoal, row fleet.Transition) bool {
	return g.Seed != nil && g.Seed.Await != "" && row.Step == fleet.StepStart
}

// lacksData: the replica is new, lost its data, ended before what it had was on its disk,
// never caught up, or is empty beside a server that is not, and must not be promotable before it has caught up
// (hazard S19). One that was last seen in step with an empty group is none of
// these.
func lacksData(g *fleet.InstanceGoal, in Instance) bool {
	beside := slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Answered && (s.Keys > 0 || s.Loading) })
	lost := !in.Disk.Dataset.Present && (hadData(g, in) || !in.Memory.Started || beside)
	return in.Memory.RaisePriority || lost || in.Disk.Behind
}

// hadData: the instance held data when it ran, or its group was written to while it
// formed, which a disk that is lost takes from the memory.
func hadData(g *fleet.InstanceGoal, in Instance) bool { return in.Memory.HadData || written(g) }

// unseen: it was started, and nobody has seen it answer since: its agent stood still, or
// ended with its machine. Clients may have written to it meanwhile, and this node's goal
// may be older than the news of that (no-empty-master). Where it
// kept its files they say what it held; where it has none it waits for the others' word.
func unseen(in Instance) bool { return in.Memory.Started && in.Memory.ReplID == "" }

// written: the group forms, and clients wrote to it already.
func written(g *fleet.InstanceGoal) bool { return g.Seed != nil && g.Seed.Written }

// aloneFor is how much longer than the instance has been down most sentinels must
// have run to show that the group lived on without it. After a loss of power
// everywhere they come up within that time of each other.
const aloneFor = time.Minute

// leftBehind: the replica holds data, and the group took writes without it, so
// that it would lose them as the next master: its master answers and holds data,
// or another server that answers has gone further or was promoted, of which its sentinel
// may not have told the others yet, or a sentinel heard its master
// after it, or most sentinels have run all the time. Sentinel itself takes a replica that
// has never had a link since its start for a good one, however old its data is
// (hazard S19; seen on Redis 7.0.15: 500 of 501 acknowledged writes lost). After a
// loss of power everywhere nobody was left behind, and any replica may have to
// take over.
func leftBehind(g *fleet.InstanceGoal, in Instance, c fence.Case, master fleet.Addr) bool {
	if slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool {
		return s.Addr == master && s.Answered && (s.Keys > 0 || s.Loading)
	}) || outlived(c, master) || spared(c, master) {
		return true
	}
	if _, outrun := fence.Outrun(c); outrun {
		return true
	}
	if _, promoted := fence.Succeeded(c); promoted {
		return true
	}
	ran := 0
	for _, s := range in.Sentinels {
		if s.Answered && s.Uptime > c.DownFor+aloneFor {
			ran++
		}
	}
	return in.Disk.Dataset.Present && ran >= fleet.Majority(len(in.Sentinels))
}

// heardMargin is half a sentinel's ping period: so much later it can have heard the one
// than the other of two servers that ended at one moment. More proves it better, and
// tells less of those that ended a second or two after each other; in doubt the group
// waits for its last master.
const heardMargin = 500 * time.Millisecond

// outlived: a sentinel that had run meanwhile heard the master when this instance had
// ended. No clock of this machine says when that was, after a loss of power; one
// sentinel is enough, since in a group of two there is no majority that has not been
// down.
func outlived(c fence.Case, master fleet.Addr) bool {
	return slices.ContainsFunc(c.Sentinels, func(v fence.SentinelView) bool {
		return v.Answered && v.Names == master && v.SelfSilence > v.Silence+heardMargin
	})
}

// spared: the machine may have lost its power, and with it the last second, while another
// replica lives that has data and can be promoted. Sentinel does not tell the two apart: after
// a start both say the offset 0 until they have a link. It does not
// promote one whose link has been down for ten times down-after; half of that leaves time
// for the failover.
func spared(c fence.Case, master fleet.Addr) bool {
	return c.Self.Rebooted && slices.ContainsFunc(c.Servers, func(s fence.ServerView) bool {
		return s.Answered && s.Role == fleet.RoleReplica && s.Master == master && s.Keys > 0 && s.Priority > 0 && s.LinkDownFor < 5*c.DownAfter
	})
}

// besideNone: nobody in the group held data when its initial master was elected nor
// showed any since, and that one is still the master to follow. One that the sentinels
// have promoted since may have taken writes (hazard S19). What the coordinator has heard of
// writes can be lost with Consul's state, so the servers count too, and what this one saw
// when it last started.
func besideNone(g *fleet.InstanceGoal, in Instance, master fleet.Addr) bool {
	return g.Seed != nil && g.Seed.Fresh && !hadData(g, in) && !in.Memory.RaisePriority && master == g.Seed.Master &&
		!slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Answered && s.Keys > 0 && !s.OnlyProbe })
}

func fenceCase(g *fleet.InstanceGoal, in Instance, now time.Time) fence.Case {
	c := fence.Case{
		Self: fence.Self{
			Addr: g.Addr, Follows: in.Disk.Follows, NoRole: in.Disk.NoRole,
			HasData: in.Disk.Dataset.Present, HadData: hadData(g, in) || unseen(in) || lostFiles(g, in), ReplID: in.Memory.ReplID,
			Ran: in.Memory.ReplID != "", Volatile: !g.Config.Persistent() || in.Disk.Behind || in.Disk.PassedOver || in.Memory.AOFWasOff, Lineages: in.Memory.Lineages.List(),
			Behind: in.Disk.Behind, Outlived: in.Disk.Outlived && !in.Disk.PassedOver, Restored: in.Disk.Restored,
			Placed:  in.Disk.PassedOver && (in.Disk.AOFIsEmpty && !in.Memory.AOFWasOff || !in.Memory.Knows(in.Disk.Dataset.ReplID)),
			Lineage: in.Disk.Dataset.ReplID, Offset: in.Disk.Dataset.Offset,
			DataBytes: in.Disk.Bytes, Retried: in.Memory.Retried,
			Rebooted: in.Memory.Boot != in.Boot, Renumbered: in.Disk.Renumbered,
			GaveUp: in.Memory.GaveUp != GaveUp{}, Asked: in.Memory.GaveUp.Sentinel,
		},
		Sentinels: in.Sentinels, Servers: in.Servers, Seed: g.Seed,
		Forced: in.Memory.Override.Allows(fence.RuleNoMajority, now),
	}
	if in.Cluster != nil {
		c.Cluster = in.Cluster.Down
	}
	if !in.DownSince.IsZero() {
		c.DownFor = now.Sub(in.DownSince)
	}
	if g.Monitor != nil {
		m := sentinel.Quickest(*g.Monitor, in.Sentinels)
		c.DownAfter, c.FailoverTimeout = m.DownAfter.Std(), m.FailoverTimeout.Std()
		c.Quorum, c.Restart = m.Quorum, m.OnCrash == fleet.OnCrashRestart
	}
	return c
}

// startSentinel: a sentinel that ran before starts from its own file at once
// (promise sentinel-state-kept); a new one, or one that lost its folder, needs to
// know the master.
func startSentinel(g *fleet.InstanceGoal, in Instance, f Facts, row fleet.Transition) ([]Step, why) {
	if awaits(g, row) {
		return nil, why{ruleLooking, g.Seed.Await}
	}
	s := Step{Kind: StartSentinel, Instance: g.ID, Reason: row.Reason, Asked: in.Asked}
	if row.Step == fleet.StepReturn && !in.Disk.NoRole {
		s.Fenced = true
		return []Step{s}, why{reason: row.Reason}
	}
	if master, starting := firstMaster(in); starting {
		if s.Follow = master; master == (fleet.Addr{}) {
			return nil, why{ruleSite, "its site is being promoted, and has no master yet"}
		}
		return []Step{s}, why{reason: row.Reason}
	}
	if g.Seed != nil {
		for _, m := range g.Servers {
			if waitFor(in, f, m.Addr) {
				return nil, why{reason: "waiting until " + m.Addr.String() + " listens"}
			}
		}
		s.Follow = g.Seed.Master
		return []Step{s}, why{reason: row.Reason}
	}
	c := fenceCase(g, in, f.Now)
	c.Self.Addr = fleet.Addr{} // a sentinel can follow whatever master is named
	d := fence.First(topology.Of(g.Topology), c)
	if !d.Start {
		d = joins(g, c, d)
	}
	if !d.Start || d.Follow == (fleet.Addr{}) {
		return nil, why{d.Rule, "the sentinel does not know whom to watch: " + d.Reason}
	}
	s.Follow, s.Reason = d.Follow, d.Reason
	return []Step{s}, why{d.Rule, d.Reason}
}

func waitFor(in Instance, f Facts, peer fleet.Addr) bool {
	return !in.Listening[peer] && f.Now.Sub(in.DownSince) < peerPatience
}
