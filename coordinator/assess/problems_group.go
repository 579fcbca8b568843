package assess

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// group is a group past bootstrap.
type group struct {
	state fleet.State
	a     fleet.Assessment
	now   health.Group
	work  work
}

// failing returns the names of the failed checks, except the proxies check.
func (g *group) failing() (names []string) {
	for _, c := range g.a.Checks {
		if !c.OK && c.Name != fleetstatus.CheckProxies {
			names = append(names, c.Name)
		}
	}
	return names
}

func (g *group) fails(check string) bool { return slices.Contains(g.failing(), check) }

func (g *group) whole(kind ProblemKind) []Problem { return []Problem{{Kind: kind, Group: g.a.Name}} }

func (g *group) at(kind ProblemKind, i *health.Instance) Problem {
	of := fleet.KindRedis
	if slices.Contains(g.now.Sentinels, i) {
		of = fleet.KindSentinel
	}
	id := fleet.NewInstanceID(of, g.a.Name, i.Addr.Port)
	return Problem{Kind: kind, Group: g.a.Name, Node: i.Node, Unit: "redfleet-" + strings.Replace(string(id), "-", "@", 1)}
}

// reportingServers returns the running servers with current reports, including those that answer with an error.
func (g *group) reportingServers() []*health.Instance {
	return slices.DeleteFunc(slices.Clone(g.now.Servers), func(i *health.Instance) bool {
		return !health.IsOnline(g.state, i.Node) || !i.Up && (i.ErrorReply == "" || i.Report.Redis == nil)
	})
}

// masterOf returns the master of i's group or shard, possibly i, or nil.
func (g *group) masterOf(i *health.Instance) *health.Instance {
	for _, s := range g.now.Shards {
		if slices.Contains(s.Servers, i) {
			return s.Master
		}
	}
	return g.now.Master
}

func (g *group) unserved() []Problem {
	switch {
	case g.a.Site != nil && g.a.Site.State.Follows(): // a standby has no master
	case g.a.Topology != fleet.Cluster && g.a.Master == nil:
		return g.whole(NoMaster)
	case g.a.Topology == fleet.Cluster && (g.a.State == fleet.GroupDown || len(health.Live(g.now.Servers)) == 0):
		return g.whole(SlotsUnserved)
	case g.a.InSync != nil && g.a.InSync.Waiting != "":
		return g.whole(WritesWaiting)
	}
	return nil
}

// quorumLost returns a problem per missing sentinel, except those being added.
func (g *group) quorumLost() (out []Problem) {
	if g.a.Quorum == nil || g.a.Quorum.OK {
		return nil
	}
	for n, i := range g.now.Sentinels {
		if !g.a.Sentinels[n].OK && !g.isJoining(i) {
			out = append(out, g.at(QuorumLost, i))
		}
	}
	return out
}

// isJoining reports whether i is being added and has not run yet.
func (g *group) isJoining(i *health.Instance) bool {
	notStarted := i.Report == nil || i.Report.State == fleet.Absent || i.Report.State == fleet.Prepared
	return g.work.open && health.IsOnline(g.state, i.Node) && notStarted
}

// storage returns persistence and memory problems, which nothing else explains.
func (g *group) storage() (out []Problem) {
	for _, i := range g.reportingServers() {
		switch r := i.Report.Redis; {
		case cannotPersist(i):
			out = append(out, Problem{Kind: PersistenceFailing, Group: g.a.Name, Node: i.Node})
		case r.Full != nil && g.masterOf(i) == i:
			out = append(out, Problem{Kind: MemoryFull, Group: g.a.Name, Node: i.Node})
		}
	}
	return out
}

func (g *group) writesRefused() (out []Problem) {
	for _, i := range g.reportingServers() {
		r := i.Report.Redis
		alone := r.GoodReplicas < r.MinReplicas
		if g.masterOf(i) == i && (alone || r.NoClients || r.Barred != "") {
			out = append(out, Problem{Kind: WritesRefused, Group: g.a.Name, Node: i.Node,
				ByHand: alone && slices.Contains(r.Drift, "min-replicas-to-write") || r.NoClients && slices.Contains(r.Drift, "maxclients")})
		}
	}
	return out
}

