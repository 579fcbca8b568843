package adopt

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// checkSentinels checks that the sentinels agree on the master and settings, and know each other.
func (s *search) checkSentinels() {
	first := s.sentinels[0]
	var addrs []fleet.Addr
	for _, v := range s.sentinels {
		addrs = append(addrs, v.nodeInstance.Addr)
		if v.UnmanagedMaster.Addr != first.UnmanagedMaster.Addr {
			s.refuse("the sentinel on %s names %s as the master, but the sentinel on %s names %s; wait until they agree", v.node, v.UnmanagedMaster.Addr, first.node, first.UnmanagedMaster.Addr)
		}
		if strings.Contains(v.Flags, "down") || strings.Contains(v.Flags, "failover") {
			s.refuse("the sentinel on %s flags the master as %q; only a healthy group can be adopted: start the master, "+
				"or wait until the failover has finished", v.node, v.Flags)
		}
		if a, b := settingsOf(first), settingsOf(v); a != b {
			s.refuse("the sentinels' settings differ: %s has %s, but %s has %s; make them the same with SENTINEL SET %s "+
				"(down-after-milliseconds and failover-timeout take milliseconds)", first.node, a, v.node, b, s.ask.MasterName)
		}
	}
	s.checkPeers(addrs)
	s.onePort("sentinels", addrs)
	switch n := len(s.sentinels); {
	case n < 3:
		s.warn("%s: losing one leaves no majority for a failover; use 3, 5 or 7", text.Count(n, "sentinel"))
	case n%2 == 0:
		s.warn("%d sentinels tolerate no more failures than %d; use 3, 5 or 7", n, n-1)
	}
}

// checkPeers checks that each sentinel lists exactly the others.
func (s *search) checkPeers(addrs []fleet.Addr) {
	for _, v := range s.sentinels {
		for _, p := range v.Peers {
			if !slices.Contains(addrs, p) && !s.refuseUnreadable(p, fleet.KindSentinel) {
				s.refuse("the sentinel on %s lists a peer at %s that no agent reports: join that node, set its agent to that address, "+
					"or, if the peer no longer exists, send SENTINEL RESET %s to one sentinel at a time, 30 seconds apart",
					v.node, p, s.ask.MasterName)
			}
		}
		for _, a := range addrs {
			if a != v.nodeInstance.Addr && !slices.Contains(v.Peers, a) {
				s.refuse("the sentinel on %s does not know the sentinel at %s; they find each other through the master, so check "+
					"that both can log in to it, and that their files have different myid lines", v.node, a)
			}
		}
	}
}

// settingsOf formats a sentinel's monitor settings.
func settingsOf(v sentinelView) string {
	return strings.Join([]string{
		"quorum " + strconv.Itoa(v.Quorum), "down-after " + v.DownAfter.String(),
		"failover-timeout " + v.FailoverTimeout.String(), "parallel-syncs " + strconv.Itoa(v.ParallelSyncs),
	}, ", ")
}

func (s *search) onePort(what string, addrs []fleet.Addr) {
	ports := map[string]bool{}
	for _, a := range addrs {
		ports[strconv.Itoa(a.Port)] = true
	}
	if len(ports) > 1 {
		s.refuse("the %s listen on different ports (%s); they must all use the same port: stop one at a time (a server as a "+
			"replica), change its port and start it, then send SENTINEL RESET to each sentinel, 30 seconds apart. Clients that list "+
			"the old port need the new one", what, strings.Join(slices.Sorted(maps.Keys(ports)), ", "))
	}
}

// checkServers requires one master, named by the sentinels, with connected replicas and one
// replication ID. It warns of mixed versions.
func (s *search) checkServers() {
	master := s.sentinels[0].UnmanagedMaster.Addr
	var addrs []fleet.Addr
	versions, lineages := map[string]bool{}, map[string]bool{}
	for _, i := range s.servers {
		addrs = append(addrs, i.Addr)
		if i.Redis == nil {
			continue // already refused
		}
		versions[i.Engine+" "+i.Version], lineages[i.Redis.ReplID] = true, true
		r := i.Redis
		switch {
		case r.Cluster != nil:
			s.refuse("%s on %s is part of a Redis Cluster, which needs no sentinels: stop them, and adopt the cluster", i.Unit, i.node)
		case i.Addr == master && r.Role != fleet.RoleMaster:
			s.refuse("the sentinels name %s as the master, but that server is a %s; wait for their failover, or start it with "+
				"SENTINEL FAILOVER %s", master, r.Role, s.ask.MasterName)
		case i.Addr != master && r.Role == fleet.RoleMaster:
			s.refuse("%s on %s is a second master alongside %s: first decide which has the data to keep, then send REPLICAOF to "+
				"the other, which discards its data and rejects its clients' writes", i.Unit, i.node, master)
		case r.Role == fleet.RoleReplica && r.Master != master:
			s.refuse("%s on %s replicates from %s instead of the master %s: send it REPLICAOF %s %d and CONFIG REWRITE",
				i.Unit, i.node, r.Master, master, master.Host, master.Port)
		case r.Role == fleet.RoleReplica && !r.LinkUp:
			s.refuse("the replication link of %s on %s is down; only a healthy group can be adopted: wait until it has "+
				"synced, or find the cause in its log", i.Unit, i.node)
		}
	}
	if len(lineages) > 1 {
		s.refuse("the servers have different replication histories (%s); wait until all replicas have synced with the master",
			strings.Join(slices.Sorted(maps.Keys(lineages)), ", "))
	}
	if len(versions) > 1 {
		s.warn("the servers have different versions (%s): an older version may be unable to read a newer one's data", strings.Join(slices.Sorted(maps.Keys(versions)), ", "))
	}
	if len(s.servers) < 2 {
		s.warn("the group has no replica, so it cannot fail over")
	}
	s.onePort("servers", addrs)
}

