package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
)

const (
	// statusTimeout is the most that statistics add to the run time of status, which omits them beyond statusNodes.
	statusTimeout = 300 * time.Millisecond
	statusNodes   = 100
)

// statusStats returns the statistics for status, without the groups for which none are available.
func statusStats(ctx context.Context, s *admin.Session, state admin.State) []stats.Group {
	if _, nodes := serversOf(state); len(nodes) > statusNodes {
		return nil
	}
	return slices.DeleteFunc(queryStats(ctx, s, state, statsQuery{timeout: statusTimeout}), func(g stats.Group) bool {
		return !slices.ContainsFunc(g.Servers, func(s stats.Server) bool { return s.Figures != nil })
	})
}

// serversOf returns the servers that should run, by group, and their nodes.
func serversOf(state admin.State) (servers map[string][]stats.Server, nodes []string) {
	servers = map[string][]stats.Server{}
	for _, a := range state.Groups {
		servers[a.Name] = []stats.Server{}
	}
	for _, node := range slices.Sorted(maps.Keys(state.Records.Goals)) {
		for _, g := range state.Records.Goals[node].Instances {
			if servers[g.Group] == nil || g.Kind != fleet.KindRedis || g.Assigned != fleet.Running {
				continue
			}
			server, report := stats.Server{Node: node, Addr: g.Addr}, state.Records.Reports[node].Report
			if i := report.Instance(g.ID); i != nil && i.ErrorReply != "" {
				server.Problem = "the server answers " + i.ErrorReply
			}
			servers[g.Group], nodes = append(servers[g.Group], server), append(nodes, node)
		}
	}
	return servers, slices.Compact(nodes)
}

type statsQuery struct {
	timeout time.Duration
	// detailed adds the slow log, and the history with these marks. It requires a state with one group.
	detailed bool
	marks    []stats.Mark
}

// queryStats fetches the statistics of state's groups from their agents. A failure becomes the Problem of a node's servers.
func queryStats(ctx context.Context, s *admin.Session, state admin.State, q statsQuery) []stats.Group {
	servers, nodes := serversOf(state)
	detailed := ""
	if q.detailed {
		detailed = state.Groups[0].Name
	}
	now := time.Now()
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	responses, problems := make([][]stats.Reading, len(nodes)), make([]string, len(nodes))
	var queries errgroup.Group
	queries.SetLimit(admin.MaxQueries)
	for i, node := range nodes {
		agent := state.Records.Reports[node]
		if !agent.Alive || state.Records.WhyUnresponsive(node) != "" {
			problems[i] = "the agent is offline"
			continue
		}
		queries.Go(func() (err error) {
			if responses[i], err = metrics.FetchUsage(ctx, s.Dialer, agent.Report, detailed); err != nil {
				problems[i] = err.Error()
			}
			return nil
		})
	}
	_ = queries.Wait() // the errors are in problems
	byGroupID := map[string][]stats.Reading{}
	for _, r := range slices.Concat(responses...) {
		byGroupID[r.GroupID] = append(byGroupID[r.GroupID], r)
	}
	groups := []stats.Group{}
	for _, a := range state.Groups {
		members, record := servers[a.Name], state.Records.Groups[a.Name]
		for i, s := range members {
			at, _ := slices.BinarySearch(nodes, s.Node)
			members[i].Problem, members[i].Shard = cmp.Or(problems[at], s.Problem), shardOf(a, s.Addr)
		}
		g := stats.Combine(a.Name, members, byGroupID[record.ID])
		slices.SortStableFunc(g.Servers, compareServers)
		if q.detailed {
			g.History = stats.NewHistory(byGroupID[record.ID], q.marks, now)
		}
		groups = append(groups, g)
	}
	return groups
}

// shardOf returns the number of a server's shard, or nil.
func shardOf(a fleet.Assessment, addr fleet.Addr) *int {
	for _, shard := range a.Shards {
		if shard.Master != nil && shard.Master.Addr == addr ||
			slices.ContainsFunc(shard.Replicas, func(r fleet.ReplicaStatus) bool { return r.Addr == addr }) {
			return &shard.Shard
		}
	}
	return nil
}

// compareServers orders servers by shard, with the master first.
func compareServers(a, b stats.Server) int {
	rank := func(s stats.Server) int {
		n := 2 * *cmp.Or(s.Shard, new(int))
		if s.Role != fleet.RoleMaster {
			n++
		}
		return n
	}
	return cmp.Compare(rank(a), rank(b))
}
