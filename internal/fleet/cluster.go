package fleet

import (
	"slices"
	"strconv"
	"time"
)

// The defaults and limits of a cluster. Each goal names all instances, and has to fit a record of Consul.
const (
	LeastShards        = 3
	DefaultReplicas    = 1
	DefaultNodeTimeout = Duration(5 * time.Second)
	MostSeats          = 256
	MostSeatsOnNode    = 8
	// BusOffset is what the cluster bus adds to an instance's port (hazard R3).
	BusOffset = 10000
)

// ClusterSpec is how the instances of a cluster watch and name each other.
type ClusterSpec struct {
	// NodeTimeout is cluster-node-timeout: after it an instance that is silent counts as failed.
	NodeTimeout Duration `toml:"node_timeout,omitzero" json:"node_timeout,omitempty"`
	// Announce is what clients are sent to. Among each other the instances go by addresses.
	Announce string `toml:"announce,omitempty" json:"announce,omitempty"`
}

// Copies is how many servers hold each key.
func (g GroupSpec) Copies() int {
	switch {
	case g.Topology != Cluster:
		return len(g.Nodes)
	case g.Replicas == nil:
		return 1 + DefaultReplicas
	}
	return 1 + *g.Replicas
}

// PerNode is how many servers of the group a node has to run, where they are dealt out evenly.
func (g GroupSpec) PerNode() int {
	if g.Topology != Cluster || len(g.Nodes) == 0 {
		return 1
	}
	return max(1, (g.Shards*g.Copies()+len(g.Nodes)-1)/len(g.Nodes))
}

// Layout says which instances a cluster has. It stands in the group's record. Who is a shard's master, and which
// slots it owns, only the cluster itself says once it serves.
type Layout struct {
	// Change counts the changes since the cluster was made; Request made the last one.
	Change  int    `json:"change,omitempty"`
	Request string `json:"request,omitempty"`
	// Nodes, Port, Replicas, Instances and Cluster are those of the spec that it was made for.
	Nodes     []string    `json:"nodes"`
	Port      int         `json:"port"`
	Replicas  int         `json:"replicas"`
	Instances int         `json:"instances,omitempty"`
	Cluster   ClusterSpec `json:"cluster"`
	Shards    []Shard     `json:"shards"`
	// Retired are the last ids that every instance is to forget (hazard R5).
	Retired []string `json:"retired,omitempty"`
	// Numbered is the highest number of a shard that has left: none is given twice.
	Numbered int `json:"numbered,omitempty"`
}

// Shard is one master with its replicas.
type Shard struct {
	// Number names it, from 1.
	Number int `json:"number"`
	// Seats are its instances; the first one begins as its master.
	Seats []Seat `json:"seats"`
	// Begins are the slots that it was made with, and Probe is a hash tag of one of them. A shard that came later has neither.
	Begins Slots  `json:"begins,omitempty"`
	Probe  string `json:"probe,omitempty"`
	// Leaves: its slots go to the others, and then its seats go.
	Leaves bool `json:"leaves,omitempty"`
}

// Seat is one instance of a cluster.
type Seat struct {
	Node string `json:"node"`
	Port int    `json:"port"`
	// ID is its id in the cluster, 40 hex digits. It keeps it when its disk is lost.
	ID string `json:"id"`
	// Leaves: it goes when its shard can do without it.
	Leaves bool `json:"leaves,omitempty"`
	// Host and Hostname are in goals only; the latter where the cluster announces names.
	Host     string `json:"host,omitempty"`
	Hostname string `json:"hostname,omitempty"`
}

// Addr is where the other instances reach it.
func (s Seat) Addr() Addr { return Addr{Host: s.Host, Port: s.Port} }

// Name is how people call it, as in n1:6380.
func (s Seat) Name() string { return s.Node + ":" + strconv.Itoa(s.Port) }

// Instance is its name on its node.
func (s Seat) Instance(group string) InstanceID { return NewInstanceID(KindRedis, group, s.Port) }

// Has tells whether an id is that of one of its seats.
func (s Shard) Has(id string) bool {
	return slices.ContainsFunc(s.Seats, func(seat Seat) bool { return seat.ID == id })
}

// Seats are those of all shards.
func (l *Layout) Seats() (out []Seat) {
	for _, s := range l.Shards {
		out = append(out, s.Seats...)
	}
	return out
}

