package fleet

import (
	"slices"
	"strconv"
	"time"
)

// Cluster defaults and limits. Each goal lists all instances and must fit in a Consul value.
const (
	MinShards           = 3
	DefaultReplicas     = 1
	DefaultNodeTimeout  = Duration(5 * time.Second)
	MaxClusterInstances = 256
	MaxInstancesPerNode = 8
	// BusOffset gives the port of the cluster bus.
	// Used by: nodes of the cluster.
	// Setting: none.
	//
	// See hazard R3.
	BusOffset = 10000
)

// ClusterSpec configures a cluster's failure detection and announced endpoints.
type ClusterSpec struct {
	// NodeTimeout is the time after which an unresponsive instance counts as failed
	// (`cluster-node-timeout`), from 1s to 1h. Default: `"5s"`.
	NodeTimeout Duration `toml:"node_timeout,omitzero" json:"node_timeout,omitempty" class:"settings"`
	// Announce is the endpoint type in client redirects, one of `"address"` or `"hostname"`. Peers
	// always use IP addresses. Default: `"address"`.
	Announce string `toml:"announce,omitempty" json:"announce,omitempty" class:"fixed"`
}

// Copies returns the number of servers that hold each key.
func (g GroupSpec) Copies() int {
	switch {
	case g.Topology != Cluster:
		return len(g.Nodes)
	case g.Replicas == nil:
		return 1 + DefaultReplicas
	}
	return 1 + *g.Replicas
}

// PerNode returns the number of servers per node if they are spread evenly.
func (g GroupSpec) PerNode() int {
	if g.Topology != Cluster || len(g.Nodes) == 0 {
		return 1
	}
	return max(1, (g.Shards*g.Copies()+len(g.Nodes)-1)/len(g.Nodes))
}

// Layout lists a cluster's instances in the group record. Once the cluster is serving, it alone
// determines each shard's master and slots.
type Layout struct {
	// Change counts the layout changes. Request is the operation that made the last one.
	Change  int    `json:"change,omitempty"`
	Request string `json:"request,omitempty"`
	// Nodes, Port, Replicas, Instances and Cluster are copied from the spec.
	Nodes     []string    `json:"nodes"`
	Port      int         `json:"port"`
	Replicas  int         `json:"replicas"`
	Instances int         `json:"instances,omitempty"`
	Cluster   ClusterSpec `json:"cluster"`
	Shards    []Shard     `json:"shards"`
	// Retired lists recently removed IDs that every instance must forget (hazard R5).
	Retired []string `json:"retired,omitempty"`
	// Numbered is the highest number of a removed shard, so that numbers are not reused.
	Numbered int `json:"numbered,omitempty"`
}

// Shard is one master with its replicas.
type Shard struct {
	// Number identifies the shard, starting at 1.
	Number int `json:"number"`
	// Members lists the instances. The first is the initial master.
	Members []ShardMember `json:"seats"`
	// Begins holds the initial slots, and Probe a hash tag for one of them. Shards added later have
	// neither.
	Begins Slots  `json:"begins,omitempty"`
	Probe  string `json:"probe,omitempty"`
	// Leaves marks the shard for removal once its slots have moved.
	Leaves bool `json:"leaves,omitempty"`
}

// ShardMember is one instance of a cluster.
type ShardMember struct {
	Node string `json:"node"`
	Port int    `json:"port"`
	// ID is the cluster node ID, 40 hex digits. It survives the loss of the disk.
	ID string `json:"id"`
	// Leaves marks the instance for removal once its shard can spare it.
	Leaves bool `json:"leaves,omitempty"`
	// Host and Hostname are set only in goals, Hostname only if the cluster announces names. The record of an adopted
	// cluster has the names that it was adopted with.
	Host     string `json:"host,omitempty"`
	Hostname string `json:"hostname,omitempty"`
}

// Addr returns the address that peers connect to.
func (s ShardMember) Addr() Addr { return Addr{Host: s.Host, Port: s.Port} }

// Name returns the display name, as in n1:6380.
func (s ShardMember) Name() string { return s.Node + ":" + strconv.Itoa(s.Port) }

// Instance returns the instance's ID on its node.
func (s ShardMember) Instance(group string) InstanceID {
	return NewInstanceID(KindRedis, group, s.Port)
}

// Has reports whether the shard has an instance with the given ID.
func (s Shard) Has(id string) bool {
	return slices.ContainsFunc(s.Members, func(member ShardMember) bool { return member.ID == id })
}

// Members returns the instances of all shards.
func (l *Layout) Members() (out []ShardMember) {
	for _, s := range l.Shards {
		out = append(out, s.Members...)
	}
	return out
}

// Member returns the instance with the given ID and its shard.
func (l *Layout) Member(id string) (ShardMember, Shard, bool) {
	for _, s := range l.Shards {
		for _, member := range s.Members {
			if member.ID == id {
				return member, s, true
			}
		}
	}
	return ShardMember{}, Shard{}, false
}

