package fleet

import "slices"

// Shared tracks sentinels that monitor an adopted group along with other masters. The group gets
// its own sentinel on each of their nodes. All discover each other through the master and vote
// together, so they are added and removed one at a time. The methods accept a nil receiver.
type Shared struct {
	Sentinels []Member `json:"sentinels"`
	// Joined lists the nodes whose own sentinel may start. Left lists those whose shared sentinel
	// must stop monitoring the group and be forgotten by the others.
	Joined []string `json:"joined,omitempty"`
	Left   []string `json:"left,omitempty"`
}

// On returns the shared sentinel on node.
func (s *Shared) On(node string) (Member, bool) {
	if s == nil {
		return Member{}, false
	}
	return member(s.Sentinels, node)
}

// Awaits reports whether the group's own sentinel on node must wait for its turn.
func (s *Shared) Awaits(node string) bool {
	_, there := s.On(node)
	return there && !slices.Contains(s.Joined, node)
}

// Joining reports whether any of the group's own sentinels is still waiting.
func (s *Shared) Joining() bool { return s != nil && len(s.Joined) < len(s.Sentinels) }

// Watching returns the shared sentinels that should still monitor the group.
func (s *Shared) Watching() []Member {
	if s == nil {
		return nil
	}
	return filter(s.Sentinels, func(m *Member) bool { return !slices.Contains(s.Left, m.Node) })
}

// Voters returns the sentinels that vote on a failover, including shared ones that still monitor
// the group.
func (g *InstanceGoal) Voters() []Member {
	if g.Shared == nil {
		return g.Sentinels
	}
	return append(filter(g.Sentinels, func(m *Member) bool { return !g.Shared.Awaits(m.Node) }), g.Shared.Watching()...)
}

// SharedOnNode returns the shared sentinel on the same node as sentinel g.
func (g *InstanceGoal) SharedOnNode() (Member, bool) {
	i := slices.IndexFunc(g.Sentinels, func(m Member) bool { return m.Addr == g.Addr })
	if i < 0 {
		return Member{}, false
	}
	return g.Shared.On(g.Sentinels[i].Node)
}

// Unalias resolves a server's Alias to its address. Other addresses are returned unchanged.
func Unalias(servers []Member, follows Addr) Addr {
	for _, m := range servers {
		if m.Alias != "" && follows == (Addr{Host: m.Alias, Port: m.Addr.Port}) {
			return m.Addr
		}
	}
	return follows
}
