package assess

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/topology"
)

// view is one group's part of the world, resolved once: every instance that the
// spec asks for, with what its node reported and whether it is up.
type view struct {
	w   fleet.World
	g   fleet.GroupSpec
	rec *fleet.Group
	// servers and sentinels are in the order of the spec.
	servers, sentinels []*member
	// votes: the group is one of those that have sentinels.
	votes bool
	// master is the server that accepts the group's writes; nil when there is
	// none, or when several claim it and the sentinels do not decide. claims are
	// all servers that say so.
	master *member
	claims []*member
	// shards are those of a cluster, which has no master of its own.
	shards []shard
	// site is there for a group that has a twin.
	site *fleet.SiteGoal
	// now is all this as the topology's own checks look at it.
	now health.Group
}

// member is one instance of the group.
type member struct {
	node string
	kind fleet.Kind
	id   fleet.InstanceID
	addr fleet.Addr
	// myid is the id chosen for a sentinel; empty when no goal names one.
	myid string
	// found: the node has a report at all; rec is it.
	found bool
	rec   fleet.ReportRecord
	// inst is what the node reports of the instance; nil when nothing.
	inst *fleet.InstanceReport
	// at is when the report was made, never later than now.
	at time.Time
	// up: it runs, as far as its own report and the peers' evidence tell. Then
	// inst has the part of its kind. gone says what speaks against a report
	// that claims it to run.
	up   bool
	gone string
	// silence says why its node's agent is not heard although its session goes on;
	// unknown, that for this reason nothing tells whether it runs.
	silence string
	unknown bool
}

func newView(w fleet.World, g fleet.GroupSpec) *view {
	site := w.Site(g.Name)
	if site.Dormant() { // no sentinel runs
		g.Topology, g.Sentinel = fleet.Replication, fleet.SentinelSpec{Announce: g.Sentinel.Announce}
	}
	v := &view{w: w, g: g, site: site, votes: topology.Has(g.Topology, fleet.KindSentinel)}
	if rec, ok := w.Groups[g.Name]; ok {
		v.rec = &rec
	}
	if l := w.Groups[g.Name].Cluster; l != nil {
		v.seat(l)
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
	v.now = v.health()
	return v
}

func (v *view) member(node string, kind fleet.Kind, port int) *member {
	m := &member{node: node, kind: kind, id: fleet.NewInstanceID(kind, v.g.Name, port)}
	m.rec, m.found = v.w.Reports[node]
	m.inst = m.rec.Report.Instance(m.id)
	m.at = earlier(m.rec.Report.At, v.w.Now)
	m.silence = v.w.Silence(node)
	m.addr, m.myid = v.addressOf(m, port)
	return m
}

// after: m's report was written later than o's. Consul's order says so; the
// nodes' clocks only where the records do not come from Consul.
func (m *member) after(o *member) bool {
	return cmp.Or(cmp.Compare(said(m.rec), said(o.rec)), m.at.Compare(o.at)) > 0
}

func said(r fleet.ReportRecord) uint64 { return cmp.Or(r.Said, r.Index) }

// earlier keeps a clock that runs ahead from making a report newer than now.
func earlier(at, now time.Time) time.Time {
	if at.After(now) {
		return now
	}
	return at
}

// addressOf gives the address under which peers know an instance, and a
// sentinel's id: as any goal of the group says; before there are goals, as the
// node's report tells.
func (v *view) addressOf(m *member, port int) (fleet.Addr, string) {
	for _, node := range sortedKeys(v.w.Goals) {
		for _, g := range v.w.Goals[node].Instances {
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

// claimed: the node's own report says that the instance runs, and carries what
// a running one shows.
func (m *member) claimed() bool {
	if m.inst == nil || m.inst.State != fleet.Running {
		return false
	}
	if m.kind == fleet.KindSentinel {
		return m.inst.Sentinel != nil
	}
	return m.inst.Redis != nil
}

// health gives the group as its topology looks at it.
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
	i := &health.Instance{Node: m.node, Addr: m.addr, ID: m.myid, Machine: m.rec.Report.MachineID, Zone: m.rec.Report.Zone, Up: m.up, Report: m.inst}
	if i.ID == "" && m.inst != nil && m.inst.Sentinel != nil {
		i.ID = m.inst.Sentinel.MyID // no goal names one yet
	}
	return i
}

// memberOf finds the instance that the topology looked at.
func (v *view) memberOf(i *health.Instance) *member {
	for n, m := range v.servers {
		if v.now.Servers[n] == i {
			return m
		}
	}
	return v.sentinels[slices.Index(v.now.Sentinels, i)]
}

// live gives the instances of a list that are up.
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

// nodes are all nodes that the group needs, by name.
func (v *view) nodes() []string { return elect.Nodes(v.g) }

// on gives the instances of the group on one node.
func (v *view) on(node string) []*member {
	return filter(slices.Concat(v.servers, v.sentinels), func(m *member) bool { return m.node == node })
}
