package fleet

import "slices"

// Shared are the sentinels that watched an adopted group beside other masters. The group gets one of its own
// beside each. All of them meet through the master and vote as one body, which gains and loses one at a time.
type Shared struct {
	Sentinels []Member `json:"sentinels"`
	// Joined are the nodes on which the group's own sentinel may start; Left those on which the shared one is to
	// watch the group no more, and to be forgotten by all others.
	Joined []string `json:"joined,omitempty"`
	Left   []string `json:"left,omitempty"`
}

// On finds the shared sentinel of a node. s may be nil, here and below.
func (s *Shared) On(node string) (Member, bool) {
	if s == nil {
		return Member{}, false
	}
	return member(s.Sentinels, node)
}

// Awaits: the turn of the group's own sentinel on the node has not come.
func (s *Shared) Awaits(node string) bool {
	_, there := s.On(node)
	return there && !slices.Contains(s.Joined, node)
}

// Joining: the turn of some own sentinel has not come.
func (s *Shared) Joining() bool { return s != nil && len(s.Joined) < len(s.Sentinels) }

// Watching are the shared sentinels that are to watch the group still.
func (s *Shared) Watching() []Member {
	if s == nil {
		return nil
	}
	return those(s.Sentinels, func(m *Member) bool { return !slices.Contains(s.Left, m.Node) })
}

// Voters are the sentinels among which a failover is agreed on: the group's own, and shared ones while they
// watch it.
func (g *InstanceGoal) Voters() []Member {
	if g.Shared == nil {
		return g.Sentinels
	}
	return append(those(g.Sentinels, func(m *Member) bool { return !g.Shared.Awaits(m.Node) }), g.Shared.Watching()...)
}

// Beside is the shared sentinel on the node of this one, which is the group's own.
func (g *InstanceGoal) Beside() (Member, bool) {
	i := slices.IndexFunc(g.Sentinels, func(m Member) bool { return m.Addr == g.Addr })
	if i < 0 {
		return Member{}, false
	}
	return g.Shared.On(g.Sentinels[i].Node)
}

// Unalias gives the address of the server that a replica follows by its Alias, and any other as it is.
func Unalias(servers []Member, follows Addr) Addr {
	for _, m := range servers {
		if m.Alias != "" && follows == (Addr{Host: m.Alias, Port: m.Addr.Port}) {
			return m.Addr
		}
	}
	return follows
}
