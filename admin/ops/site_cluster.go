package ops

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	twin "github.com/redfleet/redfleet/internal/ha/site"
)

// shards divides some of a cluster's own servers by shard.
func (pair sites) shards(own twin.Servers) (all []twin.Case) {
	for i, s := range pair.layout.Shards {
		c := twin.Case{Shard: twin.Shard{Index: i, Count: len(pair.layout.Shards), Number: s.Number}, Others: pair.others}
		for _, server := range own {
			if hasMember(s, server.Addr) {
				c.Own, c.Memory.Slots = append(c.Own, server), cmp.Or(c.Memory.Slots, server.Shard.Slots)
			}
		}
		all = append(all, c)
	}
	return all
}

// shardOf returns the number of the local shard that a server of either site belongs to, or 0.
func (pair sites) shardOf(server twin.Server) int {
	if pair.layout == nil {
		return 0
	}
	for i, s := range pair.layout.Shards {
		if hasMember(s, server.Addr) || server.Node == "" && server.Shard.Count == len(pair.layout.Shards) && server.Shard.Index == i {
			return s.Number
		}
	}
	return 0
}

func hasMember(s fleet.Shard, addr fleet.Addr) bool {
	return slices.ContainsFunc(s.Members, func(member fleet.ShardMember) bool { return member.Addr() == addr })
}

// demotion plans a demotion.
func (pair sites) demotion() (twin.Demotion, error) {
	if pair.layout != nil {
		return twin.DemoteCluster(pair.local, pair.shards(pair.own))
	}
	return twin.Demote(pair.local, pair.own, pair.others)
}
