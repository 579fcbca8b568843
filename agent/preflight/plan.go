package preflight

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// Plan describes the instances planned for this node and its peers.
type Plan struct {
	// Source names the plan's origin for display. It is empty if the plan is unknown.
	Source string
	// Instances run on this node.
	Instances []Instance
	// Peers are the instances of the same groups on other nodes.
	Peers []Peer
	// Names is set if any of this node's groups announces host names.
	Names bool
	// Hostname is the name that those groups have for this node, or "" if one has none.
	Hostname string
}

// Instance is an instance planned for this node.
type Instance struct {
	ID     fleet.InstanceID
	Kind   fleet.Kind
	Group  string
	Engine string
	// Version is the engine version, if the spec sets one.
	Version string
	// Ports lists the main port, then the cluster bus port and the additional TLS port if used.
	Ports  []int
	Config fleet.Directives
	// GetsLimit is set if the spec leaves maxmemory to redfleet.
	GetsLimit bool
}

// Peer is an instance on another node.
type Peer struct {
	Node string
	// Host is empty if the node's address is unknown.
	Host  string
	Ports []int
}

func portsOf(t fleet.Topology, tlsMode fleet.TLSMode, kind fleet.Kind, port int) []int {
	ports := []int{port}
	if t == fleet.Cluster && kind == fleet.KindRedis {
		ports = append(ports, port+fleet.BusOffset)
	}
	if kind == fleet.KindRedis && tlsMode.Certified() && !tlsMode.Switched() {
		ports = append(ports, port+tlsMode.Shift)
	}
	return ports
}

// OfSpec returns a node's plan from a spec with defaults applied. addresses maps node names to
// known hosts. It performs no I/O.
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
		ports := portsOf(g.Topology, g.InitialTLSMode(), part.Kind, part.Port)
		for _, n := range part.Nodes {
			if n != node {
				p.Peers = append(p.Peers, Peer{Node: n, Host: addresses[n], Ports: ports})
				continue
			}
			i := Instance{ID: fleet.NewInstanceID(part.Kind, g.Name, part.Port), Kind: part.Kind, Group: g.Name, Engine: g.Engine, Version: g.EngineVersion, Ports: ports}
			if part.Kind == fleet.KindRedis {
				i.Config, i.GetsLimit = g.Config, !g.Config.SetsMemory()
			}
			p.Instances = append(p.Instances, i)
		}
	}
	p.Names = p.Names || g.Sentinel.Announce == fleet.AnnounceHostname
}

// OfGoal returns the plan for a node's goal. It performs no I/O.
func OfGoal(goal fleet.Goal) Plan {
	p := Plan{Source: fmt.Sprintf("goal %d", goal.Epoch), Hostname: hostnameIn(goal)}
	seen := map[fleet.Addr]bool{}
	for _, g := range goal.Instances {
		if g.Adopted != nil {
			continue // already running, so it has what it needs
		}
		p.Instances = append(p.Instances, Instance{ID: g.ID, Kind: g.Kind, Group: g.Group, Engine: g.Engine, Version: g.EngineVersion,
			Ports: portsOf(g.Topology, g.TLS, g.Kind, g.Addr.Port), Config: g.Config})
		p.Names = p.Names || g.Monitor != nil && g.Monitor.Announce == fleet.AnnounceHostname
		servers := g.Servers
		if g.Cluster != nil { // include all shards
			servers = nil
			for _, member := range g.Cluster.Members() {
				servers = append(servers, fleet.Member{Node: member.Node, Addr: member.Addr()})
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

// hostnameIn returns Plan.Hostname for a goal. An adopted group has a name even for a node without announce_hostname.
func hostnameIn(goal fleet.Goal) (name string) {
	for _, g := range goal.Instances {
		if g.Monitor == nil || g.Monitor.Announce != fleet.AnnounceHostname {
			continue
		}
		if _, err := netip.ParseAddr(g.Addr.Host); err == nil {
			return ""
		}
		name = g.Addr.Host
	}
	return name
}

func comparePeers(a, b Peer) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Ports[0], b.Ports[0]))
}

// servers returns the node's instances, excluding sentinels.
func (p Plan) servers() []Instance {
	return slices.DeleteFunc(slices.Clone(p.Instances), func(i Instance) bool { return i.Kind != fleet.KindRedis })
}
