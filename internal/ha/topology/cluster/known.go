package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// seedView returns the initial view of a new cluster. All instances start with it, so no CLUSTER
// MEET is needed and a repeated first start joins the same cluster (hazard R8).
func seedView(l *fleet.Layout) (v nodesconf.View) {
	for _, s := range l.Shards {
		v.Nodes = append(v.Nodes, nodesconf.Node{ID: s.Members[0].ID, Epoch: uint64(s.Number), Slots: s.Begins})
	}
	return v
}

// restartsEmpty reports whether the whole cluster starts without its files, so that no node may remember the slots.
func restartsEmpty(c fence.Case) bool { return c.StartEmpty != nil && c.StartEmpty.AllShards }

// evenView is seedView for a cluster whose shards may have changed since it was created.
func evenView(l *fleet.Layout) nodesconf.View {
	v := seedView(l)
	for i := range v.Nodes {
		v.Nodes[i].Slots = evenShare(i, len(v.Nodes))
	}
	return v
}

// knownView builds a stopped instance's view from its nodes.conf, its responding peers and, during
// bootstrap, the seed. As in Redis, the highest epoch wins a contested slot.
func knownView(c fence.Case) nodesconf.View {
	goal, own := c.Cluster.Goal, c.Cluster.Own
	out := nodesconf.View{Myself: goal.ID, CurrentEpoch: own.CurrentEpoch}
	words := masterEntries(c)
	for _, member := range goal.Members() {
		out.Nodes = append(out.Nodes, nodesconf.Node{ID: member.ID, Addr: member.Addr()})
	}
	free := fleet.AllSlots()
	for _, word := range words {
		out.CurrentEpoch = max(out.CurrentEpoch, word.Epoch)
		gets := word.Slots.Common(free)
		i := slices.IndexFunc(out.Nodes, func(n nodesconf.Node) bool { return n.ID == word.ID })
		if i < 0 && len(gets) == 0 {
			continue // not in the layout and without slots; gossip adds it if it belongs
		}
		if i < 0 {
			i, out.Nodes = len(out.Nodes), append(out.Nodes, nodesconf.Node{ID: word.ID, Addr: word.Addr})
		}
		n := &out.Nodes[i]
		n.Epoch, n.Slots, free = max(n.Epoch, word.Epoch), n.Slots.With(gets), free.Without(gets)
	}
	for _, s := range goal.Shards {
		master := masterOf(s, out, c.Cluster)
		for i := range out.Nodes {
			if n := &out.Nodes[i]; s.Has(n.ID) && n.ID != master && len(n.Slots) == 0 {
				n.Replica, n.Follows, n.Epoch = true, master, 0
			}
		}
	}
	adoptMasterEpoch(&out, c.Cluster.Peers)
	// If its file is lost, the instance may have voted in any epoch so far.
	out.LastVote = own.LastVote
	if !c.Cluster.FromFile {
		out.LastVote = out.CurrentEpoch
	}
	return out
}

// adoptMasterEpoch gives a replica's master the highest epoch that a peer records for it. A master that took over with
// old votes has a lower epoch than it advertised as a replica (hazard R4). Voters keep the higher one, and refuse a
// replica that asks with less. The slots are already assigned, so this changes no owner.
func adoptMasterEpoch(v *nodesconf.View, peers []nodesconf.View) {
	i := slices.IndexFunc(v.Nodes, func(n nodesconf.Node) bool { return n.ID == v.Self().Follows })
	if i < 0 {
		return
	}
	master := &v.Nodes[i]
	for _, peer := range peers {
		if n, _ := peer.Node(master.ID); !n.Replica { // a replica is listed with its master's epoch
			master.Epoch = max(master.Epoch, n.Epoch)
		}
	}
	v.CurrentEpoch = max(v.CurrentEpoch, master.Epoch)
}

// masterEntries returns the master entries of all views, highest epoch first. A responding peer is
// authoritative about itself. So is the local file, unless peers know the instance in a higher
// epoch. Within an epoch, an instance's own claim comes before what others say about a silent one: a replica
// advertises its master's epoch, so a delayed packet can leave a demoted master as the owner in its successor's epoch.
func masterEntries(c fence.Case) (words []nodesconf.Node) {
	var secondhand []nodesconf.Node
	own := c.Cluster.Own
	views := append([]nodesconf.View{own}, c.Cluster.Peers...)
	if c.Seed != nil {
		views = append(views, seedView(&c.Cluster.Goal.Layout))
	} else if restartsEmpty(c) && !slices.ContainsFunc(views, covered) {
		views = append(views, evenView(&c.Cluster.Goal.Layout))
	}
	for _, v := range views {
		for _, n := range v.Nodes {
			_, answers := viewOf(c.Cluster.Peers, n.ID)
			outdone := answers || n.ID == own.Myself && !own.Self().Replica && n.Epoch <= own.Self().Epoch
			switch {
			case n.Replica || n.Handshake:
			case n.ID == v.Myself:
				words = append(words, n)
			case !outdone:
				secondhand = append(secondhand, n)
			}
		}
	}
	words = append(words, secondhand...)
	slices.SortStableFunc(words, func(a, b nodesconf.Node) int { return cmp.Compare(b.Epoch, a.Epoch) })
	if slices.ContainsFunc(words, func(n nodesconf.Node) bool { return tookOver(c, n) }) {
		return slices.DeleteFunc(words, func(n nodesconf.Node) bool { return n.ID == own.Myself })
	}
	return words
}