// members returns a problem per offline node, and per unhealthy instance on other nodes.
func (g *group) members() (out []Problem) {
	for _, i := range slices.Concat(g.now.Servers, g.now.Sentinels) {
		gone := Problem{Kind: NodeGone, Group: g.a.Name, Node: i.Node}
		switch {
		case slices.Contains(g.work.away, i.Node), slices.Contains(out, gone):
		case !health.IsOnline(g.state, i.Node):
			out = append(out, gone)
		case slices.Contains(g.work.restarted, i.Node), g.isJoining(i):
		default:
			if kind := g.problemOf(i); kind != "" {
				out = append(out, g.at(kind, i))
			}
		}
	}
	return out
}

func (g *group) problemOf(i *health.Instance) ProblemKind {
	if n := slices.Index(g.now.Sentinels, i); n >= 0 {
		if !i.Up || !g.a.Sentinels[n].OK && !g.work.busy {
			return SentinelDown
		}
		return ""
	}
	master := g.masterOf(i)
	switch {
	case isLoading(i), cannotPersist(i) && (i.Up || i.ErrorReply != ""):
		return ""
	case i.ErrorReply != "": // ServerDown suggests a restart
		return FailingCheck
	case !i.Up:
		return ServerDown
	case master == nil || master == i || g.work.busy || !master.Report.Redis.PasswordOK:
		return ""
	case i.Report.Redis.Link != "up" || i.Report.Redis.Master != master.Addr:
		return ReplicaLinkDown
	case master.Report.Redis.Behind[i.Addr.String()] > MaxLag:
		return ReplicaBehind
	}
	return ""
}

// isLoading reports whether i is getting its data after a start, which a restart would only repeat.
func isLoading(i *health.Instance) bool {
	return i.Report != nil && i.Report.Redis != nil && (i.Report.Redis.Loading || i.Report.Redis.FirstSync)
}

// cannotPersist reports whether i cannot write its data, which a restart would lose.
func cannotPersist(i *health.Instance) bool {
	return i.Report != nil && i.Report.Redis != nil && (i.Report.Redis.AOFError || i.Report.Redis.SaveError)
}

func (g *group) openSlots() []Problem {
	if g.fails(cluster.CheckSlots) && !g.work.busy {
		return g.whole(SlotsOpen)
	}
	return nil
}

func (g *group) drift() (out []Problem) {
	for _, i := range g.reportingServers() {
		if len(i.Report.Redis.Drift) > 0 && !g.work.open {
			out = append(out, Problem{Kind: Drift, Group: g.a.Name, Node: i.Node})
		}
	}
	return out
}

// expectedDegraded reports whether the group is expected to be degraded.
func (g *group) expectedDegraded() bool {
	return g.work.open || len(g.work.away) > 0 || slices.ContainsFunc(g.now.Servers, isLoading)
}

// colocatedMasters returns a problem per node with half of a cluster's masters.
func (g *group) colocatedMasters() (out []Problem) {
	if g.expectedDegraded() || !g.fails(cluster.CheckMasters) {
		return nil
	}
	for _, node := range cluster.Crowded(g.now) {
		out = append(out, Problem{Kind: MastersTogether, Group: g.a.Name, Node: node})
	}
	return out
}

// zonesAtRisk returns a problem if a cluster would not survive the loss of a zone, although its layout could. A node with
// half of the masters has its own problem.
func (g *group) zonesAtRisk() []Problem {
	if g.expectedDegraded() || g.fails(cluster.CheckMasters) || len(cluster.ZonesAtRisk(g.now)) == 0 {
		return nil
	}
	return g.whole(ZoneRedundancyLost)
}

func (g *group) otherChecks() []Problem {
	if g.expectedDegraded() {
		return nil
	}
	return g.whole(FailingCheck)
}

func (g *group) proxies() (out []Problem) {
	for _, p := range g.a.Proxies {
		switch {
		case p.OK || !Expected(g.state, p):
		case p.State == string(fleet.ProxyGone):
			out = append(out, Problem{Kind: ProxyGone, Group: g.a.Name, Proxy: p.Name})
		default:
			out = append(out, Problem{Kind: ProxyAstray, Group: g.a.Name, Proxy: p.Name})
		}
	}
	return out
}
