package adopt

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
)

// members returns the cluster instances in all.
func members(all []nodeInstance) []nodeInstance {
	return slices.DeleteFunc(slices.Clone(all), func(i nodeInstance) bool { return i.Redis == nil || i.Redis.Cluster == nil })
}

// selectedCluster returns an instance of the requested cluster: the named server, or any instance if
// no sentinel monitors a master.
func (s *search) selectedCluster() (nodeInstance, bool) {
	for _, i := range members(s.all) {
		if s.ask.MasterName == "" && (i.Addr == s.ask.Server || s.ask.Server == fleet.Addr{} && len(masters(s.all)) == 0) {
			return i, true
		}
	}
	return nodeInstance{}, false
}

// refuseIfNotFound refuses, and returns true, if the group is selected only by an unknown server.
func (s *search) refuseIfNotFound() bool {
	at := s.ask.Server
	if s.ask.MasterName != "" || at == (fleet.Addr{}) || slices.ContainsFunc(s.all, func(i nodeInstance) bool { return i.Addr == at && i.Redis != nil }) {
		return false
	}
	if !s.refuseUnreadable(at, fleet.KindRedis) {
		s.refuse("no agent reports a server at %s: join that node, and specify the server by its agent's address", at)
	}
	return true
}

// cluster checks the cluster that first belongs to.
func (s *search) cluster(state fleet.State, first nodeInstance) {
	s.out.Spec.Topology = fleet.Cluster
	s.findMembers(first)
	if s.ask.Server == (fleet.Addr{}) && len(s.servers) < len(members(s.all)) {
		s.refuse("the nodes run more than one cluster; choose one by any of its servers, as in --server %s, or adopt them all with --all",
			escape.Shell(first.Addr.String()))
	}
	s.instances(state)
	s.checkPasswords()
	for _, i := range s.servers {
		s.checkMember(i, first)
		s.checkView(i, first)
	}
	if s.buildLayout(); len(s.out.Refused) == 0 {
		s.clusterSpec(state, first)
	}
}

// findMembers collects first and the instances that it knows or that know it.
func (s *search) findMembers(first nodeInstance) {
	for _, i := range members(s.all) {
		if i.Addr == first.Addr || knows(first, i) || knows(i, first) {
			s.servers = append(s.servers, i)
		}
	}
	slices.SortFunc(s.servers, func(a, b nodeInstance) int { return cmp.Or(cmp.Compare(a.node, b.node), a.Addr.Port-b.Addr.Port) })
}

func knows(i, other nodeInstance) bool {
	return slices.ContainsFunc(i.Redis.Cluster.Peers, func(peer fleet.UnmanagedPeer) bool { return peer.ID == other.Redis.Cluster.ID })
}

func (s *search) member(id string) (nodeInstance, bool) {
	if i := slices.IndexFunc(s.servers, func(instance nodeInstance) bool { return instance.Redis.Cluster.ID == id }); i >= 0 {
		return s.servers[i], true
	}
	return nodeInstance{}, false
}

// checkMember checks that i matches first, is serving and belongs to a shard.
func (s *search) checkMember(i, first nodeInstance) {
	c, who := i.Redis.Cluster, i.Unit+" on "+i.node
	master, _ := s.member(c.Follows)
	switch {
	case strings.HasPrefix(i.Version, "6."):
		s.refuse("%s runs %s %s, but redfleet needs 7.0 or later for clusters: upgrade it first", who, i.Engine, i.Version)
	case i.Engine != first.Engine || fleet.Series(i.Version) != fleet.Series(first.Version):
		s.refuse("%s runs %s %s, but %s on %s runs %s %s; an older engine cannot read a newer one's keys: upgrade all to the same version first", who, i.Engine, i.Version, first.Unit, first.node, first.Engine, first.Version)
	case c.NodeTimeout != first.Redis.Cluster.NodeTimeout:
		s.refuse("cluster-node-timeout differs between the instances; make it the same with CONFIG SET and CONFIG REWRITE")
	case (c.Hostname == "") != (first.Redis.Cluster.Hostname == ""):
		s.refuse("cluster-preferred-endpoint-type differs between the instances; make it the same with CONFIG SET and " +
			"CONFIG REWRITE, which changes the hosts that clients are given")
	case len(c.Open) > 0:
		s.refuse("%s has open slots (%s): wait for the move to complete, or close them with redis-cli --cluster fix %s",
			who, c.Open.Brief(), escape.Shell(i.Addr.String()))
	case !c.OK:
		s.refuse("%s refuses commands (CLUSTERDOWN); only a healthy cluster can be adopted: find the cause with "+
			"redis-cli --cluster check %s", who, escape.Shell(i.Addr.String()))
	case i.Redis.Role == fleet.RoleMaster && len(c.Slots) == 0:
		s.refuse("%s is a master without slots: assign it slots (redis-cli --cluster rebalance --cluster-use-empty-masters), make it a "+
			"replica (CLUSTER REPLICATE), or remove it (redis-cli --cluster del-node)", who)
	case i.Redis.Role == fleet.RoleMaster:
	case !i.Redis.LinkUp || master.Redis == nil || master.Redis.Role != fleet.RoleMaster:
		s.refuse("%s has no link to a master of the cluster; only a healthy cluster can be adopted: wait until it has synced, "+
			"or find the cause in its log", who)
	}
}

