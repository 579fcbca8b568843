package fleet

import "slices"

// NodesWithNewAddress returns the group's nodes whose address differs between before and g.
func (g *InstanceGoal) NodesWithNewAddress(before *InstanceGoal) (nodes []string) {
	was := slices.Concat(before.Servers, before.Sentinels)
	for _, m := range slices.Concat(g.Servers, g.Sentinels) {
		if old, known := member(was, m.Node); known && old.Addr.Host != m.Addr.Host && !slices.Contains(nodes, m.Node) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
