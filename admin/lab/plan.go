package lab

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/text"
)

// The fixed names and ports of a lab. Each node has a loopback address of its
// own, so that all of them can use the standard ports.
const (
	Fleet = "lab"
	Group = "main"

	redisPort     = 6379
	sentinelPort  = 26379
	httpPort      = 6480
	devconsulPort = 8500

	// maxNodes keeps the addresses within .11 to .110 of the lab's network.
	maxNodes = 100
)

// Plan describes a lab. Zero fields take the existing lab's values, or else the defaults.
type Plan struct {
	Nodes        int            `json:"nodes"`
	Sentinels    int            `json:"sentinels"`
	Coordinators int            `json:"coordinators"`
	Topology     fleet.Topology `json:"topology"`
	// Instances (per node) and Shards are the requested cluster size.
	Instances int `json:"instances,omitempty"`
	Shards    int `json:"shards,omitempty"`
	// Proxy runs a proxy on each of the first nodes.
	Proxy bool `json:"proxy,omitempty"`
	// Secure creates the group with tls = "on".
	Secure bool `json:"secure,omitempty"`
	// Consul is the address of a real Consul, or empty for devconsul.
	Consul string `json:"consul,omitempty"`
	// TokenFile is the token for a real Consul; empty for none.
	TokenFile string `json:"token_file,omitempty"`
	// TLS configures connections to a real Consul.
	TLS       consul.TLS     `json:"tls,omitzero"`
	DownAfter fleet.Duration `json:"down_after"`
	// RedisServer is the engine binary, by default from PATH. Engine is its kind, by default Redis.
	RedisServer string `json:"redis_server,omitempty"`
	Engine      string `json:"engine,omitempty"`
	// Net is the first three octets of the loopback addresses. Labs on different networks can run
	// side by side.
	Net string `json:"net"`
}

// withDefaults fills in zero fields. With fewer than three nodes, each runs a sentinel and verify
// reports the reduced fault tolerance (hazard S17).
func (p Plan) withDefaults() Plan {
	p.Nodes = cmp.Or(p.Nodes, 3)
	p.Coordinators = cmp.Or(p.Coordinators, 1)
	p.Topology = cmp.Or(p.Topology, fleet.Sentinel)
	p.Net = cmp.Or(p.Net, "127.0.0")
	p.DownAfter = cmp.Or(p.DownAfter, fleet.Duration(5*time.Second))
	if p.hasSentinels() {
		p.Sentinels = cmp.Or(p.Sentinels, min(3, p.Nodes))
	}
	return p
}

// mergeInto merges p into an existing lab's plan. It can replace the engine binary and add proxies;
// other differences are errors.
func (p Plan) mergeInto(kept Plan) (Plan, error) {
	var differs []string
	note := func(name string, asked, has any, zero bool) {
		if !zero && asked != has {
			differs = append(differs, fmt.Sprintf("%s is %v here, not %v", name, has, asked))
		}
	}
	note("--nodes", p.Nodes, kept.Nodes, p.Nodes == 0)
	note("--sentinels", p.Sentinels, kept.Sentinels, p.Sentinels == 0)
	note("--coordinators", p.Coordinators, kept.Coordinators, p.Coordinators == 0)
	note("--topology", p.Topology, kept.Topology, p.Topology == "")
	note("--instances", p.Instances, kept.perNode(), p.Instances == 0)
	note("--shards", p.Shards, kept.spec().Groups[0].Shards, p.Shards == 0)
	note("--tls", p.Secure, kept.Secure, !p.Secure)
	note("--consul", p.Consul, kept.Consul, p.Consul == "")
	note("--token-file", p.TokenFile, kept.TokenFile, p.TokenFile == "")
	note("--down-after", p.DownAfter.Std(), kept.DownAfter.Std(), p.DownAfter == 0)
	note("--net", p.Net, kept.Net, p.Net == "")
	if len(differs) > 0 {
		return Plan{}, fmt.Errorf("a lab with different options already exists: %s; choose another --dir, or run `redfleet lab down` "+
			"first, which removes its data",
			strings.Join(differs, ", "))
	}
	kept.RedisServer, kept.Proxy = cmp.Or(p.RedisServer, kept.RedisServer), p.Proxy || kept.Proxy
	return kept, nil
}

func (p Plan) engine() string { return cmp.Or(p.Engine, fleet.EngineRedis) }

