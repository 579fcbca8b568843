// Package drill injects a drill's fault on the local node, as root: it kills a server, or
// temporarily isolates the node from its group. Only `redfleet drill act` calls it; agents accept
// no such requests.
package drill

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/agent/platform"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Effect labels of a drill.
const (
	LabelKill    effect.Label = "drill: kill the server's process"
	LabelDeadMan effect.Label = "drill: set the end of the cut"
	LabelCut     effect.Label = "drill: cut the machine off"
)

// Labels returns the package's effect labels.
func Labels() []effect.Label { return []effect.Label{LabelKill, LabelDeadMan, LabelCut} }

// Instance returns the group's local server from the goal on disk. A cluster requires a shard
// number.
func Instance(cfg specfile.AgentConfig, group string, shard int) (fleet.InstanceGoal, error) {
	store, err := state.OpenExisting(cfg.StateDir)
	if err != nil {
		return fleet.InstanceGoal{}, err
	}
	goal, found, err := store.Goal()
	if err != nil {
		return fleet.InstanceGoal{}, err
	}
	for _, g := range goal.Instances {
		if !found || g.Group != group || g.Kind != fleet.KindRedis {
			continue
		}
		var own fleet.Shard
		if g.Cluster != nil {
			if _, own = g.Cluster.Own(); shard == 0 {
				return fleet.InstanceGoal{}, fmt.Errorf("group %q is a cluster: select a server with --shard N; nothing was changed", group)
			}
		}
		if own.Number == shard && (g.Cluster == nil || !g.Cluster.Left) {
			return g, nil
		}
	}
	if shard != 0 {
		return fleet.InstanceGoal{}, fmt.Errorf("the agent on %s has no server of shard %d of %q; nothing was changed", cfg.Node, shard, group)
	}
	return fleet.InstanceGoal{}, fmt.Errorf("the agent on %s has no server of group %q; nothing was changed", cfg.Node, group)
}

// Kill sends SIGKILL to the server. It returns an error if the server is not running.
func Kill(ctx context.Context, cfg specfile.AgentConfig, g fleet.InstanceGoal, effects effect.Runner) (pid int, err error) {
	return platform.For(cfg).Kill(ctx, g, effects, LabelKill)
}

// peersOf returns the resolved addresses of the group's other nodes, and all ports that the group
// uses.
func peersOf(ctx context.Context, cfg specfile.AgentConfig, g fleet.InstanceGoal) (peers []net.IP, ports []int, err error) {
	members, servers := slices.Concat(g.Servers, g.Sentinels), slices.Clone(g.Servers)
	if g.Cluster != nil {
		for _, s := range g.Cluster.Members() {
			members = append(members, fleet.Member{Node: s.Node, Addr: s.Addr()}, fleet.Member{Node: s.Node, Addr: fleet.Addr{Host: s.Host, Port: s.Port + fleet.BusOffset}})
			servers = append(servers, fleet.Member{Node: s.Node, Addr: s.Addr()})
		}
	}
	if g.TLS.HasSecond() {
		for _, s := range servers {
			members = append(members, fleet.Member{Node: s.Node, Addr: g.TLS.Second(s.Addr)})
		}
	}
	for _, m := range members {
		if !slices.Contains(ports, m.Addr.Port) {
			ports = append(ports, m.Addr.Port)
		}
		if m.Node == cfg.Node {
			continue
		}
		ips, err := net.DefaultResolver.LookupIP(ctx, "ip", m.Addr.Host)
		if err != nil {
			return nil, nil, fmt.Errorf("resolving the address of %s: %w; nothing was changed", m.Node, err)
		}
		for _, ip := range ips {
			if !slices.ContainsFunc(peers, ip.Equal) {
				peers = append(peers, ip)
			}
		}
	}
	if len(peers) == 0 {
		err = fmt.Errorf("group %q has no other nodes; nothing was changed", g.Group)
	}
	return peers, ports, err
}

// join formats an nft list, appending more to each element.
func join[T any](list []T, more string) string {
	var out []string
	for _, x := range list {
		out = append(out, fmt.Sprint(x)+more)
	}
	return strings.Join(out, ", ")
}
