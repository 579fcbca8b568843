package fleet

import (
	"cmp"
	"slices"
	"time"
)

// The defaults of a spec. The ports are those that Redis itself uses.
const (
	// DefaultPort is the port of Redis or Valkey.
	// Used by: clients, nodes, proxies, coordinators, the other site.
	// Setting: `port` in the [spec](docs/reference/spec.md).
	DefaultPort = 6379
	// DefaultSentinelPort is the port of Sentinel.
	// Used by: Sentinel clients, nodes, proxies, coordinators.
	// Setting: `port` in `[group.sentinel]`.
	DefaultSentinelPort    = 26379
	DefaultDownAfter       = Duration(5 * time.Second)
	DefaultFailoverTimeout = Duration(60 * time.Second)
	DefaultParallelSyncs   = 1
)

// WithDefaults returns a copy of s with defaults filled in. It is idempotent and never invents a
// node or name that Validate would have to check.
func (s Spec) WithDefaults() Spec {
	s.Groups = slices.Clone(s.Groups)
	for i, g := range s.Groups {
		s.Groups[i] = g.withDefaults(s.Fleet.Name)
	}
	return s
}

func (g GroupSpec) withDefaults(fleet string) GroupSpec {
	setDefault(&g.Topology, Sentinel)
	setDefault(&g.Engine, EngineRedis)
	setDefault(&g.Port, DefaultPort)
	setDefault(&g.Service, fleet+"-"+g.Name)
	g = g.WithLevel(cmp.Or(g.Durability, Fast)) // a stored spec names any other level
	if g.OnDrift == OnDriftLeave {              // these defaults are stored as ""
		g.OnDrift = ""
	}
	if g.OnReplicaError == OnReplicaErrorExit {
		g.OnReplicaError = ""
	}
	if g.OnSlowDisk == OnSlowDiskFailover {
		g.OnSlowDisk = ""
	}
	if g.OnIsolation == OnIsolationPause {
		g.OnIsolation = ""
	}
	if g.TLS == TLSOff {
		g.TLS = ""
	}
	if g.Password == (PasswordSpec{}) {
		g.Password.Generate = true
	}
	g.Users = usersWithDefaults(g.Users)
	// Other topologies have no sentinels. Leave any such settings for Validate to reject.
	if g.Topology == Sentinel {
		setDefault(&g.OnCrash, OnCrashFailover)
		g.Sentinel = g.Sentinel.withDefaults(g)
	}
	if g.Topology == Cluster {
		replicas := g.Copies() - 1
		g.Replicas = &replicas
		setDefault(&g.Shards, MinShards)
		setDefault(&g.Cluster.NodeTimeout, DefaultNodeTimeout)
		setDefault(&g.Cluster.Announce, AnnounceAddress)
	}
	return g
}

func (s SentinelSpec) withDefaults(g GroupSpec) SentinelSpec {
	if s.Nodes == nil { // leave an empty list for Validate to reject
		s.Nodes = sentinelNodes(g.Nodes)
	}
	setDefault(&s.Port, DefaultSentinelPort)
	setDefault(&s.MasterName, g.Name)
	setDefault(&s.Quorum, Majority(len(s.Nodes)))
	setDefault(&s.DownAfter, DefaultDownAfter)
	setDefault(&s.FailoverTimeout, DefaultFailoverTimeout)
	setDefault(&s.ParallelSyncs, DefaultParallelSyncs)
	setDefault(&s.Announce, AnnounceAddress)
	return s
}

// sentinelNodes returns the first 7, 5 or 3 nodes, as many as are available. With fewer than three
// it returns all, and Validate warns that they cannot survive a loss (hazard S17).
func sentinelNodes(nodes []string) []string {
	for _, n := range []int{7, 5, 3} {
		if len(nodes) >= n {
			return slices.Clone(nodes[:n])
		}
	}
	return slices.Clone(nodes)
}

func setDefault[T comparable](field *T, value T) {
	var unset T
	if *field == unset {
		*field = value
	}
}
