package plan

import (
	"cmp"
	"fmt"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// placeGroup creates a cluster's record and layout, once, in place of an election (promise
// one-election).
func placeGroup(w fleet.State, g fleet.GroupSpec, mint Mint, p *Plan) (fleet.Group, bool) {
	id := mint()
	l, err := elect.Cluster(w, g, id)
	if err != nil {
		return fleet.Group{}, false
	}
	rec := fleet.Group{Format: fleet.Format, ID: id, Name: g.Name, Topology: g.Topology, Decision: elect.Placed(w, g, l),
		Phase: fleet.PhaseStarting, Since: w.Now, CredentialsVersion: 1, Probe: mint(), Fresh: !elect.HasData(w, g), Cluster: l, TLS: g.InitialTLSMode()}
	p.Create = append(p.Create, rec)
	p.Events = append(p.Events, fleet.Event{At: w.Now, Group: g.Name, What: fmt.Sprintf("created the cluster layout with %d shards", g.Shards), Why: rec.Decision.Reason})
	return rec, true
}

// addCluster adds a goal for each cluster member. Servers lists only the member's shard, which the
// agent treats as a group.
func addCluster(goals map[string]*fleet.Goal, w fleet.State, g fleet.GroupSpec, rec fleet.Group, base fleet.InstanceGoal) bool {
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
			if was := rec.Adopted.Member(seat.ID); was != nil {
				inst.Adopted = &was.From
			}
			add(goals, seat.Node, inst)
		}
	}
	stopRemovedMembers(goals, w, rec)
	return true
}

// addressed returns the record's layout with hosts filled in, or false if a host is unknown.
func addressed(w fleet.State, g fleet.GroupSpec, rec fleet.Group) (*fleet.Layout, bool) {
	if rec.Cluster == nil { // written by an older coordinator
		return nil, false
	}
	l, stands, hosts := rec.Cluster.Clone(), cmp.Or(w.Cluster(rec.Name), rec.Cluster), map[string]string{}
	g.Nodes = l.OccupiedNodes()
	for _, node := range g.Nodes {
		if hosts[node] = hostOf(w, g, node); hosts[node] == "" {
			return nil, false
		}
	}
	for _, shard := range l.Shards {
		for i := range shard.Seats {
			seat := &shard.Seats[i]
			if seat.Host = hosts[seat.Node]; l.Cluster.Announce == fleet.AnnounceHostname {
				was, _, _ := stands.Member(seat.ID)
				seat.Hostname = cmp.Or(w.Reports[seat.Node].Report.Hostname, was.Hostname)
			}
		}
	}
	return l, true
}

// stopRemovedMembers stops the instances that left the layout. Like those of a removed group, they stay in
// the goals until their agents have moved their directories aside.
func stopRemovedMembers(goals map[string]*fleet.Goal, w fleet.State, rec fleet.Group) {
	for _, node := range nodes(w.Goals) {
		for _, inst := range w.Goals[node].Instances {
			if inst.GroupID != rec.ID || inst.Removed || inst.Cluster == nil {
				continue
			}
			if _, _, seated := rec.Cluster.Member(inst.Cluster.ID); !seated {
				left := *inst.Cluster
				left.Left = true
				inst.Assigned, inst.Removed, inst.Cluster = fleet.Held, true, &left
				add(goals, node, inst)
			}
		}
	}
}
