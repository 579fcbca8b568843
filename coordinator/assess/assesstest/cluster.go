package assesstest

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// FreshCluster returns a cluster before placement: a spec and agents on n1 … n<nodes> with no
// instances.
func FreshCluster(nodes, shards, replicas int) fleet.State {
	state := Fresh(fleet.Replication, nodes)
	g := fleet.GroupSpec{Name: Group, Topology: fleet.Cluster, Nodes: state.Spec.Spec.Groups[0].Nodes, Shards: shards, Replicas: &replicas}
	state.Spec.Spec = fleet.Spec{Fleet: fleet.FleetSpec{Name: Fleet}, Groups: []fleet.GroupSpec{g}}.WithDefaults()
	for _, node := range g.Nodes {
		AddNode(state, node)
	}
	return state
}

// AddNode adds a node with 4 cores, 8 GiB and no instances.
func AddNode(state fleet.State, node string) {
	r := builder{topology: fleet.Replication}.report(node)
	r.Instances, r.Cores, r.Memory = nil, 4, 8<<30
	if state.Control == nil {
		r.FleetID, r.Epoch = "", 0
	}
	state.Reports[node] = fleet.ReportRecord{Report: r, Alive: true}
}

// HealthyCluster returns a serving cluster with the coordinator's placement and no catalog entries.
// Each shard's first member is its master. It panics if placement fails.
func HealthyCluster(nodes, shards, replicas int) fleet.State {
	state := FreshCluster(nodes, shards, replicas)
	g := state.Spec.Spec.Groups[0]
	state.Control = &fleet.Control{Format: fleet.Format, FleetID: FleetID, Committed: Epoch}
	var machines []cluster.Node
	for _, node := range g.Nodes {
		AddNode(state, node)
		machines = append(machines, cluster.Node{Name: node, MaxInstances: g.PerNode()})
	}
	l, err := cluster.Place(GroupID, g, machines)
	if err != nil {
		panic(err)
	}
	rec := builder{topology: fleet.Cluster}.group()
	rec.Decision.Rule = "placement"
	state.Groups[Group] = rec
	Relayout(state, l)
	return state
}

// Relayout applies l to the record, goals and reports. A new member runs as a replica, or as the
// master of a new shard with its initial slots. Removed members are no longer reported.
func Relayout(state fleet.State, l *fleet.Layout) {
	EditGroup(state, func(g *fleet.Group) { g.Cluster = l.Clone() })
	l = l.Clone()
	for _, s := range l.Shards {
		for i := range s.Members {
			s.Members[i].Host = Address(s.Members[i].Node)
		}
	}
	for node := range state.Reports {
		if goal, has := state.Goals[node]; has {
			goal.Instances = nil
			state.Goals[node] = goal
		}
		Edit(state, node, func(r *fleet.ReportRecord) {
			r.Report.Instances = slices.DeleteFunc(r.Report.Instances, func(i fleet.InstanceReport) bool {
				return !slices.ContainsFunc(l.Members(), func(s fleet.ShardMember) bool { return s.Node == node && s.Port == i.Addr.Port })
			})
		})
	}
	for _, s := range l.Shards {
		for _, member := range s.Members {
			assign(state, l, s, member)
			if At(state, member) == nil {
				start(state, s, member)
			}
		}
	}
	relink(state)
}

func assign(state fleet.State, l *fleet.Layout, s fleet.Shard, member fleet.ShardMember) {
	inst := fleet.InstanceGoal{
		ID: member.Instance(Group), Group: Group, GroupID: GroupID, Kind: fleet.KindRedis, Topology: fleet.Cluster, Engine: fleet.EngineRedis,
		Service: Fleet + "-" + Group, Assigned: fleet.Running, Addr: member.Addr(), SecretVersion: 1, Cluster: &fleet.ClusterGoal{ID: member.ID, Layout: *l},
	}
	for _, o := range s.Members {
		inst.Servers = append(inst.Servers, fleet.Member{Node: o.Node, Addr: o.Addr(), ID: o.ID})
	}
	state.Goals[member.Node] = fleet.Goal{Format: fleet.Format, FleetID: FleetID, Node: member.Node, Epoch: Epoch, Instances: append(state.Goals[member.Node].Instances, inst)}
}

func start(state fleet.State, s fleet.Shard, member fleet.ShardMember) {
	if _, reports := state.Reports[member.Node]; !reports {
		AddNode(state, member.Node)
	}
	i := builder{}.server(member.Node)
	i.ID, i.Addr, i.Redis.Role = member.Instance(Group), MemberAddr(member), fleet.RoleReplica
	i.Redis.Cluster = &fleet.ClusterReport{ID: member.ID, OK: true, Map: "map-1"}
	if _, has := masterOf(state, s); !has {
		i.Redis.Role, i.Redis.Cluster.Slots, i.Redis.Cluster.Epoch = fleet.RoleMaster, s.Begins, uint64(s.Number) //nolint:gosec // from 1
	}
	Edit(state, member.Node, func(r *fleet.ReportRecord) { r.Report.Instances = append(r.Report.Instances, i) })
}

// Layout returns the recorded layout for modification.
func Layout(state fleet.State) *fleet.Layout { return state.Groups[Group].Cluster }

// ShardMember returns member n (from 0) of a shard (from 1).
func ShardMember(state fleet.State, shard, n int) fleet.ShardMember {
	s, _ := Layout(state).Shard(shard)
	return s.Members[n]
}

// MemberAddr returns a member's address.
func MemberAddr(member fleet.ShardMember) fleet.Addr {
	return fleet.Addr{Host: Address(member.Node), Port: member.Port}
}

