package rollout

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// instance is a server or sentinel of the group. Restarts are per node, and a cluster node can run
// several servers, each in a different shard.
type instance struct {
	node string
	goal fleet.InstanceGoal
}

// String returns the server's name for messages.
func (i instance) String() string {
	if i.goal.Cluster != nil {
		return "the server on " + fleet.ShardMember{Node: i.node, Port: i.goal.Addr.Port}.Name()
	}
	return "the server on " + i.node
}

// serversOn returns the servers assigned to the nodes.
func (g group) serversOn(nodes ...string) (out []instance) {
	for _, node := range nodes {
		for _, goal := range plan.Servers(g.state, g.rec, node) {
			out = append(out, instance{node, goal})
		}
	}
	return out
}

// nodes returns the nodes that are assigned a server.
func (g group) nodes() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.state.Goals)), func(node string) bool { return len(g.serversOn(node)) == 0 })
}

// liveReport returns the instance's report, or nil if there is none or its agent is offline.
func (g group) liveReport(i instance) *fleet.InstanceReport {
	return health.Observe(g.state, i.node, i.goal.ID).Current()
}

// reportedState returns the server's reported state, or the zero value if unknown.
func (g group) reportedState(i instance) fleet.RedisReport {
	if rep := g.liveReport(i); rep != nil && rep.Redis != nil {
		return *rep.Redis
	}
	return fleet.RedisReport{}
}

// masters returns the known masters of the group or its shards.
func (g group) masters(a fleet.Assessment) (out []instance) {
	known := []*fleet.MasterStatus{a.Master}
	for _, s := range a.Shards {
		known = append(known, s.Master)
	}
	for _, m := range known {
		if m != nil {
			out = append(out, slices.DeleteFunc(g.serversOn(m.Node), func(i instance) bool { return i.goal.Addr.Port != m.Addr.Port })...)
		}
	}
	return out
}

// copiedTo returns the masters that run on node or have a replica there.
func copiedTo(masters []instance, node string) []instance {
	return slices.DeleteFunc(slices.Clone(masters), func(i instance) bool { _, has := i.goal.Server(node); return !has })
}

// nextToRestart returns the node to restart next: the first with the fewest masters.
func nextToRestart(left []string, masters []instance) (_ string, hasMaster bool) {
	count := map[string]int{}
	for _, i := range masters {
		count[i.node]++
	}
	node := slices.MinFunc(left, func(a, b string) int { return cmp.Compare(count[a], count[b]) })
	return node, count[node] > 0
}

// whyUnhealthy returns why a node's servers are not known to be healthy with the group's settings. If final
// is set, waiting will not help.
func (g group) whyUnhealthy(node string) (why string, final bool) {
	for _, i := range g.serversOn(node) {
		ill, final := g.whyServerUnhealthy(i)
		if final {
			return ill, true
		}
		why = cmp.Or(why, ill)
	}
	return why, false
}

func (g group) whyServerUnhealthy(i instance) (why string, final bool) {
	switch on, rep := i.String(), g.liveReport(i); {
	case rep == nil:
		return "there is no report for " + on, false
	case rep.State != fleet.Running || rep.Redis == nil:
		return on + " is not serving (" + cmp.Or(rep.Reason, "no reason reported") + ")", rep.ReasonCode() == fleet.CodeCrashLoop
	case rep.Redis.Settings < g.rec.Settings.Change:
		return on + " is not running with the new settings yet", false
	case rep.Redis.SettingsError != "":
		return on + " rejected a setting (" + rep.Redis.SettingsError + ")", true
	case rep.Redis.Skipped && rep.Redis.Link == "up" && i.goal.ModulesChange:
		return on + " could not run a command from its master, so clients still use a module that it no longer has", true
	case rep.Redis.AOFIncomplete && rep.Redis.Link == "up":
		return on + lacksAOF, false
	case rep.Redis.Role == fleet.RoleReplica && (rep.Redis.Link != "up" || rep.Redis.ReplicaPriority == 0 && !g.state.Drained(i.node)):
		return on + " is not in sync yet", false
	}
	return "", false
}

// invocationIDs returns the invocation IDs of a node's servers, which must all have a report.
func (g group) invocationIDs(node string) string {
	var all []string
	for _, i := range g.serversOn(node) {
		all = append(all, g.liveReport(i).Unit.Invocation)
	}
	return strings.Join(all, " ")
}
