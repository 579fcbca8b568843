package cluster

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// wasReplaced reports whether the instance was removed while its node was offline, so that its goal is outdated: every
// responding peer has forgotten it, and one knows a working copy of its slots that the goal lacks. If it started, a
// sync would overwrite its files, and it could rejoin the gossip.
func wasReplaced(cl *fence.Cluster) bool {
	was, _ := cl.Own.Node(cmp.Or(cl.Own.Self().Follows, cl.Own.Myself))
	replaced := false
	for _, peer := range cl.Peers {
		if _, known := peer.Node(cl.Goal.ID); known {
			return false
		}
		replaced = replaced || covered(peer) && slices.ContainsFunc(peer.Nodes, func(n nodesconf.Node) bool {
			master, _ := peer.Node(cmp.Or(n.Follows, n.ID))
			_, _, listed := cl.Goal.Member(n.ID)
			justMet := n.Replica && n.Follows == "" // its master is known only after the next ping
			sameSlots := justMet || len(master.Slots.Common(was.Slots)) > 0
			return !listed && !n.Failing && !slices.Contains(cl.Goal.Retired, n.ID) && sameSlots
		})
	}
	return replaced && len(was.Slots) > 0
}