// Shard returns the shard with the given number.
func (l *Layout) Shard(number int) (Shard, bool) {
	if i := slices.IndexFunc(l.Shards, func(s Shard) bool { return s.Number == number }); i >= 0 {
		return l.Shards[i], true
	}
	return Shard{}, false
}

// OccupiedNodes returns the sorted nodes that have an instance.
func (l *Layout) OccupiedNodes() (nodes []string) {
	for _, s := range l.Members() {
		nodes = append(nodes, s.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Clone returns a copy whose shards and instances can be modified.
func (l *Layout) Clone() *Layout {
	c := *l
	c.Shards, c.Retired = slices.Clone(l.Shards), slices.Clone(l.Retired)
	for i := range c.Shards {
		c.Shards[i].Members = slices.Clone(c.Shards[i].Members)
	}
	return &c
}

// Into returns g with the shape that the cluster has or is converging to.
func (l *Layout) Into(g GroupSpec) GroupSpec {
	replicas := l.Replicas
	g.Topology = Cluster
	g.Nodes = slices.Clone(l.Nodes)
	g.Port = l.Port
	g.Replicas = &replicas
	g.Instances = l.Instances
	g.Cluster = l.Cluster
	g.Shards = len(slices.DeleteFunc(slices.Clone(l.Shards), func(s Shard) bool { return s.Leaves }))
	return g
}

// ClusterGoal is the cluster layout in an instance's goal. The goal's Servers covers only the
// instance's shard.
type ClusterGoal struct {
	// ID is the instance's cluster node ID.
	ID string `json:"id"`
	// Left is set if the instance was removed from a cluster that still exists.
	Left bool `json:"left,omitempty"`
	Layout
}

// Own returns the instance's ShardMember and its shard.
func (c *ClusterGoal) Own() (ShardMember, Shard) {
	member, shard, _ := c.Member(c.ID)
	return member, shard
}

// ProbeKey returns the instance's probe key. In a cluster, each shard has its own.
func (g *InstanceGoal) ProbeKey() string {
	if g.Cluster == nil {
		return ProbeKey(g.Group)
	}
	_, shard := g.Cluster.Own()
	return ProbeKey(shard.Probe)
}

// Cluster returns a cluster's layout, with addresses, from the newest committed goal, or nil.
func (st State) Cluster(group string) *Layout {
	var newest *Layout
	var epoch uint64
	for _, goal := range st.Goals {
		for _, g := range goal.Instances {
			if g.Cluster != nil && g.GroupID == st.Groups[group].ID && g.Assigned == Running && goal.Epoch > epoch && st.Control != nil && goal.Epoch <= st.Control.Committed {
				newest, epoch = &g.Cluster.Layout, goal.Epoch
			}
		}
	}
	return newest
}

// ClusterReport is a running instance's view of its cluster. Peers are identified by node ID.
type ClusterReport struct {
	ID string `json:"id"`
	// OK is set if cluster_state is ok.
	OK bool `json:"ok"`
	// Epoch is the config epoch. The higher epoch wins a contested slot.
	Epoch uint64 `json:"epoch"`
	// Follows is a replica's master.
	Follows string `json:"follows,omitempty"`
	// Slots are the claimed slots, and Open the migrating or importing ones.
	Slots Slots `json:"slots,omitempty"`
	Open  Slots `json:"open,omitempty"`
	// Map is a digest of the instance's slot map.
	Map string `json:"map"`
	// Failing lists peers flagged fail or fail?. Unreached lists other peers that have not replied
	// on the bus.
	Failing   []string `json:"failing,omitempty"`
	Unreached []string `json:"unreached,omitempty"`
	// LostMasters lists those of both that own slots.
	LostMasters []string `json:"lost_masters,omitempty"`
	// Missing lists layout members unknown to the instance. Strangers lists known peers outside the
	// layout.
	Missing   []string `json:"missing,omitempty"`
	Strangers []string `json:"strangers,omitempty"`
	// Stood is set for four node timeouts after a promotion, while the instance cannot win another
	// election. Replaced is set for two after a demotion, while no replica would get votes to
	// replace it (hazard R4).
	Stood    bool `json:"stood,omitempty"`
	Replaced bool `json:"replaced,omitempty"`
	// Unelectable is set on a replica that will not stand for election: it has not been connected to its master
	// since it started, or for longer than cluster-replica-validity-factor allows.
	Unelectable bool `json:"unelectable,omitempty"`
}

// ShardStatus is one shard in an assessment.
type ShardStatus struct {
	Shard int   `json:"shard"`
	Slots Slots `json:"slots"`
	// Master is nil if no master is running. Leaves is true while the shard is being removed.
	Master   *MasterStatus   `json:"master"`
	Replicas []ReplicaStatus `json:"replicas"`
	Leaves   bool            `json:"leaves,omitempty"`
}

// WithNodeTimeout returns g with the spec's cluster node timeout, which is changed like a
// directive.
func (g Group) WithNodeTimeout(spec GroupSpec) Group {
	if g.Cluster != nil && spec.Topology == Cluster {
		g.Cluster = g.Cluster.Clone()
		g.Cluster.Cluster.NodeTimeout = spec.Cluster.NodeTimeout
	}
	return g
}
