package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/proxy/relay"
)

const (
	// MaxClients is the most clients that a sample ranks.
	MaxClients = 1000
	// sampleTimeout bounds the whole sample, and samplePoll is the time between two checks for the proxies' answers.
	sampleTimeout, samplePoll = 5 * time.Second, 100 * time.Millisecond
	// requestInterval is the time between two repeats of a request, which reach the proxies that register late. Only
	// maxRepeaters servers of a cluster repeat it, because the bus carries each one to all servers.
	requestInterval, maxRepeaters = 500 * time.Millisecond, 3
	// minSampled is the least number of clients that a proxy returns, because a client may add up across proxies.
	minSampled = 100
	// maxMonitored is shared by a group's servers, but each gets minMonitored. They limit the commands read from MONITOR.
	maxMonitored, minMonitored = 120_000, 2000
)

// ClientsRequest is the request of [Clients].
type ClientsRequest struct {
	Group string `arg:"group"`
	Count int    `flag:"count" default:"20" help:"show the <N> busiest clients and keys"`
}

// ClientList is the JSON of `clients`; docs/reference/json.md describes it.
type ClientList struct {
	Fleet string    `json:"fleet"`
	Group string    `json:"group"`
	At    time.Time `json:"at"`
	traffic.Ranking
	// ReplicaWriters lists the clients that send writes to a replica, which rejects them.
	ReplicaWriters []redis.ReplicaWriter `json:"replica_writers,omitempty"`
	// Missing lists the proxies and servers whose clients are not included.
	Missing []MissingClients `json:"missing,omitempty"`
}

// MissingClients names a proxy or a server that returned no sample.
type MissingClients struct {
	Proxy   string     `json:"proxy,omitempty"`
	Server  fleet.Addr `json:"server,omitzero"`
	Problem string     `json:"problem"`
	// ConnectionsOnly is true if the server's agent has listed its connections. Their traffic is still missing.
	ConnectionsOnly bool `json:"connections_only,omitempty"`
}

// Source names the proxy or server.
func (m MissingClients) Source() string {
	if m.Proxy != "" {
		return "proxy " + m.Proxy
	}
	return "server " + m.Server.String()
}

