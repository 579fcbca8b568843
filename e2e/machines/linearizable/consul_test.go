//go:build e2e

package linearizable

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

// deployedConsul has the settings that redfleet deploy adds to those of the lab's Consul servers.
const deployedConsul = `{"autopilot": {"min_quorum": 3}, "raft_logstore": {"backend": "boltdb"}, "ports": {"serf_wan": -1}}`

func (s *site) consulServers() []*machine.Node { return s.Nodes[:3] }

// syncConsulID does what redfleet deploy does on a new or reinstalled host.
func (s *site) syncConsulID(ctx context.Context, nodes ...*machine.Node) {
	for _, n := range nodes {
		s.waitFor(ctx, "Consul to start on "+n.Name, func() bool { return s.queryConsul(ctx, n, "/v1/status/leader", new(any)) })
	}
	s.runOn(ctx, nodes, "sync", consulDir+"/node-id")
}

// queryConsul reports whether a request succeeded, and decodes its reply.
func (s *site) queryConsul(ctx context.Context, n *machine.Node, path string, reply any) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	text, err := s.Consul(ctx, n, http.MethodGet, path+"?token="+machinetest.ManagementToken, nil)
	return err == nil && json.Unmarshal(text, reply) == nil
}

// seesAllMembers reports whether a node's Consul considers all others alive.
func (s *site) seesAllMembers(ctx context.Context, n *machine.Node) bool {
	const alive = 1
	type member struct{ Status int }
	var members []member
	return s.queryConsul(ctx, n, "/v1/agent/members", &members) &&
		slices.Equal(members, slices.Repeat([]member{{alive}}, len(s.Nodes)))
}

// findConsulLeader returns Consul's leader if all servers are voters and all nodes reach it, or nil.
func (s *site) findConsulLeader(ctx context.Context) (leader *machine.Node) {
	for _, n := range s.Nodes {
		var raft struct {
			Servers []struct {
				Address       string
				Leader, Voter bool
			}
		}
		if !s.seesAllMembers(ctx, n) || !s.queryConsul(ctx, n, "/v1/operator/raft/configuration", &raft) ||
			len(raft.Servers) != len(s.consulServers()) {
			return nil
		}
		for _, server := range raft.Servers {
			if !server.Voter {
				return nil
			}
			if server.Leader && strings.HasPrefix(server.Address, n.Address.String()+":") {
				leader = n
			}
		}
	}
	return leader
}