// Seat finds one by its id, with its shard.
func (l *Layout) Seat(id string) (Seat, Shard, bool) {
	for _, s := range l.Shards {
		for _, seat := range s.Seats {
			if seat.ID == id {
				return seat, s, true
			}
		}
	}
	return Seat{}, Shard{}, false
}

// Shard finds one by its number.
func (l *Layout) Shard(number int) (Shard, bool) {
	if i := slices.IndexFunc(l.Shards, func(s Shard) bool { return s.Number == number }); i >= 0 {
		return l.Shards[i], true
	}
	return Shard{}, false
}

// Seated are the nodes that have a seat, by name.
func (l *Layout) Seated() (nodes []string) {
	for _, s := range l.Seats() {
		nodes = append(nodes, s.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Clone is a copy whose shards and seats can be changed.
func (l *Layout) Clone() *Layout {
	c := *l
	c.Shards, c.Retired = slices.Clone(l.Shards), slices.Clone(l.Retired)
	for i := range c.Shards {
		c.Shards[i].Seats = slices.Clone(c.Shards[i].Seats)
	}
	return &c
}

// Into is a spec with the shape that the cluster has, or is on its way to.
func (l *Layout) Into(g GroupSpec) GroupSpec {
	replicas := l.Replicas
	g.Topology, g.Nodes, g.Port, g.Replicas, g.Instances, g.Cluster = Cluster, slices.Clone(l.Nodes), l.Port, &replicas, l.Instances, l.Cluster
	g.Shards = len(slices.DeleteFunc(slices.Clone(l.Shards), func(s Shard) bool { return s.Leaves }))
	return g
}

// ClusterGoal is the whole cluster, as one of its instances has to know it. The goal's Servers are those of its own shard.
type ClusterGoal struct {
	// ID is the instance's own.
	ID string `json:"id"`
	// Left: its seat is gone from a cluster that goes on.
	Left bool `json:"left,omitempty"`
	Layout
}

// Own is the instance's seat, with its shard.
func (c *ClusterGoal) Own() (Seat, Shard) {
	seat, shard, _ := c.Seat(c.ID)
	return seat, shard
}

// ProbeKey is the function of that name for this instance: in a cluster each shard has one of its own.
func (g *InstanceGoal) ProbeKey() string {
	if g.Cluster == nil {
		return ProbeKey(g.Group)
	}
	_, shard := g.Cluster.Own()
	return ProbeKey(shard.Probe)
}

// Cluster is a cluster's layout with its addresses, by the newest goal that counts; nil where none has it.
func (w World) Cluster(group string) *Layout {
	var newest *Layout
	var epoch uint64
	for _, goal := range w.Goals {
		for _, g := range goal.Instances {
			if g.Cluster != nil && g.GroupID == w.Groups[group].ID && g.Assigned == Running && goal.Epoch > epoch && w.Control != nil && goal.Epoch <= w.Control.Committed {
				newest, epoch = &g.Cluster.Layout, goal.Epoch
			}
		}
	}
	return newest
}

// ClusterReport is what a running instance says of its cluster. Other instances are named by their ids.
type ClusterReport struct {
	ID string `json:"id"`
	// OK is cluster_state: it serves its slots.
	OK bool `json:"ok"`
	// Epoch is its configuration epoch; of two that claim a slot the higher one counts.
	Epoch uint64 `json:"epoch"`
	// Follows is a replica's master.
	Follows string `json:"follows,omitempty"`
	// Slots are those that it claims, Open those that it migrates or imports.
	Slots Slots `json:"slots,omitempty"`
	Open  Slots `json:"open,omitempty"`
	// Map is a digest of who owns which slots, as it sees that.
	Map string `json:"map"`
	// Failing are those that it counts as failed, or as possibly so. Unreached are others that have not answered on the bus.
	Failing   []string `json:"failing,omitempty"`
	Unreached []string `json:"unreached,omitempty"`
	// Missing are seats that it does not know, Strangers instances that it knows and that have no seat.
	Missing   []string `json:"missing,omitempty"`
	Strangers []string `json:"strangers,omitempty"`
	// Stood: it was promoted less than four node timeouts ago, and cannot win another election yet. Replaced: it lost
	// the master's role less than two ago, and nobody would get votes against it (hazard R4).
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
	// Master is nil where none runs.
	Master   *MasterStatus   `json:"master"`
	Replicas []ReplicaStatus `json:"replicas"`
	Leaves   bool            `json:"leaves,omitempty"`
}