// Clients samples the traffic of a group's proxies and servers, and returns the busiest clients and keys. It fails if a
// master cannot be sampled and no client was seen elsewhere.
func Clients(ctx context.Context, c *admin.Client, r ClientsRequest, ui admin.UI) (_ *ClientList, err error) {
	s := c.Begin("clients", ui)
	defer s.End(&err)
	if r.Count < 1 || r.Count > MaxClients {
		return nil, admin.Usagef("--count is %d; it must be from 1 to %d", r.Count, MaxClients)
	}
	g, err := openForData(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	list, _, err := SampleClients(ctx, s, g, r.Count)
	if err == nil {
		list.addReplicaWriters(ctx, g.Servers, r.Count)
	}
	return list, err
}

// SampleClients samples the traffic of a group at its servers and proxies, and ranks the count busiest clients.
func SampleClients(ctx context.Context, s *admin.Session, g admin.LiveGroup, count int) (*ClientList, traffic.Samples, error) {
	group := g.Record.Name
	s.Progressf("sampling the traffic of group %s for %s", group, traffic.ProxyWindow)
	proxies := proxiesToSample(g.State, group)
	sm := &sampling{Servers: g.Servers, request: time.Now(), count: max(count, minSampled), proxies: proxies,
		answers: map[string]traffic.ProxySample{}}
	servers, failures := sm.run(ctx)
	list, silent := &ClientList{Fleet: s.Fleet, Group: group, At: sm.request}, map[string]string{}
	list.Missing = listThroughAgents(ctx, s, g, servers, failures)
	samples := traffic.Samples{Proxies: sm.answers, Servers: servers}
	if ctx.Err() != nil {
		return nil, samples, ctx.Err()
	}
	clusterShards := g.Only(group).Groups[0].Shards
	masters := len(slices.DeleteFunc(slices.Clone(servers), func(s traffic.ServerSample) bool { return !s.Master }))
	masterMissing := len(list.Missing) > 0 && masters < max(1, len(clusterShards))
	if masterMissing && masters == 0 { // replicas do not know the times of most commands
		for i := range servers {
			servers[i].Total, servers[i].Recent = nil, nil
		}
	}
	for _, p := range proxies {
		if _, answered := sm.answers[p.name]; !answered {
			list.Missing, silent[p.host] = append(list.Missing, MissingClients{Proxy: p.name, Problem: p.whySilent}), p.name
		}
	}
	list.Ranking = traffic.Merge(count, sm.answers, silent, servers)
	if masterMissing && len(list.Clients) == 0 {
		var problems []string
		for _, m := range list.Missing {
			problems = append(problems, m.Source()+": "+m.Problem)
		}
		return nil, samples, fmt.Errorf("no client of group %q could be sampled:\n  - %s\nsee: redfleet status %[1]s",
			group, strings.Join(problems, "\n  - "))
	}
	for i, k := range list.Keys {
		slot, known := k.Slot()
		if at := slices.IndexFunc(clusterShards, func(s fleet.ShardStatus) bool { return s.Slots.Has(slot) }); known && at >= 0 {
			list.Keys[i].Shard = new(clusterShards[at].Shard)
		}
	}
	return list, samples, nil
}

// listThroughAgents describes the servers that failed, and replaces their samples with their agents' lists of
// connections if possible. With TLS, a server at maxclients gives no reason, so it tries this after any failure.
func listThroughAgents(
	ctx context.Context, s *admin.Session, g admin.LiveGroup, samples []traffic.ServerSample, failures []error,
) []MissingClients {
	ctx, cancel := context.WithTimeout(ctx, topTimeout)
	defer cancel()
	members, _ := serversOf(g.Only(g.Record.Name))
	missing := make([]MissingClients, len(failures))
	var all sync.WaitGroup
	for i, failure := range failures {
		if failure == nil {
			continue
		}
		m := &missing[i]
		m.Server, m.Problem = g.Servers.Addrs[i], failure.Error()
		for _, member := range members[g.Record.Name] {
			if agent := g.Records.Reports[member.Node]; member.Addr == m.Server && agent.Alive {
				all.Go(func() {
					var err error
					samples[i], err = metrics.FetchConnections(ctx, s.Dialer, agent.Report, m.Server, g.Servers.Password)
					m.ConnectionsOnly = err == nil
					if err != nil && strings.Contains(m.Problem, "max number of clients") {
						m.Problem += "; its agent cannot list the connections either: " + err.Error()
					}
				})
			}
		}
	}
	all.Wait()
	return slices.DeleteFunc(missing, func(m MissingClients) bool { return m.Problem == "" })
}

// sampledProxy is a proxy that may have clients. awaited is false if it is not expected to answer.
type sampledProxy struct {
	name, host, whySilent string
	awaited               bool
}

// proxiesToSample omits the proxies that are stopped, and those that no client has logged in to.
func proxiesToSample(state admin.State, group string) (proxies []sampledProxy) {
	for _, status := range state.Only(group).WithProxies().Groups[0].Proxies {
		p := sampledProxy{name: status.Name, host: status.Address.Host}
		switch {
		case status.State == string(fleet.ProxyStopped), status.State == string(fleet.RouteIdle):
			continue
		case status.State == string(fleet.ProxyGone):
			p.whySilent = "it is offline; if it was removed, run: redfleet proxy forget " + p.name
		default:
			p.awaited, p.whySilent = true, "it did not answer; check that it runs and can reach the servers: redfleet status "+group
		}
		proxies = append(proxies, p)
	}
	return withFormerAddresses(proxies, state.Records, group)
}

// withFormerAddresses adds the addresses that the group has inherited, whose clients each proxy reports separately.
func withFormerAddresses(own []sampledProxy, st fleet.State, group string) (proxies []sampledProxy) {
	for _, p := range own {
		for _, former := range st.Proxies[p.name].Report.Former {
			inherited := func(a fleet.InheritedAddress) bool { return a.Group == former.Group }
			if p.awaited && former.State != fleet.RouteIdle && slices.ContainsFunc(st.Groups[group].Inherited, inherited) {
				proxies = append(proxies, sampledProxy{traffic.FormerName(p.name, former.Group), p.host, p.whySilent, true})
			}
		}
		proxies = append(proxies, p)
	}
	return proxies
}

// sampling is one run of Clients.
type sampling struct {
	shards.Servers
	request time.Time
	count   int
	proxies []sampledProxy

	mu      sync.Mutex
	answers map[string]traffic.ProxySample
}

// run returns the sample or error of each server, and collects the proxies' answers.
func (sm *sampling) run(ctx context.Context) ([]traffic.ServerSample, []error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	sm.Network.Timeout = topTimeout
	samples, failures := make([]traffic.ServerSample, len(sm.Addrs)), make([]error, len(sm.Addrs))
	var all sync.WaitGroup
	for i, addr := range sm.Addrs {
		all.Go(func() { sm.queryProxies(ctx, addr, !sm.Cluster || i < maxRepeaters) })
		all.Go(func() {
			_ = ctxtime.Sleep(ctx, traffic.ServerDelay) // SampleServer reports a cancellation
			samples[i], failures[i] = sm.Network.SampleServer(ctx, addr, sm.Password, redis.SampleOptions{
				Window: traffic.ServerWindow, MaxCommands: max(maxMonitored/len(sm.Addrs), minMonitored), KeyOf: relay.KeyOf})
		})
	}
	all.Wait()
	return samples, failures
}

// queryProxies requests samples through one server, and collects the answers there.
// After an error, its proxies count as silent.
func (sm *sampling) queryProxies(ctx context.Context, addr fleet.Addr, repeat bool) {
	server := sm.Network.Server(addr, sm.Password)
	defer server.Close()
	for i := range traffic.ProxyWindow / requestInterval {
		if (i == 0 || repeat) && server.RequestSamples(ctx, sm.Password, sm.request, sm.count) != nil {
			return
		}
		_ = ctxtime.Sleep(ctx, requestInterval) // a cancellation ends the loop below
	}
	for ctxtime.Sleep(ctx, samplePoll) == nil {
		if answers, err := server.ProxySamples(ctx, sm.Password, sm.request); sm.add(answers) || err != nil {
			return
		}
	}
}

// add stores answers, and reports whether all awaited proxies have answered.
func (sm *sampling) add(answers []traffic.ProxySample) bool {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	for _, a := range answers {
		sm.answers[a.Proxy] = a
	}
	return !slices.ContainsFunc(sm.proxies, func(p sampledProxy) bool { return p.awaited && sm.answers[p.name].Proxy == "" })
}
