package fleet

import "slices"

// Route builds a group's route from its newest committed goal. It returns false before the group
// has served and while all its goals are uncommitted. An open group has no route either: a proxy checks passwords
// against the servers, so it would let in anyone who can reach it.
func (p Parts) Route(group string) (Route, bool) {
	g := p.newestGoal(group)
	users := p.state.Groups[group].UserList
	if g == nil || p.state.Groups[group].Phase != PhaseServing || users.Open != "" {
		return Route{}, false
	}
	r := Route{Format: Format, Group: group, GroupID: g.GroupID, Topology: g.Topology, Service: g.Service, TLS: g.TLS,
		OwnUsers: users.Own == OwnUsersUsed, NoOwnUsers: users.Own == NoOwnUsers && len(users.Users) > 0,
		AvoidDefault: users.AvoidDefault, Inherited: p.state.Groups[group].ServedAddresses(),
		Cutover: p.state.Groups[group].Cutover}
	if g.Cluster != nil {
		r.Port, r.NodeTimeout = g.Cluster.Port, g.Cluster.Cluster.NodeTimeout
		for _, s := range g.Cluster.Members() {
			r.Servers = append(r.Servers, Member{Node: s.Node, Addr: s.Addr(), ID: s.ID, Alias: s.Hostname})
		}
		return r.withZones(p.state), true
	}
	r.Port, r.Servers = g.Servers[0].Addr.Port, g.Servers
	r.Sentinels = g.arrivedVoters()
	if len(r.Sentinels) > 0 && g.Monitor != nil {
		r.MasterName, r.Open, r.Synchronous = g.Monitor.MasterName, g.Monitor.Open, g.Synchronous > 0
	} else if r.Topology == Sentinel { // the first sentinels are still joining
		r.Topology = Replication
	}
	return r.withZones(p.state), true
}

// withZones returns r with the zones of its servers and proxies, and with its drained nodes.
func (r Route) withZones(st State) Route {
	if st.Locations != nil {
		r.ProxyZones = st.Locations.ProxyZones
	}
	for _, node := range slices.Compact(slices.Sorted(slices.Values(NodesOf(r.Servers)))) {
		if _, reported := st.Reports[node]; reported {
			if r.Zones == nil {
				r.Zones = map[string]string{}
			}
			r.Zones[node] = st.ZoneOf(node)
		}
		if st.Drained(node) {
			r.Drained = append(r.Drained, node)
		}
	}
	return r
}

// newestGoal returns the group's newest committed goal. It skips held instances, because removed
// members get no updates.
func (p Parts) newestGoal(group string) (newest *InstanceGoal) {
	var epoch uint64
	for _, node := range p.Nodes(group) {
		goal := p.state.Goals[node]
		if p.state.Control == nil || goal.Epoch > p.state.Control.Committed || goal.Epoch <= epoch {
			continue
		}
		for i := range goal.Instances {
			g := &goal.Instances[i]
			hasServers := g.Cluster != nil || len(g.Servers) > 0
			if g.Group == group && g.GroupID == p.state.Groups[group].ID && g.Assigned == Running && hasServers {
				newest, epoch = g, goal.Epoch
			}
		}
	}
	return newest
}

// arrivedVoters returns Voters without the joining sentinels, which could otherwise deny the others
// a majority.
func (g *InstanceGoal) arrivedVoters() []Member {
	return filter(g.Voters(), func(m *Member) bool { return g.Joining == nil || !slices.Contains(g.Joining.Sentinels, m.Node) })
}
