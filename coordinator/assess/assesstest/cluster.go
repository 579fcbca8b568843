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
	w := Fresh(fleet.Replication, nodes)
	g := fleet.GroupSpec{Name: Group, Topology: fleet.Cluster, Nodes: w.Spec.Spec.Groups[0].Nodes, Shards: shards, Replicas: &replicas}
	w.Spec.Spec = fleet.Spec{Fleet: fleet.FleetSpec{Name: Fleet}, Groups: []fleet.GroupSpec{g}}.WithDefaults()
	for _, node := range g.Nodes {
		AddNode(w, node)
	}
	return w
}

// AddNode adds a node with 4 cores, 8 GiB and no instances.
func AddNode(w fleet.State, node string) {
	r := builder{topology: fleet.Replication}.report(node)
	r.Instances, r.Cores, r.Memory = nil, 4, 8<<30
	if w.Control == nil {
		r.FleetID, r.Epoch = "", 0
	}
	w.Reports[node] = fleet.ReportRecord{Report: r, Alive: true}
}

// HealthyCluster returns a serving cluster with the coordinator's placement and no catalog entries.
// Each shard's first member is its master. It panics if placement fails.
func HealthyCluster(nodes, shards, replicas int) fleet.State {
	w := FreshCluster(nodes, shards, replicas)
	g := w.Spec.Spec.Groups[0]
	w.Control = &fleet.Control{Format: fleet.Format, FleetID: FleetID, Committed: Epoch}
	var machines []cluster.Node
	for _, node := range g.Nodes {
		AddNode(w, node)
		machines = append(machines, cluster.Node{Name: node, Room: g.PerNode()})
	}
	l, err := cluster.Place(GroupID, g, machines)
	if err != nil {
		panic(err)
	}
	rec := builder{topology: fleet.Cluster}.group()
	rec.Decision.Rule = "placement"
	w.Groups[Group] = rec
	Relayout(w, l)
	return w
}

// Relayout applies l to the record, goals and reports. A new member runs as a replica, or as the
// master of a new shard with its initial slots. Removed members are no longer reported.
func Relayout(w fleet.State, l *fleet.Layout) {
	EditGroup(w, func(g *fleet.Group) { g.Cluster = l.Clone() })
	l = l.Clone()
	for _, s := range l.Shards {
		for i := range s.Seats {
			s.Seats[i].Host = Address(s.Seats[i].Node)
		}
	}
	for node := range w.Reports {
		if goal, has := w.Goals[node]; has {
			goal.Instances = nil
			w.Goals[node] = goal
		}
		Edit(w, node, func(r *fleet.ReportRecord) {
			r.Report.Instances = slices.DeleteFunc(r.Report.Instances, func(i fleet.InstanceReport) bool {
				return !slices.ContainsFunc(l.Members(), func(s fleet.ShardMember) bool { return s.Node == node && s.Port == i.Addr.Port })
			})
		})
	}
	for _, s := range l.Shards {
		for _, seat := range s.Seats {
			assign(w, l, s, seat)
			if At(w, seat) == nil {
				start(w, s, seat)
			}
		}
	}
	relink(w)
}

func assign(w fleet.State, l *fleet.Layout, s fleet.Shard, seat fleet.ShardMember) {
	inst := fleet.InstanceGoal{
		ID: seat.Instance(Group), Group: Group, GroupID: GroupID, Kind: fleet.KindRedis, Topology: fleet.Cluster, Engine: fleet.EngineRedis,
		Service: Fleet + "-" + Group, Assigned: fleet.Running, Addr: seat.Addr(), SecretVersion: 1, Cluster: &fleet.ClusterGoal{ID: seat.ID, Layout: *l},
	}
	for _, o := range s.Seats {
		inst.Servers = append(inst.Servers, fleet.Member{Node: o.Node, Addr: o.Addr(), ID: o.ID})
	}
	w.Goals[seat.Node] = fleet.Goal{Format: fleet.Format, FleetID: FleetID, Node: seat.Node, Epoch: Epoch, Instances: append(w.Goals[seat.Node].Instances, inst)}
}