func (p Plan) validate() error {
	switch {
	case p.Nodes < 1 || p.Nodes > maxNodes:
		return fmt.Errorf("--nodes %d: a lab has 1 to %d nodes", p.Nodes, maxNodes)
	case !slices.Contains(fleet.Topologies(), string(p.Topology)):
		hint := ""
		if near, ok := text.Nearest(string(p.Topology), fleet.Topologies()); ok {
			hint = fmt.Sprintf("; did you mean %q?", near)
		}
		return fmt.Errorf("unknown --topology %q; valid values are %s%s", p.Topology, strings.Join(fleet.Topologies(), ", "), hint)
	case !p.hasSentinels() && p.Sentinels != 0:
		return fmt.Errorf("--sentinels %d: topology %s has no sentinels; omit the flag, or use --topology sentinel", p.Sentinels, p.Topology)
	case p.hasSentinels() && (p.Sentinels < 1 || p.Sentinels > p.Nodes):
		return fmt.Errorf("--sentinels %d: each sentinel needs its own node; use 1 to %d", p.Sentinels, p.Nodes)
	case p.Coordinators < 1 || p.Coordinators > p.Nodes:
		return fmt.Errorf("--coordinators %d: each coordinator needs its own node; use 1 to %d", p.Coordinators, p.Nodes)
	case !isLoopbackNet(p.Net):
		return fmt.Errorf("--net %q: use the first three octets of a loopback address, such as 127.0.1", p.Net)
	case p.DownAfter.Std() < time.Millisecond:
		return fmt.Errorf("--down-after %s: must be at least 1ms, because Sentinel counts in milliseconds", p.DownAfter.Std())
	case p.Topology != fleet.Cluster && p.Instances+p.Shards != 0:
		return errors.New("--instances and --shards apply only to a cluster; omit them, or use --topology cluster")
	case p.Topology != fleet.Cluster:
		return nil
	}
	if _, errs := p.spec().Validate(); len(errs) > 0 {
		return fmt.Errorf("a cluster on %s with --instances %d: %s",
			text.Count(p.Nodes, "node"), p.perNode(), errs[0].Message)
	}
	return nil
}

// perNode returns the number of cluster instances per node, by default enough for three shards with
// replicas.
func (p Plan) perNode() int {
	if p.Instances == 0 && p.Nodes < 2*fleet.MinShards {
		return 2
	}
	return max(1, p.Instances)
}

// hasSentinels reports whether the group has sentinels.
func (p Plan) hasSentinels() bool { return topology.Has(p.Topology, fleet.KindSentinel) }

// nodes returns n1, n2 and so on.
func (p Plan) nodes() []string { return names(p.Nodes) }

func names(n int) []string {
	out := make([]string, n)
	for i := range out {
		out[i] = fmt.Sprintf("n%d", i+1)
	}
	return out
}

func isLoopbackNet(s string) bool {
	addr, err := netip.ParseAddr(s + ".10")
	return err == nil && addr.Is4() && addr.IsLoopback()
}

// address returns the address of the node at zero-based index i.
func (p Plan) address(i int) string { return fmt.Sprintf("%s.%d", p.Net, 11+i) }

// devconsulAddr returns devconsul's listen address.
func (p Plan) devconsulAddr() string { return fmt.Sprintf("%s.10:%d", p.Net, devconsulPort) }

func (p Plan) consulAddr() string { return cmp.Or(p.Consul, p.devconsulAddr()) }

func (p Plan) spec() fleet.Spec {
	g := fleet.GroupSpec{
		Name: Group, Topology: p.Topology, Engine: p.engine(), Nodes: p.nodes(), Port: redisPort,
		Password: fleet.PasswordSpec{Generate: true},
	}
	if p.Secure {
		g.TLS = fleet.TLSOn
	}
	if p.hasSentinels() {
		g.Sentinel = fleet.SentinelSpec{Nodes: names(p.Sentinels), Port: sentinelPort, DownAfter: p.DownAfter}
	}
	if p.Topology == fleet.Cluster {
		g.Shards = cmp.Or(p.Shards, max(fleet.MinShards, p.Nodes*p.perNode()/2))
		g.Instances = p.Instances
		g.Cluster.NodeTimeout = p.DownAfter
	}
	return fleet.Spec{Fleet: fleet.FleetSpec{Name: Fleet}, Groups: []fleet.GroupSpec{g}}.WithDefaults()
}