// checkView checks that i knows exactly the other members, at their reported addresses, and agrees
// on slot ownership.
func (s *search) checkView(i, first nodeInstance) {
	for _, peer := range i.Redis.Cluster.Peers {
		switch other, found := s.member(peer.ID); {
		case !found && s.refuseUnreadable(peer.Addr, fleet.KindRedis):
		case !found:
			s.refuse("the cluster has an instance at %s that no agent reports: join that node; if the instance no "+
				"longer exists, send CLUSTER FORGET %s to all others", peer.Addr, peer.ID)
		case other.Addr != peer.Addr:
			s.refuse("the cluster knows %s on %s as %s, but its agent reports %s: set the agent to the address that the cluster uses", other.Unit, other.node, peer.Addr, other.Addr)
		case peer.Silent:
			s.refuse("some instances cannot reach %s on %s on cluster bus port %d; only a healthy cluster can be adopted: "+
				"start it, or open that port between the nodes", other.Unit, other.node, other.Addr.Port+fleet.BusOffset)
		}
	}
	for _, other := range s.servers {
		if other.Addr != i.Addr && !knows(i, other) {
			s.refuse("%s on %s does not know the instance at %s; introduce it with CLUSTER MEET %s %d", i.Unit, i.node, other.Addr, other.Addr.Host, other.Addr.Port)
		}
	}
	if i.Redis.Cluster.Map != first.Redis.Cluster.Map {
		s.refuse("the instances disagree on slot ownership; wait until they agree, and check with redis-cli --cluster check %s",
			escape.Shell(first.Addr.String()))
	}
}

// buildLayout builds the layout with one shard per master, in slot order.
func (s *search) buildLayout() {
	l, rest := &fleet.Layout{}, fleet.AllSlots()
	owners := slices.DeleteFunc(slices.Clone(s.servers), func(instance nodeInstance) bool { return len(instance.Redis.Cluster.Slots) == 0 })
	slices.SortFunc(owners, func(a, b nodeInstance) int { return a.Redis.Cluster.Slots[0].First - b.Redis.Cluster.Slots[0].First })
	for n, master := range owners {
		shard := fleet.Shard{Number: n + 1, Begins: master.Redis.Cluster.Slots}
		shard.Members = []fleet.ShardMember{memberOf(master)}
		for _, instance := range s.servers {
			if instance.Redis.Cluster.Follows != master.Redis.Cluster.ID {
				continue
			}
			if slices.ContainsFunc(shard.Members, func(member fleet.ShardMember) bool { return member.Node == instance.node }) {
				s.refuse("%s has two copies of slots %s, and both would be lost with it: use CLUSTER REPLICATE to point the replica at "+
					"%s to a master on another node, and a replica on that node to this shard's master", instance.node, shard.Begins.Brief(), instance.Addr)
			}
			shard.Members = append(shard.Members, memberOf(instance))
		}
		l.Shards, rest = append(l.Shards, shard), rest.Without(shard.Begins)
	}
	if len(rest) > 0 && len(s.out.Refused) == 0 {
		s.refuse("slots %s have no owner: run redis-cli --cluster fix %s",
			rest.Brief(), escape.Shell(s.servers[0].Addr.String()))
	}
	for i, instance := range s.servers {
		_, shard, _ := l.Member(instance.Redis.Cluster.ID)
		s.out.Instances[i].Shard = shard.Number
	}
	s.out.Layout = l
}

func memberOf(i nodeInstance) fleet.ShardMember {
	return fleet.ShardMember{Node: i.node, Port: i.Addr.Port, ID: i.Redis.Cluster.ID, Hostname: i.Redis.Cluster.Hostname}
}

// With largeValidityFactor, a replica stays electable for days, but only once it has been in sync.
const validityFactor, largeValidityFactor = "cluster-replica-validity-factor", "100000"

// clusterSpec derives the spec, using the lowest port and the smallest replica count.
func (s *search) clusterSpec(state fleet.State, first nodeInstance) {
	l := s.out.Layout
	bySize := func(a, b fleet.Shard) int { return len(a.Members) - len(b.Members) }
	l.Nodes, l.Replicas = l.OccupiedNodes(), len(slices.MinFunc(l.Shards, bySize).Members)-1
	l.Port = slices.MinFunc(l.Members(), func(a, b fleet.ShardMember) int { return a.Port - b.Port }).Port
	l.Cluster = fleet.ClusterSpec{NodeTimeout: first.Redis.Cluster.NodeTimeout, Announce: fleet.AnnounceAddress}
	if first.Redis.Cluster.Hostname != "" {
		l.Cluster.Announce = fleet.AnnounceHostname
	}
	if most := len(slices.MaxFunc(l.Shards, bySize).Members) - 1; most > l.Replicas {
		s.warn("the shards have %d to %d replicas, and the spec will have %[1]d: extra replicas are kept until the cluster is scaled", l.Replicas, most)
	}
	if l.Replicas == 0 {
		s.warn("not every shard has a replica, so not every master can fail over")
	}
	for _, node := range l.Nodes {
		here := slices.DeleteFunc(slices.Clone(l.Shards), func(shard fleet.Shard) bool { return shard.Members[0].Node != node })
		if 2*len(here) >= len(l.Shards) {
			s.warn("%s has %d of the %d masters, so no failover would be possible after its loss; redfleet will spread them with switchovers", node, len(here), len(l.Shards))
		}
	}
	s.out.Spec = l.Into(fleet.GroupSpec{Name: s.ask.Group, Engine: first.Engine, Config: s.config(), Modules: s.modules()})
	if config := s.out.Spec.Config; config.Value(validityFactor) == "0" {
		config[validityFactor] = []string{largeValidityFactor}
		s.warn("%s 0 lets an empty replica take over and erase its shard, so each server gets %s when it moves", validityFactor, largeValidityFactor)
	}
	s.secure()
	s.validate(state)
}