func start(w fleet.State, s fleet.Shard, seat fleet.ShardMember) {
	if _, reports := w.Reports[seat.Node]; !reports {
		AddNode(w, seat.Node)
	}
	i := builder{}.server(seat.Node)
	i.ID, i.Addr, i.Redis.Role = seat.Instance(Group), SeatAddr(seat), fleet.RoleReplica
	i.Redis.Cluster = &fleet.ClusterReport{ID: seat.ID, OK: true, Map: "map-1"}
	if _, has := masterOf(w, s); !has {
		i.Redis.Role, i.Redis.Cluster.Slots, i.Redis.Cluster.Epoch = fleet.RoleMaster, s.Begins, uint64(s.Number) //nolint:gosec // from 1
	}
	Edit(w, seat.Node, func(r *fleet.ReportRecord) { r.Report.Instances = append(r.Report.Instances, i) })
}

// Layout returns the recorded layout for modification.
func Layout(w fleet.State) *fleet.Layout { return w.Groups[Group].Cluster }

// ShardMember returns member n (from 0) of a shard (from 1).
func Seat(w fleet.State, shard, n int) fleet.ShardMember {
	s, _ := Layout(w).Shard(shard)
	return s.Seats[n]
}

// SeatAddr returns a member's address.
func SeatAddr(seat fleet.ShardMember) fleet.Addr {
	return fleet.Addr{Host: Address(seat.Node), Port: seat.Port}
}

// At returns a member's report for modification, or nil.
func At(w fleet.State, seat fleet.ShardMember) *fleet.InstanceReport {
	return instance(w, seat.Node, seat.Instance(Group))
}

// Says returns a running member's cluster report for modification.
func Says(w fleet.State, seat fleet.ShardMember) *fleet.ClusterReport {
	return At(w, seat).Redis.Cluster
}

// Master returns a shard's reported master with the highest epoch, even if it has been killed.
func Master(w fleet.State, shard int) fleet.ShardMember {
	s, _ := Layout(w).Shard(shard)
	seat, _ := masterOf(w, s)
	return seat
}

func masterOf(w fleet.State, s fleet.Shard) (master fleet.ShardMember, found bool) {
	for _, seat := range s.Seats {
		if i := At(w, seat); i != nil && i.Redis != nil && i.Redis.Role == fleet.RoleMaster && (!found || i.Redis.Cluster.Epoch > Says(w, master).Epoch) {
			master, found = seat, true
		}
	}
	return master, found
}

// MoveMaster simulates a completed failover to a member. If the shard's slots have changed, the old
// master must not have been stopped with StopSeat.
func MoveMaster(w fleet.State, to fleet.ShardMember) {
	_, s, _ := Layout(w).Member(to.ID)
	slots, epoch := s.Begins, uint64(0)
	if old, has := masterOf(w, s); has {
		slots = Says(w, old).Slots
	}
	for _, seat := range running(w, Layout(w).Members()) {
		epoch = max(epoch, Says(w, seat).Epoch)
	}
	At(w, to).Redis.Role, Says(w, to).Slots, Says(w, to).Epoch = fleet.RoleMaster, slots, epoch+1
	relink(w)
}

// MoveSlots simulates a completed slot migration to a shard.
func MoveSlots(w fleet.State, slots fleet.Slots, shard int) {
	for _, seat := range running(w, Layout(w).Members()) {
		Says(w, seat).Slots = Says(w, seat).Slots.Without(slots)
	}
	to := Says(w, Master(w, shard))
	to.Slots = to.Slots.With(slots)
}

