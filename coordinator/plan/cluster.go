package plan

import (
	"cmp"
	"fmt"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// placeGroup creates a cluster's record and layout, once, in place of an election (promise
// one-election).
func placeGroup(state fleet.State, g fleet.GroupSpec, mint Mint, p *Plan) (fleet.Group, bool) {
	id := mint()
	l, err := elect.Cluster(state, g, id)
	if err != nil {
		return fleet.Group{}, false
	}
	rec := fleet.Group{Format: fleet.Format, ID: id, Name: g.Name, Topology: g.Topology, Decision: elect.Placed(state, g, l),
		Phase: fleet.PhaseStarting, Since: state.Now, CredentialsVersion: 1, Probe: mint(), Fresh: !elect.HasData(state, g), Cluster: l, TLS: g.InitialTLSMode()}
	rec.MemoryLimit = chooseMemory(state, g, l)
	p.Create = append(p.Create, rec)
	p.Events = append(p.Events, fleet.Event{At: state.Now, Group: g.Name, What: fmt.Sprintf("created the cluster layout with %d shards", g.Shards), Why: rec.Decision.Reason})
	return rec, true
}

// addCluster adds a goal for each cluster member. Servers lists only the member's shard, which the
// agent treats as a group.
func addCluster(goals map[string]*fleet.Goal, state fleet.State, g fleet.GroupSpec, rec fleet.Group, base fleet.InstanceGoal) bool {
	l, known := addressed(state, g, rec)
	if !known {
		return false
	}
	for _, shard := range l.Shards {
		base.Servers, base.Seed = nil, seedOf(state, rec)
		for _, member := range shard.Members {
			base.Servers = append(base.Servers, fleet.Member{Node: member.Node, Addr: member.Addr(), ID: member.ID})
		}
		if base.Seed != nil {
			base.Seed.Master = shard.Members[0].Addr()
		}
		for _, member := range shard.Members {
			inst := base
			inst.Kind = fleet.KindRedis
			inst.Addr = member.Addr()
			inst.ID = member.Instance(g.Name)
			inst.Cluster = &fleet.ClusterGoal{ID: member.ID, Layout: *l}
			withSettings(&inst, state, g, rec, member.Node)
			withZone(&inst, state, g, rec, member.Node)
			withEngine(&inst, state, g, rec, member.Node)
			if was := rec.Adopted.Member(member.ID); was != nil {
				inst.Adopted = &was.From
			}
			add(goals, member.Node, inst)
		}
	}
	stopRemovedMembers(goals, state, rec)
	return true
}

// addressed returns the record's layout with hosts filled in, or false if a host is unknown.
func addressed(state fleet.State, g fleet.GroupSpec, rec fleet.Group) (*fleet.Layout, bool) {
	if rec.Cluster == nil { // written by an older coordinator
		return nil, false
	}
	l, stands, hosts := rec.Cluster.Clone(), cmp.Or(state.Cluster(rec.Name), rec.Cluster), map[string]string{}
	g.Nodes = l.OccupiedNodes()
	for _, node := range g.Nodes {
		hosts[node] = hostOf(state, g, node)
		if hosts[node] == "" {
			return nil, false
		}
	}
	for _, shard := range l.Shards {
		for i := range shard.Members {
			member := &shard.Members[i]
			adoptedAs := member.Hostname
			member.Host, member.Hostname = hosts[member.Node], ""
			if l.Cluster.Announce == fleet.AnnounceHostname {
				was, _, _ := stands.Member(member.ID)
				member.Hostname = cmp.Or(state.Reports[member.Node].Report.Hostname, was.Hostname, adoptedAs)
			}
		}
	}
	return l, true
}

// stopRemovedMembers stops the instances that left the layout. Like those of a removed group, they stay in
// the goals until their agents have moved their directories aside.
func stopRemovedMembers(goals map[string]*fleet.Goal, state fleet.State, rec fleet.Group) {
	for _, node := range nodes(state.Goals) {
		for _, inst := range state.Goals[node].Instances {
			if inst.GroupID != rec.ID || inst.Removed || inst.Cluster == nil {
				continue
			}
			if _, _, isMember := rec.Cluster.Member(inst.Cluster.ID); !isMember {
				left := *inst.Cluster
				left.Left = true
				inst.Assigned, inst.Removed, inst.Cluster = fleet.Held, true, &left
				add(goals, node, inst)
			}
		}
	}
}