// tookOver reports whether n replaced the instance even without a higher epoch than the local
// file's. A master bumps its epoch on receiving a slot, and can exit before its peers learn of
// that. A replica that reuses its votes from an earlier election gets that election's epoch (hazard R4).
func tookOver(c fence.Case, n nodesconf.Node) bool {
	was := c.Cluster.Own.Self()
	_, shard := c.Cluster.Goal.Own()
	_, promoted := fence.Succeeded(c)
	outranked := slices.ContainsFunc(c.Cluster.Peers, func(v nodesconf.View) bool {
		own, _ := v.Node(was.ID)
		return own.Epoch > n.Epoch
	})
	// A master yields its slots when it learns of a higher claim, so if n knows that epoch, it took them afterwards.
	view, _ := viewOf(c.Cluster.Peers, n.ID)
	replaced, _ := view.Node(was.ID)
	afterwards := replaced.Epoch >= was.Epoch && replaced.Epoch > n.Epoch && len(replaced.Slots) == 0
	tookItsSlots := n.ID != was.ID && shard.Has(n.ID) && len(n.Slots.Common(was.Slots)) > 0
	return tookItsSlots && (afterwards || !outranked && (promoted || n.Epoch == was.Epoch))
}

func viewOf(views []nodesconf.View, id string) (nodesconf.View, bool) {
	if i := slices.IndexFunc(views, func(v nodesconf.View) bool { return v.Myself == id }); i >= 0 {
		return views[i], true
	}
	return nodesconf.View{}, false
}

// masterOf returns the ID of the shard member that owns slots in the highest epoch. The fallbacks
// are, in order: a responding master, an unresponsive member that has a replica, this instance if
// it was master, and the first member.
func masterOf(s fleet.Shard, v nodesconf.View, c *fence.Cluster) string {
	if n, owns := owner(s, v); owns {
		return n.ID
	}
	for _, member := range s.Members {
		if view, answers := viewOf(c.Peers, member.ID); answers && !view.Self().Replica {
			return member.ID
		}
	}
	for _, view := range append(slices.Clone(c.Peers), c.Own) {
		master := cmp.Or(view.Self().Follows, view.Myself)
		if _, answers := viewOf(c.Peers, master); s.Has(view.Myself) && s.Has(master) && !answers {
			return master
		}
	}
	return s.Members[0].ID
}

func owner(s fleet.Shard, v nodesconf.View) (best nodesconf.Node, found bool) {
	for _, n := range v.Nodes {
		if s.Has(n.ID) && len(n.Slots) > 0 && (!found || n.Epoch > best.Epoch) {
			best, found = n, true
		}
	}
	return best, found
}

// asReplica returns v with this instance as a replica of master. Its slots become unassigned.
func asReplica(v nodesconf.View, master string) nodesconf.View {
	v.Nodes = slices.Clone(v.Nodes)
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.ID == v.Myself {
			*n = nodesconf.Node{ID: n.ID, Addr: n.Addr, Replica: true, Follows: master}
		}
	}
	return v
}

// asMaster returns v with the instance's migrating and importing slots. Without them, moved keys
// would appear missing, and some engines would delete imported keys.
func asMaster(c *fence.Cluster, v nodesconf.View) nodesconf.View {
	v.Migrating, v.Importing = map[int]string{}, map[int]string{}
	maps.Copy(v.Migrating, c.Own.Migrating)
	maps.Copy(v.Importing, c.Own.Importing)
	for _, peer := range c.Peers {
		for slot, to := range peer.Migrating {
			if to == v.Myself {
				v.Importing[slot] = peer.Myself
			}
		}
	}
	unknown := func(id string) bool { _, known := v.Node(id); return !known }
	maps.DeleteFunc(v.Migrating, func(slot int, to string) bool { return unknown(to) || !v.Self().Slots.Has(slot) })
	maps.DeleteFunc(v.Importing, func(slot int, from string) bool { return unknown(from) || v.Self().Slots.Has(slot) })
	return v
}
