package cluster

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// Promoted decides the first start in cluster mode after a site promotion. slots is set if the instance
// was chosen as its shard's master. It claims only those, and learns the others over the bus.
//
// The promotion's config epochs are above floor, so older views are ignored, and an instance that missed
// the promotion cannot win a slot.
func Promoted(c fence.Case, slots fleet.Slots, floor uint64) fence.Decision {
	older := func(v nodesconf.View) bool {
		return !slices.ContainsFunc(v.Nodes, func(n nodesconf.Node) bool { return n.Epoch > floor })
	}
	cl := *c.Cluster
	_, shard := cl.Goal.Own()
	c.Cluster, cl.Foreign, cl.Peers = &cl, "", slices.DeleteFunc(slices.Clone(cl.Peers), older)
	if older(cl.Own) {
		cl.Own, cl.FromFile = nodesconf.View{}, false
	}
	// A shard whose master has run before is an ordinary one.
	if len(slots) == 0 || slices.ContainsFunc(cl.Peers, func(v nodesconf.View) bool { return shard.Has(v.Myself) }) {
		return Topology{}.Return(c)
	}
	index := slices.IndexFunc(cl.Goal.Shards, func(s fleet.Shard) bool { return s.Number == shard.Number })
	self := nodesconf.Node{ID: cl.Goal.ID, Epoch: floor + uint64(index+1), Slots: slots} //nolint:gosec // not negative
	cl.Own = nodesconf.View{Myself: self.ID, Nodes: []nodesconf.Node{self}}
	v := knownView(c)
	if v.Self().Replica {
		return Topology{}.Return(c)
	}
	reason := fmt.Sprintf("its site was promoted, and it is the master of shard %d", shard.Number)
	return with(fence.Start("site", fleet.Addr{}, reason), v)
}
