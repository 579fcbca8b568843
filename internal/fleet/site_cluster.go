package fleet

import (
	"fmt"
	"strings"
)

// OperationClusterSite is OperationSite for a cluster. A coordinator without support for that refuses
// the kind, and so never stops the other site.
const OperationClusterSite OperationKind = "switch-cluster-site"

// SwitchesSite reports whether k is a site promotion or demotion.
func (k OperationKind) SwitchesSite() bool { return k == OperationSite || k == OperationClusterSite }

// SiteOperationKind returns the kind of operation that promotes or demotes the group.
func (g Group) SiteOperationKind() OperationKind {
	if g.Cluster != nil {
		return OperationClusterSite
	}
	return OperationSite
}

// FirstOf returns the node that becomes the master of the shard at an index of the layout, or "". A
// group that is not a cluster has only index 0.
func (s Site) FirstOf(index int) string {
	if nodes := strings.Split(s.First, ","); index < len(nodes) {
		return nodes[index]
	}
	return ""
}

// SiteShard replaces Whole and Holds in a cluster's SiteReport.
type SiteShard struct {
	Whole bool     `json:"whole,omitempty"`
	Holds SiteData `json:"holds"`
	// Slots are the slots that the data belongs to.
	Slots string `json:"slots"`
}

// Data returns Holds and Whole for any topology.
func (r SiteReport) Data() (holds *SiteData, whole bool) {
	if r.Shard != nil {
		return &r.Shard.Holds, r.Shard.Whole
	}
	return r.Holds, r.Whole
}

// WhyFixedSlots returns why the cluster's slots and number of shards cannot change, or "". The shards
// of a standby stop at different moments, so keys that move between them could be lost.
func (g GroupSpec) WhyFixedSlots() string {
	if g.Site == nil {
		return ""
	}
	return fmt.Sprintf("slots and shards cannot change while the spec has [group.site]; run redfleet group remove %s at the "+
		"standby site, complete the change at the active site without [group.site], then set up the standby again", g.Name)
}
