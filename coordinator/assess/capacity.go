package assess

import "github.com/redfleet/redfleet/internal/fleet"

// FullMasters returns the nodes whose masters have reached maxmemory, if nothing else fails CheckWritable. Such a group
// has all its copies, so it can restart servers, switch over and change its members.
func FullMasters(state fleet.State, group string) (nodes []string) {
	g, named := specOf(state, group)
	if !named {
		return nil
	}
	for _, m := range live(newView(state, g).servers) {
		switch r := m.inst.Redis; {
		case r.Role != fleet.RoleMaster:
		case r.Barred != "", diskReply(r).code != "", r.GoodReplicas < r.MinReplicas, r.NoClients:
			return nil
		case r.Full != nil:
			nodes = append(nodes, m.node)
		}
	}
	return nodes
}

// OnlyFull reports whether a group would be healthy if it had free memory.
func OnlyFull(state fleet.State, a fleet.Assessment) bool {
	others := failing(a.Checks, func(name string) bool { return isAdvisory(name) || name == CheckWritable })
	return len(others) == 0 && len(FullMasters(state, a.Name)) > 0
}
