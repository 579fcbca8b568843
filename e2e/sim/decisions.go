package sim

// decisions maps a group and node to the group ID in the node's last stored goal, to check
// one-election. It must be initialized, and is guarded by checker.mu.
type decisions map[string]map[string]string

// follows records that a node stored a goal with the group ID. It reports whether any node,
// including this one or a former member, stored a different ID and has kept its disk since.
func (d decisions) follows(group, node, id string) (two bool) {
	for _, other := range d[group] {
		two = two || other != id
	}
	d.named(group)
	d[group][node] = id
	return two
}

// named records that a stored goal mentions the group, even if it starts nothing yet.
func (d decisions) named(group string) {
	if d[group] == nil {
		d[group] = map[string]string{}
	}
}

// wiped records that a node lost its disk. If Consul and all informed nodes have lost the decision,
// the group can legitimately be created again.
func (d decisions) wiped(node string) {
	for _, by := range d {
		delete(by, node)
	}
}
