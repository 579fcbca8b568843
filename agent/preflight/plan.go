package preflight

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/topology"
)

// Plan is what is to run on this node and beside it, as the checks need it.
type Plan struct {
	// Source says where it comes from, for people; empty where nothing is known
	// of what is to run.
	Source string
	// Instances are those of this node.
	Instances []Instance
	// Peers are the instances of the same groups on other nodes.
	Peers []Peer
	// Names: some group of this node announces host names.
	Names bool
}

// Instance is one that is to run here.
type Instance struct {
	ID     fleet.InstanceID
	Kind   fleet.Kind
	Group  string
	Engine string
	// Version is the engine's, where the spec names one.
	Version string
	// Ports are the port of the instance, then that of the cluster bus where
	// the group is a Redis Cluster, then that for TLS beside clear.
	Ports  []int
	Config fleet.Directives
}

// Peer is an instance on another node.
type Peer struct {
	Node string
	// Host is empty where the node's address is not known.
	Host  string
	Ports []int
}

func portsOf(t fleet.Topology, way fleet.Way, kind fleet.Kind, port int) []int {
	ports := []int{port}
	if t == fleet.Cluster && kind == fleet.KindRedis {
		ports = append(ports, port+fleet.BusOffset)
	}
	if kind == fleet.KindRedis && way.Certified() && !way.Switched() {
		ports = append(ports, port+way.Shift)
	}
	return ports
}

// OfSpec makes the plan of one node out of a spec with its defaults; addresses
// gives the other nodes' hosts by name, as far as they are known. It is pure.
func OfSpec(source string, spec fleet.Spec, node string, addresses map[string]string) Plan {
	p := Plan{Source: source}
	for _, g := range spec.Groups {
		p.addGroup(g, node, addresses)
	}
	return p
}

func (p *Plan) addGroup(g fleet.GroupSpec, node string, addresses map[string]string) {
	parts := topology.Of(g.Topology).Parts(g)
	if !slices.ContainsFunc(parts, func(part fleet.Part) bool { return slices.Contains(part.Nodes, node) }) {
		return
	}
	for _, part := range parts {
		ports := portsOf(g.Topology, g.FirstWay(), part.Kind, part.Port)
		for _, n := range part.Nodes {
			if n != node {
				p.Peers = append(p.Peers, Peer{Node: n, Host: addresses[n], Ports: ports})
				continue
			}
			i := Instance{ID: fleet.NewInstanceID(part.Kind, g.Name, part.Port), Kind: part.Kind, Group: g.Name, Engine: g.Engine, Version: g.EngineVersion, Ports: ports}
			if part.Kind == fleet.KindRedis {
				i.Config = g.Config
			}
			p.Instances = append(p.Instances, i)
		}
	}
	p.Names = p.Names || g.Sentinel.Announce == fleet.AnnounceHostname
}

// OfGoal makes the plan out of a node's goal. It is pure.
func OfGoal(goal fleet.Goal) Plan {
	p := Plan{Source: fmt.Sprintf("goal %d", goal.Epoch)}
	seen := map[fleet.Addr]bool{}
	for _, g := range goal.Instances {
		if g.Adopted != nil {
			continue // it runs, and needs nothing of the machine that it does not have
		}
		p.Instances = append(p.Instances, Instance{ID: g.ID, Kind: g.Kind, Group: g.Group, Engine: g.Engine, Version: g.EngineVersion,
			Ports: portsOf(g.Topology, g.TLS, g.Kind, g.Addr.Port), Config: g.Config})
		p.Names = p.Names || g.Monitor != nil && g.Monitor.Announce == fleet.AnnounceHostname
		servers := g.Servers
		if g.Cluster != nil { // of all shards
			servers = nil
			for _, seat := range g.Cluster.Seats() {
				servers = append(servers, fleet.Member{Node: seat.Node, Addr: seat.Addr()})
			}
		}
		for kind, members := range map[fleet.Kind][]fleet.Member{fleet.KindRedis: servers, fleet.KindSentinel: g.Sentinels} {
			for _, m := range members {
				if m.Node != goal.Node && !seen[m.Addr] {
					seen[m.Addr] = true
					p.Peers = append(p.Peers, Peer{Node: m.Node, Host: m.Addr.Host, Ports: portsOf(g.Topology, g.TLS, kind, m.Addr.Port)})
				}
			}
		}
	}
	slices.SortFunc(p.Peers, comparePeers)
	return p
}

func comparePeers(a, b Peer) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Ports[0], b.Ports[0]))
}

// servers are the redis instances among the node's.
func (p Plan) servers() []Instance {
	return slices.DeleteFunc(slices.Clone(p.Instances), func(i Instance) bool { return i.Kind != fleet.KindRedis })
}