// KillNode simulates a power loss before any failover. The dead nodes' reports remain, and their
// peers reported the failure 5 s ago.
func KillNode(w fleet.State, dead ...string) {
	for node := range w.Reports {
		if !slices.Contains(dead, node) && len(running(w, seatsOn(w, node))) > 0 {
			Edit(w, node, func(r *fleet.ReportRecord) { r.Report.At = Now().Add(-5 * time.Second) })
		}
	}
	fail(w, seatsOn(w, dead...))
}

// StopSeat simulates a server exit that its agent has reported, before any failover.
func StopSeat(w fleet.State, seat fleet.ShardMember) {
	i := At(w, seat)
	i.State, i.Unit, i.Redis = fleet.Held, fleet.UnitStatus{}, nil
	fail(w, []fleet.ShardMember{seat})
}

// Revive restarts a member as a replica, or as master if its shard has none.
func Revive(w fleet.State, seat fleet.ShardMember) {
	for _, o := range Layout(w).Members() {
		if i := At(w, o); i != nil && i.Redis != nil {
			i.Redis.Cluster.Failing = slices.DeleteFunc(i.Redis.Cluster.Failing, func(id string) bool { return id == seat.ID })
		}
	}
	Edit(w, seat.Node, func(r *fleet.ReportRecord) {
		r.Report.At = Now().Add(-5 * time.Second)
		r.Report.Instances = slices.DeleteFunc(r.Report.Instances, func(i fleet.InstanceReport) bool { return i.ID == seat.Instance(Group) })
	})
	_, s, _ := Layout(w).Member(seat.ID)
	start(w, s, seat)
	for _, o := range Layout(w).Members() {
		if !slices.Contains(running(w, Layout(w).Members()), o) {
			Says(w, seat).Failing = append(Says(w, seat).Failing, o.ID)
		}
	}
	relink(w)
}

func seatsOn(w fleet.State, nodes ...string) []fleet.ShardMember {
	return slices.DeleteFunc(Layout(w).Members(), func(s fleet.ShardMember) bool { return !slices.Contains(nodes, s.Node) })
}

func fail(w fleet.State, dead []fleet.ShardMember) {
	for _, o := range running(w, Layout(w).Members()) {
		for _, d := range dead {
			if !slices.Contains(dead, o) {
				Says(w, o).Failing = append(Says(w, o).Failing, d.ID)
			}
		}
	}
	relink(w)
}

// running returns the members that are reported running and not flagged as failing.
func running(w fleet.State, seats []fleet.ShardMember) []fleet.ShardMember {
	var failing []string
	for _, o := range Layout(w).Members() {
		if i := At(w, o); i != nil && i.Redis != nil {
			failing = append(failing, i.Redis.Cluster.Failing...)
		}
	}
	return slices.DeleteFunc(slices.Clone(seats), func(s fleet.ShardMember) bool {
		return At(w, s) == nil || At(w, s).Redis == nil || slices.Contains(failing, s.ID)
	})
}

// relink points all running replicas at their shard's master.
func relink(w fleet.State) {
	for _, s := range Layout(w).Shards {
		master, has := masterOf(w, s)
		up := running(w, s.Seats)
		for _, seat := range up {
			r := At(w, seat).Redis
			r.Peers, r.Replicas = nil, nil
			for _, o := range up {
				if o != seat {
					r.Peers = append(r.Peers, fleet.PeerProbe{Addr: SeatAddr(o)})
				}
			}
			if seat == master {
				r.Master, r.Link, r.Cluster.Follows = fleet.Addr{}, "", ""
				for _, p := range r.Peers {
					r.Replicas = append(r.Replicas, p.Addr)
				}
				continue
			}
			if r.Role, r.Link, r.Cluster.Slots = fleet.RoleReplica, "down", nil; has {
				r.Master, r.Cluster.Follows, r.Cluster.Epoch = SeatAddr(master), master.ID, Says(w, master).Epoch
			}
			if slices.Contains(up, master) {
				r.Link = "up"
			}
		}
	}
}
