package assess

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// view holds a group's expected instances with their reports and liveness.
type view struct {
	fleetState fleet.State
	g          fleet.GroupSpec
	rec        *fleet.Group
	// servers and sentinels are in the order of the spec.
	servers, sentinels []*member
	// votes is set if the group has sentinels.
	votes bool
	// claims lists the servers that report the master role. master is nil if there is none, or if
	// the sentinels do not decide between several.
	master *member
	claims []*member
	// shards is set instead of master for a cluster.
	shards []shard
	// site is set if the group has a second site.
	site *fleet.SiteGoal
	// inSync is set if the group is synchronous.
	inSync *fleet.InSyncReport
	// now is the input of the topology's checks.
	now health.Group
}

// member is one instance of the group.
type member struct {
	node string
	kind fleet.Kind
	id   fleet.InstanceID
	addr fleet.Addr
	// myid is the sentinel or cluster node ID, if assigned.
	myid string
	// found is set if the node has a report, rec.
	found bool
	rec   fleet.ReportRecord
	// inst is nil if the instance is not reported.
	inst *fleet.InstanceReport
	// at is the report's time, capped at now.
	at time.Time
	// up is set if the instance is running according to its report and its peers; inst.Redis or
	// inst.Sentinel is then set. gone is the evidence against a report that shows it running.
	up   bool
	gone string
	// reply is set if the instance runs but answers with an error.
	reply errorReply
	// silence explains why the agent is considered offline despite a live session. unknown is set
	// if no peer vouches for the instance either.
	silence string
	unknown bool
}

func newView(state fleet.State, g fleet.GroupSpec) *view {
	site := state.Site(g.Name)
	if site.Dormant() { // no sentinel runs
		g.Topology, g.Sentinel = fleet.Replication, fleet.SentinelSpec{Announce: g.Sentinel.Announce}
	}
	v := &view{fleetState: state, g: g, site: site, votes: topology.Has(g.Topology, fleet.KindSentinel)}
	if rec, ok := state.Groups[g.Name]; ok {
		v.rec = &rec
	}
	if l := state.Groups[g.Name].Cluster; l != nil {
		v.buildShards(l)
		return v
	}
	for _, part := range topology.Of(g.Topology).Parts(g) {
		list := &v.servers
		if part.Kind == fleet.KindSentinel {
			list = &v.sentinels
		}
		for _, node := range part.Nodes {
			*list = append(*list, v.member(node, part.Kind, part.Port))
		}
	}
	v.weighEvidence()
	v.findMaster()
	v.findErrorReplies()
	v.inSync = v.findInSync()
	v.now = v.health()
	return v
}

func (v *view) member(node string, kind fleet.Kind, port int) *member {
	m := &member{node: node, kind: kind, id: fleet.NewInstanceID(kind, v.g.Name, port)}
	m.rec, m.found = v.fleetState.Reports[node]
	seen := health.Observe(v.fleetState, node, m.id)
	m.inst, m.silence = seen.Reported(), seen.Unresponsive // weighEvidence decides whether to trust the report
	m.at = capAtNow(m.rec.Report.At, v.fleetState.Now)
	m.addr, m.myid = v.addressOf(m, port)
	return m
}

// reportedAfter reports whether m's report is newer than o's. It compares Consul indexes, and clocks only
// for records that are not from Consul.
func (m *member) reportedAfter(o *member) bool {
	return cmp.Or(cmp.Compare(reportTime(m.rec), reportTime(o.rec)), m.at.Compare(o.at)) > 0
}

func reportTime(r fleet.ReportRecord) uint64 { return cmp.Or(r.ChangeIndex, r.Index) }

// capAtNow caps at to now, since a node's clock may be ahead.
func capAtNow(at, now time.Time) time.Time {
	if at.After(now) {
		return now
	}
	return at
}

// addressOf returns an instance's announced address and ID from the group's goals, falling back to
// the node's report.
func (v *view) addressOf(m *member, port int) (fleet.Addr, string) {
	for _, node := range slices.Sorted(maps.Keys(v.fleetState.Goals)) {
		for _, g := range v.fleetState.Goals[node].Instances {
			if g.Group != v.g.Name || g.Removed {
				continue
			}
			find := g.Server
			if m.kind == fleet.KindSentinel {
				find = g.SentinelOn
			}
			if listed, ok := find(m.node); ok && listed.Addr.Port == port {
				return listed.Addr, listed.ID
			}
		}
	}
	if m.inst != nil && m.inst.Addr.Host != "" {
		return m.inst.Addr, ""
	}
	if m.rec.Report.Address == "" {
		return fleet.Addr{}, ""
	}
	return elect.Announced(v.g, m.rec.Report, port), ""
}

// reportedUp reports whether m's own report shows it running and responding.
func (m *member) reportedUp() bool {
	if m.inst == nil || m.inst.State != fleet.Running {
		return false
	}
	if m.kind == fleet.KindSentinel {
		return m.inst.Sentinel != nil
	}
	return m.inst.Redis != nil
}

// health converts v for the topology's checks.
func (v *view) health() health.Group {
	g := health.Group{Spec: v.g, Quorum: v.quorum()}
	if v.rec != nil {
		g.Shared = v.rec.Adopted.Sharing().Watching()
	}
	for _, m := range v.servers {
		g.Servers = append(g.Servers, m.health())
		if m == v.master {
			g.Master = g.Servers[len(g.Servers)-1]
		}
	}
	for _, m := range v.sentinels {
		g.Sentinels = append(g.Sentinels, m.health())
	}
	return g
}

func (m *member) health() *health.Instance {
	i := &health.Instance{Node: m.node, Addr: m.addr, ID: m.myid, Machine: m.rec.Report.MachineID, Zone: m.rec.Report.Zone,
		Up: m.up, Report: m.inst, ErrorReply: m.reply.code}
	if i.ID == "" && m.inst != nil && m.inst.Sentinel != nil {
		i.ID = m.inst.Sentinel.MyID // not assigned by a goal yet
	}
	return i
}

func (v *view) memberOf(i *health.Instance) *member {
	for n, m := range v.servers {
		if v.now.Servers[n] == i {
			return m
		}
	}
	return v.sentinels[slices.Index(v.now.Sentinels, i)]
}

// live returns the members that are up.
func live(list []*member) []*member {
	return filter(list, func(m *member) bool { return m.up })
}

func filter(list []*member, want func(*member) bool) []*member {
	var out []*member
	for _, m := range list {
		if want(m) {
			out = append(out, m)
		}
	}
	return out
}

// nodes returns the group's sorted node names.
func (v *view) nodes() []string { return elect.Nodes(v.g) }

// instancesOn returns the group's instances on node.
func (v *view) instancesOn(node string) []*member {
	return filter(slices.Concat(v.servers, v.sentinels), func(m *member) bool { return m.node == node })
}

// formatSeconds formats d in whole seconds.
func formatSeconds(d time.Duration) string { return d.Round(time.Second).String() }

func ago(d time.Duration) string { return formatSeconds(d) + " old" }

func nodesOf(members []*member) []string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = m.node
	}
	return out
}
