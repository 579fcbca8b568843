package fleet

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/text"
)

// cluster validates the cluster keys and rejects them in other topologies.
func (v *validator) cluster(path string, g GroupSpec) {
	if g.Topology != Cluster {
		v.noCluster(path, g)
		return
	}
	if g.Prefer != "" {
		v.errorf(path+".prefer", "a cluster has one master per shard, spread across the nodes; remove this line")
	}
	v.nodeTimeout(path+".cluster.node_timeout", g.Cluster.NodeTimeout)
	v.oneOf(path+".cluster.announce", "announce", g.Cluster.Announce, []string{AnnounceAddress, AnnounceHostname})
	v.clusterConfig(path+".config", g.Config)
	if key, why := g.Unplaceable(); why != "" {
		v.errorf(path+"."+key, "%s", why)
		return
	}
	if last := g.Port + g.PerNode() - 1; g.Port <= 65535 && last+BusOffset > 65535 {
		v.errorf(path+".port", "the instances use ports %d to %d, and the cluster bus adds %d to each, which exceeds 65535; use %d or less",
			g.Port, last, BusOffset, 65535-BusOffset-g.PerNode()+1)
	}
	if g.Copies() == 1 {
		v.warnf(path+".replicas", "failover is impossible without replicas: losing any node stops the cluster until it is back")
	}
	if idle := len(g.Nodes) - g.Shards*g.Copies(); idle > 0 {
		v.warnf(path+".nodes", "%s with %s each leave %s without an instance", text.Count(g.Shards, "shard"), text.Count(g.Copies()-1, "replica"), text.Count(idle, "node"))
	}
}

// Unplaceable returns the key to change and the reason if a cluster's shards cannot be placed on
// its nodes.
func (g GroupSpec) Unplaceable() (key, why string) {
	nodes := len(g.Nodes)
	switch {
	case g.Shards < MinShards:
		return "shards", fmt.Sprintf("%d is too few: a failover needs a majority of the masters, so a cluster needs at least %d; for "+
			"one master, remove shards and change topology to %q; otherwise use shards = %[2]d", g.Shards, MinShards, Sentinel)
	case g.Copies() < 1:
		return "replicas", fmt.Sprintf("%d is not a valid number of replicas; use 1 or more per shard, or 0 for none", g.Copies()-1)
	case g.Instances < 0 || g.Instances > MaxInstancesPerNode:
		return "instances", fmt.Sprintf("%d is out of range: a node runs 1 to %d instances of a cluster", g.Instances, MaxInstancesPerNode)
	case g.Shards > MaxClusterInstances || g.Copies() > MaxClusterInstances || g.Shards*g.Copies() > MaxClusterInstances:
		return "shards", fmt.Sprintf("%s with %s each exceed the limit of %d instances per cluster; use fewer, or two clusters", text.Count(g.Shards, "shard"), text.Count(g.Copies()-1, "replica"), MaxClusterInstances)
	case nodes == 0: // already reported for the group
		return "", ""
	case nodes < MinShards:
		return "nodes", fmt.Sprintf("with %s, one node has at least half of the masters, and losing it would prevent failover; use %d nodes or more", text.Count(nodes, "node"), MinShards)
	case g.Copies() > nodes:
		return "replicas", fmt.Sprintf("a master and %s need %d separate nodes, but the group has %d; add nodes, or use replicas = %d",
			text.Count(g.Copies()-1, "replica"), g.Copies(), nodes, nodes-1)
	case 2*((g.Shards+nodes-1)/nodes) >= g.Shards:
		return "shards", fmt.Sprintf("with %d masters on %d nodes, one node has half of them, and losing it would prevent failover; use "+
			"%d shards, or add a node", g.Shards, nodes, g.Shards+1)
	case g.PerNode() > MaxInstancesPerNode:
		return "nodes", fmt.Sprintf("%d instances do not fit on %s: a node runs at most %d per cluster; add nodes", g.Shards*g.Copies(), text.Count(nodes, "node"), MaxInstancesPerNode)
	case g.Instances > 0 && g.PerNode() > g.Instances:
		return "instances", fmt.Sprintf("%d instances do not fit on %s with %d each; add nodes, or use instances = %d", g.Shards*g.Copies(), text.Count(nodes, "node"), g.Instances, g.PerNode())
	}
	return "", ""
}

func (v *validator) noCluster(path string, g GroupSpec) {
	for _, key := range []struct {
		name string
		set  bool
	}{{"shards", g.Shards != 0}, {"replicas", g.Replicas != nil}, {"instances", g.Instances != 0}, {"cluster", g.Cluster != ClusterSpec{}}} {
		if key.set && (g.Topology == Sentinel || g.Topology == Replication) {
			v.errorf(path+"."+key.name, "topology %q has a single master and one server per node; remove %s, or set topology = %q", g.Topology, key.name, Cluster)
		}
	}
	for _, name := range g.Config.Names() {
		if _, owned := OwnedDirective(name); !owned && strings.HasPrefix(strings.ToLower(name), "cluster-") {
			v.errorf(path+".config."+name, "%s only applies to a cluster; remove it, or set topology = %q", name, Cluster)
		}
	}
}

func (v *validator) nodeTimeout(path string, d Duration) {
	switch {
	case d < shortDownAfter || d > maxDownAfter:
		v.errorf(path, "%s is out of range: the instances ping each other once a second, so use %q to %q (default %s)", d, shortDownAfter, maxDownAfter, DefaultNodeTimeout)
	case fractional(d):
		v.errorf(path, "%s is more precise than the engine supports; use whole milliseconds", d)
	}
}

func (v *validator) clusterConfig(path string, config Directives) {
	for _, name := range config.Names() {
		value := strings.Trim(config.Value(name), `"' `)
		switch strings.Replace(strings.ToLower(name), "-slave-", "-replica-", 1) {
		case "databases", "cluster-databases":
			if value != "1" {
				v.errorf(path+"."+name, "a cluster has only database 0; remove this line, and separate keys by prefix or use another group")
			}
		case "cluster-replica-validity-factor":
			if strings.Trim(value, "0") == "" {
				v.errorf(path+"."+name, "0 allows an empty replica that has just started to be promoted and wipe its shard; use a large number instead")
			}
		}
	}
}

// DescribeCopies formats Copies for a message.
func (g GroupSpec) DescribeCopies() string {
	if g.Topology == Cluster {
		return "shards of " + text.Count(g.Copies(), "server")
	}
	return text.Count(len(g.Nodes), "node")
}
