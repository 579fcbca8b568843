package elect

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// ErrUnfit means that the nodes cannot run the cluster.
var ErrUnfit = errors.New("the cluster cannot be created")

// RulePlacement is the rule recorded for a cluster, which has several initial masters.
const RulePlacement = "placement"

// Cluster returns the layout of a new cluster once all its nodes are ready. Every error is a
// *StopError.
func Cluster(state fleet.State, g fleet.GroupSpec, groupID string) (*fleet.Layout, error) {
	e := newElection(g, Candidates(g, Reports(state, g)))
	if err := e.checkPreconditions(""); err != nil {
		return nil, err
	}
	if err := Unfit(state, g, g.Nodes); err != nil {
		return nil, err
	}
	if standby := g.Site != nil && g.Site.Standby; len(e.data) > 0 && !standby { // a standby saves its data, then syncs
		return e.inherit(state, groupID)
	}
	l, err := cluster.Place(groupID, g, ClusterNodes(state, g))
	if err != nil {
		return nil, &StopError{Kind: ErrUnfit, Found: "group " + g.Name + " cannot be placed", Why: err.Error(), Do: "correct the spec and apply it again"}
	}
	return l, nil
}

// ClusterNodes returns a cluster's nodes, each with capacity for an even share of the instances.
func ClusterNodes(state fleet.State, g fleet.GroupSpec) []cluster.Node {
	out := make([]cluster.Node, len(g.Nodes))
	for i, node := range g.Nodes {
		out[i] = cluster.Node{Name: node, Zone: state.Reports[node].Report.Zone, Area: state.ZoneOf(node), MaxInstances: g.PerNode()}
	}
	return out
}

// Unfit returns an error if any of nodes cannot run a cluster instance. All must have reported.
func Unfit(state fleet.State, g fleet.GroupSpec, nodes []string) error {
	one := state.Reports[g.Nodes[0]].Report
	first, _ := one.Engine(g.EngineSpec())
	for _, node := range nodes {
		r := state.Reports[node].Report
		version, _ := r.Engine(g.EngineSpec())
		stop := &StopError{Kind: ErrUnfit, Nodes: []string{node}}
		member := slices.IndexFunc(r.Foreign, func(u fleet.Unmanaged) bool {
			return u.Redis != nil && u.Redis.Cluster != nil && (isClusterPort(g, u.Addr.Port) || isClusterPort(g, u.Addr.Port+fleet.BusOffset))
		})
		// The agent handles conflicts on the client port, where packages start an unused default
		// unit.
		onBus := slices.IndexFunc(r.Foreign, func(u fleet.Unmanaged) bool { return isClusterPort(g, u.Addr.Port-fleet.BusOffset) })
		switch {
		case r.Node == "":
			stop.Found = node + " has no readable report"
			stop.Why = "its engine and ports are unknown"
			stop.Do = "check its agent"
		case strings.HasPrefix(version, "6."):
			stop.Found = fmt.Sprintf("%s has %s %s", node, g.Engine, version)
			stop.Why = "a cluster needs 7.0 or later"
			stop.Do = "install a supported version, or set one as the group's engine"
		case fleet.Series(version) != fleet.Series(first):
			stop.Found = fmt.Sprintf("%s has %s %s, but %s has %s", node, g.Engine, version, g.Nodes[0], first)
			stop.Why = "an older engine cannot read a newer one's keys, so replication and slot moves would fail"
			stop.Do = "install the same version on all nodes, or set the version " +
				"in the group's engine"
		case g.Cluster.Announce == fleet.AnnounceHostname && r.Hostname == "":
			stop.Found = node + " has no announce_hostname"
			stop.Why = "the cluster announces host names"
			stop.Do = "set it in agent.toml"
		case member >= 0:
			stop.Found = fmt.Sprintf("on %s, %s runs an instance of another cluster on port %d", node, r.Foreign[member].Unit, r.Foreign[member].Addr.Port)
			stop.Why = "both clusters would need the same port"
			stop.Do = "give the group another port, or remove the group and take over " +
				"that cluster with redfleet adopt"
		case onBus >= 0:
			stop.Found = fmt.Sprintf("on %s, %s uses port %d", node, r.Foreign[onBus].Unit, r.Foreign[onBus].Addr.Port)
			stop.Why = "the cluster bus needs that port"
			stop.Do = "give the group another port"
		default:
			continue
		}
		return stop
	}
	return nil
}

// isClusterPort reports whether port is one of the cluster's client ports.
func isClusterPort(g fleet.GroupSpec, port int) bool {
	return port >= g.Port && port < g.Port+g.PerNode()
}

// Placed returns the decision to record for a layout.
func Placed(state fleet.State, g fleet.GroupSpec, l *fleet.Layout) fleet.Decision {
	var masters []string
	for _, s := range l.Shards {
		masters = append(masters, s.Members[0].Name())
	}
	first := l.Shards[0].Members[0]
	return fleet.Decision{Node: first.Node, Master: Announced(g, state.Reports[first.Node].Report, first.Port), Rule: RulePlacement,
		Reason: "The initial masters are " + strings.Join(masters, ", ") + "; no shard has two copies on one node."}
}
