package scaling

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// nodes returns the current state of the nodes in want.
func (v view) nodes(want fleet.GroupSpec) (out []cluster.Node) {
	for _, node := range want.Nodes {
		m, has := cluster.Node{Name: node, Zone: v.state.Reports[node].Report.Zone, Area: v.state.ZoneOf(node), Taken: v.usedPorts(node)}, 0
		for _, s := range v.now.Shards {
			for _, i := range s.Servers {
				if i.Node != node {
					continue
				}
				if has++; i == s.Master {
					m.Masters = append(m.Masters, i.Addr.Port)
				} else if !i.Up {
					m.Down = append(m.Down, i.Addr.Port)
				}
			}
		}
		m.MaxInstances = v.capacity(want, node, has)
		out = append(out, m)
	}
	return out
}

// capacity returns how many instances a node may run. Unless the spec sets a limit, each server needs
// one core and its maxmemory.
func (v view) capacity(want fleet.GroupSpec, node string, has int) int {
	switch {
	case !v.isOnline(node) || v.state.Drained(node):
		return has
	case want.Instances > 0:
		return want.Instances
	}
	r := v.state.Reports[node].Report
	cores, memory := r.Cores, r.Memory
	for _, i := range v.state.Goals[node].Instances {
		if i.Kind == fleet.KindRedis && i.GroupID != v.rec.ID && !i.Removed {
			cores, memory = cores-1, memory-maxmemory(i.Config)
		}
	}
	if each := maxmemory(want.Config); each > 0 && r.Memory > 0 {
		cores = min(cores, int(memory/each))
	}
	return min(max(cores, has, 1), fleet.MaxInstancesPerNode)
}

// maxmemory returns the memory that a server reserves. A chosen limit reserves none.
func maxmemory(config fleet.Directives) int64 {
	size, _ := redisconf.Size(config.WithoutChosenMemory().Value("maxmemory")) // 0 if unset
	return size
}

func capacityAdvice(want fleet.GroupSpec) string {
	if want.Instances > 0 {
		return "a node that is drained or not reporting gets no new instances; bring it back, add nodes, or raise instances"
	}
	return fmt.Sprintf("each server needs a core and its maxmemory on a node that is reporting and not drained; add nodes, or set the "+
		"number per node: instances = %d (--instances %[1]d)", want.PerNode())
}

// usedPorts returns the ports that a node's goal or report uses, or that the spec assigns to another
// group.
func (v view) usedPorts(node string) (ports []int) {
	r := v.state.Reports[node].Report
	for _, i := range v.state.Goals[node].Instances {
		if ports = append(ports, i.Addr.Port); i.Cluster != nil {
			ports = append(ports, i.Addr.Port+fleet.BusOffset)
		}
		if i.Kind == fleet.KindRedis && i.TLS.Certified() { // even with TLS fully on, since disabling it opens the port
			ports = append(ports, i.TLS.Second(i.Addr).Port)
		}
	}
	for _, i := range r.Instances {
		ports = append(ports, i.Addr.Port)
	}
	for _, u := range r.Foreign {
		ports = append(ports, u.Addr.Port)
	}
	for _, g := range v.state.Spec.Spec.WithDefaults().Groups {
		for _, part := range topology.Of(g.Topology).Parts(g) {
			if g.Name != v.rec.Name && slices.Contains(part.Nodes, node) {
				if ports = append(ports, part.Port); part.Kind == fleet.KindRedis && g.UsesTLS() {
					ports = append(ports, part.Port+g.InitialTLSMode().Shift)
				}
			}
		}
	}
	port, _ := strconv.Atoi(r.HTTP[strings.LastIndexByte(r.HTTP, ':')+1:])
	if ports = append(ports, port); v.rec.TLS.Certified() { // a new instance needs its second port too
		for _, taken := range slices.Clone(ports) {
			ports = append(ports, taken-v.rec.TLS.Shift)
		}
	}
	return ports
}
