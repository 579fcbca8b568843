package fleet

import (
	"maps"
	"slices"
)

// Locations says where the pods of a fleet on Kubernetes run. The Kubernetes operator writes it, because a pod cannot
// read its node's labels, and because a member's Report.Zone has to remain the name of its Kubernetes node.
type Locations struct {
	Format int `json:"format" view:"always"`
	// Zones and ProxyZones hold the known zones of the members and the proxies, by name.
	Zones      map[string]string `json:"zones,omitempty" view:"filtered"`
	ProxyZones map[string]string `json:"proxy_zones,omitempty" view:"never"`
	// Cordoned lists the members whose Kubernetes node is cordoned.
	Cordoned []string `json:"cordoned,omitempty" view:"filtered"`
}

// ZoneOf returns the zone that a node is in, or "". It decides what is near; Report.Zone decides what fails together.
func (st State) ZoneOf(node string) string {
	if st.Locations != nil {
		return st.Locations.Zones[node]
	}
	return st.Reports[node].Report.Zone
}

// IsCordoned reports whether a member's Kubernetes node is cordoned. The operator moves masters off such nodes.
func (st State) IsCordoned(node string) bool {
	return st.Locations != nil && slices.Contains(st.Locations.Cordoned, node)
}

// visibleTo returns the locations of a group's nodes.
func (l Locations) visibleTo(nodes map[string]bool) Locations {
	v := visibleFields(l, false)
	v.Zones = maps.Clone(l.Zones)
	maps.DeleteFunc(v.Zones, func(node, _ string) bool { return !nodes[node] })
	v.Cordoned = filter(l.Cordoned, func(n *string) bool { return nodes[*n] })
	return v
}