// At returns a member's report for modification, or nil.
func At(state fleet.State, member fleet.ShardMember) *fleet.InstanceReport {
	return instance(state, member.Node, member.Instance(Group))
}

// ClusterReport returns a running member's cluster report for modification.
func ClusterReport(state fleet.State, member fleet.ShardMember) *fleet.ClusterReport {
	return At(state, member).Redis.Cluster
}

// Master returns a shard's reported master with the highest epoch, even if it has been killed.
func Master(state fleet.State, shard int) fleet.ShardMember {
	s, _ := Layout(state).Shard(shard)
	member, _ := masterOf(state, s)
	return member
}

func masterOf(state fleet.State, s fleet.Shard) (master fleet.ShardMember, found bool) {
	for _, member := range s.Members {
		if i := At(state, member); i != nil && i.Redis != nil && i.Redis.Role == fleet.RoleMaster && (!found || i.Redis.Cluster.Epoch > ClusterReport(state, master).Epoch) {
			master, found = member, true
		}
	}
	return master, found
}

// MoveMaster simulates a completed failover to a member. If the shard's slots have changed, the old
// master must not have been stopped with StopMember.
func MoveMaster(state fleet.State, to fleet.ShardMember) {
	_, s, _ := Layout(state).Member(to.ID)
	slots, epoch := s.Begins, uint64(0)
	if old, has := masterOf(state, s); has {
		slots = ClusterReport(state, old).Slots
	}
	for _, member := range running(state, Layout(state).Members()) {
		epoch = max(epoch, ClusterReport(state, member).Epoch)
	}
	At(state, to).Redis.Role, ClusterReport(state, to).Slots, ClusterReport(state, to).Epoch = fleet.RoleMaster, slots, epoch+1
	relink(state)
}

// MoveSlots simulates a completed slot migration to a shard.
func MoveSlots(state fleet.State, slots fleet.Slots, shard int) {
	for _, member := range running(state, Layout(state).Members()) {
		ClusterReport(state, member).Slots = ClusterReport(state, member).Slots.Without(slots)
	}
	to := ClusterReport(state, Master(state, shard))
	to.Slots = to.Slots.With(slots)
}

// KillNode simulates a power loss before any failover. The dead nodes' reports remain, and their
// peers reported the failure 5 s ago.
func KillNode(state fleet.State, dead ...string) {
	for node := range state.Reports {
		if !slices.Contains(dead, node) && len(running(state, membersOn(state, node))) > 0 {
			Edit(state, node, func(r *fleet.ReportRecord) { r.Report.At = Now().Add(-5 * time.Second) })
		}
	}
	fail(state, membersOn(state, dead...))
}

// StopMember simulates a server exit that its agent has reported, before any failover.
func StopMember(state fleet.State, member fleet.ShardMember) {
	fail(state, []fleet.ShardMember{member})
	i := At(state, member)
	i.State, i.Unit, i.Redis = fleet.Held, fleet.UnitStatus{}, nil
	relink(state)
}

// TimeOut simulates servers that run but do not answer their agents in time.
func TimeOut(state fleet.State, members ...fleet.ShardMember) {
	for _, member := range members {
		i := At(state, member)
		i.State, i.Redis, i.Reason = fleet.Held, nil, "INFO: not reachable: i/o timeout"
	}
}

func membersOn(state fleet.State, nodes ...string) []fleet.ShardMember {
	return slices.DeleteFunc(Layout(state).Members(), func(s fleet.ShardMember) bool { return !slices.Contains(nodes, s.Node) })
}

func fail(state fleet.State, dead []fleet.ShardMember) {
	for _, o := range running(state, Layout(state).Members()) {
		for _, d := range dead {
			if slices.Contains(dead, o) {
				continue
			}
			report := ClusterReport(state, o)
			report.Failing = append(report.Failing, d.ID)
			if i := At(state, d); i != nil && i.Redis != nil && len(i.Redis.Cluster.Slots) > 0 {
				report.LostMasters = append(report.LostMasters, d.ID)
			}
		}
	}
	relink(state)
}

// running returns the members that are reported running and not flagged as failing.
func running(state fleet.State, members []fleet.ShardMember) []fleet.ShardMember {
	var failing []string
	for _, o := range Layout(state).Members() {
		if i := At(state, o); i != nil && i.Redis != nil {
			failing = append(failing, i.Redis.Cluster.Failing...)
		}
	}
	return slices.DeleteFunc(slices.Clone(members), func(s fleet.ShardMember) bool {
		return At(state, s) == nil || At(state, s).Redis == nil || slices.Contains(failing, s.ID)
	})
}

// relink points all running replicas at their shard's master.
func relink(state fleet.State) {
	for _, s := range Layout(state).Shards {
		master, has := masterOf(state, s)
		up := running(state, s.Members)
		for _, member := range up {
			r := At(state, member).Redis
			r.Peers, r.Replicas = nil, nil
			for _, o := range up {
				if o != member {
					r.Peers = append(r.Peers, fleet.PeerProbe{Addr: MemberAddr(o)})
				}
			}
			if member == master {
				r.Master, r.Link, r.Cluster.Follows = fleet.Addr{}, "", ""
				for _, p := range r.Peers {
					r.Replicas = append(r.Replicas, p.Addr)
				}
				continue
			}
			if r.Role, r.Link, r.Cluster.Slots = fleet.RoleReplica, "down", nil; has {
				r.Master, r.Cluster.Follows, r.Cluster.Epoch = MemberAddr(master), master.ID, ClusterReport(state, master).Epoch
			}
			if slices.Contains(up, master) {
				r.Link = "up"
			}
		}
	}
}
