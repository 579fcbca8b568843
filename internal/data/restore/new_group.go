package restore

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// portStep is added to a new group's ports if they are taken.
const portStep = 10

// GroupLike returns a new group with the topology, engine, settings and users of a backed-up group.
// It copies only the fields listed here, omitting whatever identifies or connects the original:
// passwords, service and master name, certificate names, ports, the second site and the backup
// schedule.
func GroupLike(was fleet.GroupSpec, name string, nodes []string, in fleet.Spec) fleet.GroupSpec {
	g := fleet.GroupSpec{
		Name: name, Nodes: nodes, Topology: was.Topology, Port: was.Port, TLS: was.TLS,
		Engine: was.Engine, EngineVersion: was.EngineVersion, EngineInstall: was.EngineInstall,
		OnCrash: was.OnCrash, OnDrift: was.OnDrift, Durability: was.Durability, MaxLag: was.MaxLag, Config: was.Config,
		OnReplicaError: was.OnReplicaError, OnSlowDisk: was.OnSlowDisk, OnIsolation: was.OnIsolation,
		Shards: was.Shards, Replicas: was.Replicas, Instances: was.Instances, Cluster: was.Cluster,
		Users: slices.Clone(was.Users), OwnUsers: was.OwnUsers, DefaultUser: was.DefaultRules().Spec(), Modules: was.Modules,
		Certificates: fleet.CertificatesSpec{Life: was.Certificates.Life},
		Sentinel: fleet.SentinelSpec{
			Port: was.Sentinel.Port, DownAfter: was.Sentinel.DownAfter, FailoverTimeout: was.Sentinel.FailoverTimeout,
			ParallelSyncs: was.Sentinel.ParallelSyncs, Announce: was.Sentinel.Announce, LostAfter: was.Sentinel.LostAfter,
		},
	}
	for i := range g.Users {
		g.Users[i].Password = fleet.PasswordSpec{}
	}
	g = fleet.Spec{Fleet: in.Fleet, Groups: []fleet.GroupSpec{g}}.WithDefaults().Groups[0]
	if g.Instances != 0 {
		g.Instances = max(g.Instances, g.PerNode()) // the original may have had more nodes
	}
	taken := []int{fleet.AgentPort, fleet.ProxyHTTPPort, fleet.PagePort, fleet.MetricsPort}
	for _, other := range in.WithDefaults().Groups {
		taken = append(taken, portsOf(other)...)
	}
	// A proxy listens for every group of the fleet, so a port must be unused on other nodes too.
	for slices.ContainsFunc(portsOf(g), func(port int) bool { return slices.Contains(taken, port) }) {
		g.Port += portStep
		if g.Sentinel.Port != 0 {
			g.Sentinel.Port += portStep
		}
	}
	return g
}

// portsOf returns the ports of a group's servers and sentinels, and its default ports at a proxy.
func portsOf(g fleet.GroupSpec) []int {
	ports := []int{g.Port + fleet.ProxyOffset, g.Port + fleet.ProxyReadOffset}
	if g.Topology == fleet.Sentinel {
		ports = append(ports, g.Sentinel.Port)
	}
	for i := range max(g.PerNode(), g.Instances) {
		if ports = append(ports, g.Port+i); g.UsesTLS() {
			ports = append(ports, g.SecondPort()+i)
		}
		if g.Topology == fleet.Cluster {
			ports = append(ports, g.Port+i+fleet.BusOffset)
		}
	}
	return ports
}
