package specdiff

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// refuseOversized refuses the changes whose records would not fit into Consul (hazard K3). What a group has already is
// accepted, so that an oversized spec can be made smaller one group at a time.
func (p *Plan) refuseOversized(now, next fleet.Spec) {
	for _, g := range next.Groups {
		old, _ := now.Group(g.Name)
		size, what := encodedSize(g.Users), "its users"
		if rules := g.DefaultRules(); rules != nil {
			size += max(encodedSize(rules), encodedSize(g.DefaultUser.Commands))
			what = "its users and the rules of default_user"
		}
		unchanged := fleet.SameUsers(old.Users, g.Users) && slices.Equal(old.DefaultRules(), g.DefaultRules())
		if size > fleet.MaxUsersBytes && !unchanged {
			p.refuse(g.Name, fmt.Sprintf("%s take %d KiB, and the limit is %d KiB, since Consul must store a change of "+
				"them in one transaction; use fewer or shorter rules, such as one key prefix in place of many keys",
				what, kibibytes(size), fleet.MaxUsersBytes>>10))
		}
	}
	before, after := goalSizes(now), goalSizes(next)
	refused := map[string]bool{}
	for _, node := range slices.Sorted(maps.Keys(after)) {
		total, grown, limit := 0, "", 0
		for _, group := range slices.Sorted(maps.Keys(after[node])) {
			total += after[node][group]
			if growth := after[node][group] - before[node][group]; growth > limit {
				grown, limit = group, growth
			}
		}
		if total > fleet.MaxRecordBytes && grown != "" && !refused[grown] {
			refused[grown] = true
			p.refuse(grown, fmt.Sprintf("the goal of node %s would take at least %d KiB, and Consul stores %d KiB in one record; "+
				"shorten the directives, or run fewer instances on that node", node, kibibytes(total), fleet.MaxRecordBytes>>10))
		}
	}
}

// An instance's goal takes at least instanceBytes, and memberBytes for each server and sentinel of its group.
const (
	instanceBytes = 200
	memberBytes   = 35
)

// goalSizes returns a lower bound of what each group adds to each node's goal. The coordinator checks the exact size.
func goalSizes(spec fleet.Spec) map[string]map[string]int {
	sizes := map[string]map[string]int{}
	for _, g := range spec.WithDefaults().Groups {
		parts, members, instances := topology.Of(g.Topology).Parts(g), len(g.Nodes)+len(g.Sentinel.Nodes), 1
		if g.Topology == fleet.Cluster {
			members = g.Shards * g.Copies()
			instances = members / max(1, len(g.Nodes))
		}
		for _, part := range parts {
			size := instanceBytes + members*memberBytes
			if part.Kind == fleet.KindRedis {
				size += encodedSize(g.Config)
			}
			for _, node := range part.Nodes {
				if sizes[node] == nil {
					sizes[node] = map[string]int{}
				}
				sizes[node][g.Name] += instances * size
			}
		}
	}
	return sizes
}

func encodedSize(v any) int {
	b, _ := json.Marshal(v) // strings and flags
	return len(b)
}

func kibibytes(n int) int { return (n + 1023) >> 10 }

// agentPorts refuses a group that needs an agent's own port and so could never start.
func (p *Plan) agentPorts(state fleet.State) {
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
				if listensAt(state.Reports[node].Report, at.port) {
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
