package elect

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// leftover is a data directory of a removed cluster.
type leftover struct {
	member fleet.ShardMember
	was    fleet.FormerInstance
}

// HasData reports whether any node has data of a group with this name.
func HasData(state fleet.State, g fleet.GroupSpec) bool {
	return len(newElection(g, Candidates(g, Reports(state, g))).data) > 0
}

// inherit places a cluster over the data of a removed cluster with the same name (promise
// data-wins).
func (e *election) inherit(state fleet.State, groupID string) (*fleet.Layout, error) {
	machines := ClusterNodes(state, e.g)
	found, why := e.leftovers(state, machines)
	var shards []fleet.Shard
	if why == "" {
		shards, why = formerShards(found)
	}
	if why == "" {
		l, err := cluster.PlaceOver(groupID, e.g, machines, shards)
		if err == nil {
			return l, nil
		}
		why = err.Error()
	}
	return nil, &StopError{Kind: ErrUnfit, Found: fmt.Sprintf("found existing data for group %s on %s", e.g.Name, nodeList(e.data)), Why: why, Nodes: names(e.data),
		Do: "to start without that data, move its directories away, give the cluster another name, or run redfleet group purge " + e.g.Name}
}

// leftovers returns the directories with data, or why they cannot be used. It marks their ports as taken in machines.
func (e *election) leftovers(state fleet.State, machines []cluster.Node) (found []leftover, why string) {
	var hosts []string
	for _, node := range e.g.Nodes {
		hosts = append(hosts, state.Reports[node].Report.Address)
	}
	for _, c := range e.data {
		at := slices.Index(e.g.Nodes, c.Node)
		for _, i := range state.Reports[c.Node].Report.Instances {
			switch {
			case i.Group != e.g.Name || i.Dataset == nil || !i.Dataset.Present:
				continue
			case i.Former == nil:
				return nil, fmt.Sprintf("%s has no record of which slots the data in %s belongs to", c.Node, i.ID)
			case i.Former.Moving:
				return nil, fmt.Sprintf("slots were moving at %s on %s when the cluster was removed, so their keys are split between two shards", i.ID, c.Node)
			}
			machines[at].Taken = append(machines[at].Taken, i.Addr.Port)
			found = append(found, leftover{fleet.ShardMember{Node: c.Node, Port: i.Addr.Port}, *i.Former})
		}
	}
	return found, missingMaster(found, hosts)
}

// missingMaster checks that slots without data can count as empty: every former master must be among the hosts.
func missingMaster(found []leftover, hosts []string) (why string) {
	free := fleet.AllSlots()
	for _, l := range found {
		free = free.Without(l.was.Slots)
	}
	for _, l := range found {
		for _, host := range l.was.Hosts {
			if len(free) > 0 && !slices.Contains(hosts, host) {
				return fmt.Sprintf("no node has data for slots %s, and the former master at %s may have it: add that node to the cluster's nodes", free, host)
			}
		}
	}
	return ""
}

// formerShards groups the directories by their slots. A shard's master was stopped last, so it has the newest data.
func formerShards(found []leftover) (shards []fleet.Shard, why string) {
	masters := slices.DeleteFunc(slices.Clone(found), func(l leftover) bool { return l.was.Replica })
	replicas := slices.DeleteFunc(slices.Clone(found), func(l leftover) bool { return !l.was.Replica })
	for _, l := range slices.Concat(masters, replicas) {
		at := slices.IndexFunc(shards, func(s fleet.Shard) bool { return len(s.Begins.Common(l.was.Slots)) > 0 })
		switch {
		case len(l.was.Slots) == 0:
			return nil, fmt.Sprintf("%s has data but had no slots: move its directory away", l.member.Name())
		case at < 0:
			shards = append(shards, fleet.Shard{Begins: l.was.Slots, Members: []fleet.ShardMember{l.member}})
		case !l.was.Replica || !slices.Equal(shards[at].Begins, l.was.Slots):
			return nil, fmt.Sprintf("%s and %s disagree about slots %s: move the outdated directory away",
				shards[at].Members[0].Name(), l.member.Name(), shards[at].Begins.Common(l.was.Slots))
		default:
			shards[at].Members = append(shards[at].Members, l.member)
		}
	}
	slices.SortFunc(shards, func(a, b fleet.Shard) int { return cmp.Compare(a.Begins[0].First, b.Begins[0].First) })
	return shards, ""
}