// spec derives a Sentinel group's spec.
func (s *search) spec(state fleet.State) {
	first := s.sentinels[0]
	g := fleet.GroupSpec{
		Name: s.ask.Group, Topology: fleet.Sentinel, Engine: fleet.EngineRedis,
		Sentinel: fleet.SentinelSpec{
			Port: first.nodeInstance.Addr.Port, MasterName: s.ask.MasterName, Quorum: first.Quorum, DownAfter: first.DownAfter,
			FailoverTimeout: first.FailoverTimeout, ParallelSyncs: first.ParallelSyncs,
			Open: first.Password == "",
		},
	}
	for _, i := range s.servers {
		g.Nodes, g.Port, g.Engine = append(g.Nodes, i.node), i.Addr.Port, i.Engine
	}
	for _, p := range s.sentinels {
		g.Sentinel.Nodes = append(g.Sentinel.Nodes, p.node)
	}
	if s.hasSharedSentinels() {
		g.Sentinel.Port = s.ownPort(state)
	}
	slices.Sort(g.Nodes)
	slices.Sort(g.Sentinel.Nodes)
	if duplicates(g.Nodes) || duplicates(g.Sentinel.Nodes) {
		s.refuse("two servers or two sentinels of the group run on one node; redfleet supports one of each per node: stop the extra " +
			"one (a server as a replica), and send SENTINEL RESET to each sentinel, 30 seconds apart. Its clients must use the others")
	}
	g.Sentinel.Announce = announceOf(first.nodeInstance)
	g.Config, g.Modules = s.config(), s.modules()
	s.out.Spec = g
	if s.secure(); len(s.servers) > 0 { // missing servers have their own refusals
		s.validate(state)
	}
}

// validate checks the spec as `redfleet apply` would.
func (s *search) validate(state fleet.State) {
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: s.ask.Fleet}}
	if state.Spec != nil {
		spec.Groups = slices.Clone(state.Spec.Spec.Groups)
	}
	spec.Groups = append(slices.DeleteFunc(spec.Groups, func(g fleet.GroupSpec) bool { return g.Name == s.out.Spec.Name }), s.out.Spec)
	_, errs := spec.Validate()
	for _, e := range errs {
		s.refuse("the resulting spec is invalid: %s; change that on the running instances", e)
	}
}

// config returns the directives that all servers share. Each server keeps those that differ, except
// appendonly, which must match.
func (s *search) config() fleet.Directives {
	out := fleet.Directives{}
	var names []string
	for _, instance := range s.servers {
		if instance.Redis != nil {
			names = slices.AppendSeq(names, maps.Keys(instance.Redis.Config))
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == fleet.LoadModule })
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		var values []string
		same := true
		for i, instance := range s.servers {
			if instance.Redis == nil {
				continue
			}
			if i == 0 {
				values = instance.Redis.Config[name]
			}
			same = same && slices.Equal(values, instance.Redis.Config[name])
		}
		switch {
		case same:
			out[name] = values
		case name == "appendonly":
			s.refuse("appendonly differs between the servers; make it the same with CONFIG SET and CONFIG REWRITE")
		default:
			s.warn("%s differs between the servers: each keeps its own value, and the spec omits it", name)
		}
	}
	return out
}

// modules returns the servers' modules, which must be the same.
func (s *search) modules() (modules []string) {
	for n, i := range slices.DeleteFunc(slices.Clone(s.servers), func(i nodeInstance) bool { return i.Redis == nil }) {
		if n == 0 {
			modules = i.Redis.Config.Modules()
		}
		if !fleet.SameNames(modules, i.Redis.Config.Modules()) {
			s.refuse("the servers load different modules, so a replica may be unable to run its master's writes: give them the same " +
				"loadmodule lines, and restart each one that changes as a replica")
		}
	}
	return modules
}

// announceOf returns whether an instance announces a host name or an address.
func announceOf(i nodeInstance) string {
	if i.named {
		return fleet.AnnounceHostname
	}
	return fleet.AnnounceAddress
}

// checkAnnounced refuses a group in which only some instances announce host names, or a node has two.
func (s *search) checkAnnounced() {
	first := s.sentinels[0].nodeInstance
	all := slices.Clone(s.servers)
	for _, v := range s.sentinels {
		all = append(all, v.nodeInstance)
	}
	const fix = "make them the same with CONFIG SET replica-announce-ip and CONFIG REWRITE, or SENTINEL CONFIG SET announce-ip and " +
		"announce-hostnames; this changes the hosts that clients are given"
	for _, i := range all {
		neighbor := all[slices.IndexFunc(all, func(other nodeInstance) bool { return other.node == i.node })]
		switch {
		case i.named != first.named:
			s.refuse("%s on %s announces its %s, but %s on %s its %s; %s", i.Unit, i.node, announceOf(i),
				first.Unit, first.node, announceOf(first), fix)
		case i.named && neighbor.named && i.Addr.Host != neighbor.Addr.Host:
			s.refuse("%s on %s announces %s, but %s on the same node %s; %s", i.Unit, i.node, i.Addr.Host, neighbor.Unit, neighbor.Addr.Host, fix)
		}
	}
}

func duplicates(sorted []string) bool {
	return len(slices.Compact(slices.Clone(sorted))) != len(sorted)
}
