// Package ports chooses the ports that a spec omits. It performs no I/O.
package ports

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// portStep separates the chosen ports of two groups, which leaves room for a cluster to grow.
	portStep = 10
	// firstEphemeralPort is where Linux begins to pick ports for outgoing connections.
	firstEphemeralPort = 32768
)

// Omitted says which ports a spec file leaves out for a group.
type Omitted struct{ Server, Sentinel bool }

// OmittedIn returns the ports that each group of s lacks before defaults are applied.
func OmittedIn(s fleet.Spec) map[string]Omitted {
	omitted := map[string]Omitted{}
	for _, g := range s.Groups {
		omitted[g.Name] = Omitted{Server: g.Port == 0, Sentinel: g.Sentinel.Port == 0}
	}
	return omitted
}

// Pair holds a group's main ports. Zero means that it has none.
type Pair struct{ Server, Sentinel int }

// Surroundings is what is known about the ports of a fleet. The zero value describes a new one.
type Surroundings struct {
	// Kept has the ports of the existing and the removed groups, by name.
	Kept map[string]Pair
	// Running lists the groups whose ports are in use, whether or not the spec has them.
	Running []fleet.GroupSpec
	// ProxyPorts lists further ports on which proxies listen.
	ProxyPorts []int
	// Proxied, if set, reports whether proxies serve a group. They need its ports to differ from those on other nodes too.
	Proxied func(group string) bool
	// Crowded is set if the groups placed by label find too few nodes on which the default ports are free.
	Crowded bool
}

// Fill fills in the omitted ports of s, which must have its defaults. A group keeps the ports that it has or had. A
// new one gets the default ports or, if those are taken, free ones, which the notes name.
func Fill(s fleet.Spec, omitted map[string]Omitted, in Surroundings) (_ fleet.Spec, notes []string) {
	s.Groups = slices.Clone(s.Groups)
	p := newPool(in)
	open := make([]Omitted, len(s.Groups))
	for i := range s.Groups {
		g := &s.Groups[i]
		lacks, kept := omitted[g.Name], in.Kept[g.Name]
		lacks.Sentinel = lacks.Sentinel && g.Topology == fleet.Sentinel
		setPorts(g, lacks, Pair{cmp.Or(kept.Server, fleet.DefaultPort), cmp.Or(kept.Sentinel, fleet.DefaultSentinelPort)})
		open[i] = Omitted{lacks.Server && kept.Server == 0, lacks.Sentinel && kept.Sentinel == 0}
		p.claim(*g, Omitted{!open[i].Server, !open[i].Sentinel})
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if p.defaultsTaken(*g, open[i]) && p.choose(g, open[i]) {
			notes = append(notes, describePorts(*g, open[i]))
		}
		p.claim(*g, open[i])
	}
	return s, notes
}

func setPorts(g *fleet.GroupSpec, which Omitted, to Pair) {
	if which.Server {
		g.Port = to.Server
	}
	if which.Sentinel {
		g.Sentinel.Port = to.Sentinel
	}
}

func describePorts(g fleet.GroupSpec, chosen Omitted) string {
	ports := fmt.Sprintf("port = %d and sentinel.port = %d", g.Port, g.Sentinel.Port)
	switch {
	case !chosen.Sentinel:
		ports = fmt.Sprintf("port = %d", g.Port)
	case !chosen.Server:
		ports = fmt.Sprintf("sentinel.port = %d", g.Sentinel.Port)
	}
	return fmt.Sprintf("group %s gets %s, because the default is taken", g.Name, ports)
}

// pool tracks the ports that are in use on each node, and anywhere in the fleet.
type pool struct {
	Surroundings
	onNode   map[socket]bool
	anywhere map[int]bool
	// reserved has the ports to which a removed group may return, and those of redfleet's daemons.
	reserved map[int]bool
}

type socket struct {
	node string
	port int
}

func newPool(in Surroundings) *pool {
	p := &pool{Surroundings: in, onNode: map[socket]bool{}, anywhere: map[int]bool{},
		reserved: map[int]bool{fleet.AgentPort: true, fleet.ProxyHTTPPort: true, fleet.PagePort: true, fleet.MetricsPort: true}}
	for _, g := range in.Running {
		p.claim(g, Omitted{Server: true, Sentinel: true})
	}
	for _, port := range in.ProxyPorts {
		p.anywhere[port] = true
	}
	for _, kept := range in.Kept {
		p.reserved[kept.Server], p.reserved[kept.Sentinel] = true, true
	}
	return p
}

// listener is a port and the nodes that need it. A proxy's port has no nodes.
type listener struct {
	port  int
	nodes []string
}

// listeners returns what the selected ports of g imply.
func listeners(g fleet.GroupSpec, which Omitted) (all []listener) {
	if which.Sentinel && g.Topology == fleet.Sentinel {
		all = append(all, listener{g.Sentinel.Port, g.Sentinel.Nodes})
	}
	if !which.Server {
		return all
	}
	for i := range min(max(g.PerNode(), g.Instances), fleet.MaxInstancesPerNode) {
		all = append(all, listener{g.Port + i, g.Nodes})
		if g.UsesTLS() {
			all = append(all, listener{g.SecondPort() + i, g.Nodes})
		}
		if g.Topology == fleet.Cluster {
			all = append(all, listener{g.Port + i + fleet.BusOffset, g.Nodes})
		}
	}
	return append(all, listener{port: g.Port + fleet.ProxyOffset}, listener{port: g.Port + fleet.ProxyReadOffset})
}

func (p *pool) claim(g fleet.GroupSpec, which Omitted) {
	for _, l := range listeners(g, which) {
		p.anywhere[l.port] = true
		for _, node := range l.nodes {
			p.onNode[socket{node, l.port}] = true
		}
	}
}

// defaultsTaken reports whether something else uses a default port that g would need.
func (p *pool) defaultsTaken(g fleet.GroupSpec, open Omitted) bool {
	return slices.ContainsFunc(listeners(g, open), func(l listener) bool {
		switch {
		case !p.anywhere[l.port]:
			return false
		case l.nodes == nil:
			return p.Proxied != nil && p.Proxied(g.Name)
		case g.Place != nil && p.Crowded:
			return true
		}
		return slices.ContainsFunc(l.nodes, func(node string) bool { return p.onNode[socket{node, l.port}] })
	})
}

// choose gives g the first ports that are free in the whole fleet, so that it can later get other nodes or a proxy. If
// there are none, it changes nothing, and validation reports the conflict.
func (p *pool) choose(g *fleet.GroupSpec, open Omitted) (found bool) {
	taken := func(l listener) bool { return p.anywhere[l.port] || p.reserved[l.port] }
	trial := *g
	for shift := portStep; fleet.DefaultSentinelPort+shift < firstEphemeralPort; shift += portStep {
		setPorts(&trial, open, Pair{fleet.DefaultPort + shift, fleet.DefaultSentinelPort + shift})
		if !slices.ContainsFunc(listeners(trial, open), taken) {
			*g = trial
			return true
		}
	}
	return false
}
