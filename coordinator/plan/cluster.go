package plan

import (
	"cmp"
	"fmt"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// placeGroup is the election of a cluster: its record, with the layout, is made once (promise one-election).
func placeGroup(w fleet.World, g fleet.GroupSpec, mint Mint, p *Plan) (fleet.Group, bool) {
	id := mint()
	l, err := elect.Cluster(w, g, id)
	if err != nil {
		return fleet.Group{}, false
	}
	rec := fleet.Group{Format: fleet.Format, ID: id, Name: g.Name, Topology: g.Topology, Decision: elect.Placed(w, g, l),
		Phase: fleet.PhaseStarting, Since: w.Now, CredentialsVersion: 1, Probe: mint(), Fresh: !elect.HasData(w, g), Cluster: l, TLS: g.FirstWay()}
	p.Create = append(p.Create, rec)
	p.Events = append(p.Events, fleet.Event{At: w.Now, Group: g.Name, What: fmt.Sprintf("the cluster is placed, with %d shards", g.Shards), Why: rec.Decision.Reason})
	return rec, true
}

// addCluster gives each seat its goal. To the rest of the agent a shard is a group: its servers are the goal's Servers.
func addCluster(goals map[string]*fleet.Goal, w fleet.World, g fleet.GroupSpec, rec fleet.Group, base fleet.InstanceGoal) bool {
	l, known := addressed(w, g, rec)
	if !known {
		return false
	}
	for _, shard := range l.Shards {
		base.Servers, base.Seed = nil, seedOf(w, rec)
		for _, seat := range shard.Seats {
			base.Servers = append(base.Servers, fleet.Member{Node: seat.Node, Addr: seat.Addr(), ID: seat.ID})
		}
		if base.Seed != nil {
			base.Seed.Master = shard.Seats[0].Addr()
		}
		for _, seat := range shard.Seats {
			inst := base
			inst.Kind, inst.Addr, inst.ID, inst.Cluster = fleet.KindRedis, seat.Addr(), seat.Instance(g.Name), &fleet.ClusterGoal{ID: seat.ID, Layout: *l}
			withSettings(&inst, w, g, rec, seat.Node)
			withEngine(&inst, w, g, rec, seat.Node)
			if was := rec.Adopted.Seat(seat.ID); was != nil {
				inst.Adopted = &was.From
			}
			add(goals, seat.Node, inst)
		}
	}
	addUnseated(goals, w, rec)
	return true
}

// addressed is the record's layout with where its nodes are; false where one is not known.
func addressed(w fleet.World, g fleet.GroupSpec, rec fleet.Group) (*fleet.Layout, bool) {
	if rec.Cluster == nil { // a coordinator of an older release made the record
		return nil, false
	}
	l, stands, hosts := rec.Cluster.Clone(), cmp.Or(w.Cluster(rec.Name), rec.Cluster), map[string]string{}
	g.Nodes = l.Seated()
	for _, node := range g.Nodes {
		if hosts[node] = hostOf(w, g, node); hosts[node] == "" {
			return nil, false
		}
	}
	for _, shard := range l.Shards {
		for i := range shard.Seats {
			seat := &shard.Seats[i]
			if seat.Host = hosts[seat.Node]; l.Cluster.Announce == fleet.AnnounceHostname {
				was, _, _ := stands.Seat(seat.ID)
				seat.Hostname = cmp.Or(w.Reports[seat.Node].Report.Hostname, was.Hostname)
			}
		}
	}
	return l, true
}

// addUnseated has the instances stopped whose seats are gone. From then on they stand in the goals as what is left of a
// removed group does, until their agents have put their folders aside.
func addUnseated(goals map[string]*fleet.Goal, w fleet.World, rec fleet.Group) {
	for _, node := range nodes(w.Goals) {
		for _, inst := range w.Goals[node].Instances {
			if inst.GroupID != rec.ID || inst.Removed || inst.Cluster == nil {
				continue
			}
			if _, _, seated := rec.Cluster.Seat(inst.Cluster.ID); !seated {
				left := *inst.Cluster
				left.Left = true
				inst.Assigned, inst.Removed, inst.Cluster = fleet.Held, true, &left
				add(goals, node, inst)
			}
		}
	}
}
