package specdiff

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// agentPorts refuses a group that needs an agent's own port and so could never start. Older agents
// do not report their port.
func (p *Plan) agentPorts(w fleet.World) {
	groups := slices.Concat(p.Make, p.Remake)
	for _, r := range p.Reshape {
		groups = append(groups, r.Group)
	}
	for _, g := range groups {
		for _, at := range []struct {
			key   string
			port  int
			nodes []string
		}{{"port", g.Port, g.Nodes}, {"sentinel.port", g.Sentinel.Port, g.Sentinel.Nodes}} {
			for _, node := range at.nodes {
				if listensAt(w.Reports[node].Report, at.port) {
					p.refuse(g.Name, fmt.Sprintf("%s %d is used by the agent on node %s (http in its agent.toml); choose another port for the group", at.key, at.port, node))
					break
				}
			}
		}
	}
}

func listensAt(r fleet.Report, port int) bool {
	host, own, err := net.SplitHostPort(r.HTTP)
	if err != nil || own != strconv.Itoa(port) {
		return false
	}
	ip := net.ParseIP(host)
	return host == r.Address || ip != nil && ip.IsUnspecified()
}
