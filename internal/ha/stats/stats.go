// Package stats defines the statistics of Redis servers, such as memory, keys and load, and combines them by group.
// Agents keep them in memory and serve them on request. They are never stored in Consul.
package stats

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Figures are the statistics of a server, or the totals of a group. Rates are averages over 5 to 10 seconds.
type Figures struct {
	// Memory is `used_memory`. MaxMemory is `maxmemory`, or 0 if there is no limit.
	Memory    int64 `json:"memory_bytes"`
	MaxMemory int64 `json:"maxmemory_bytes"`
	Keys      int64 `json:"keys"`
	// Clients includes those of redfleet and Sentinel and, on a master, those behind proxies.
	Clients int64 `json:"clients"`
	// Commands includes those of redfleet and Sentinel.
	Commands  float64 `json:"commands_per_s"`
	Hits      float64 `json:"hits_per_s"`
	Misses    float64 `json:"misses_per_s"`
	Evictions float64 `json:"evictions_per_s"`
	// HitRate is the share of key lookups that found the key, from 0 to 1, or nil if there were none.
	HitRate *float64 `json:"hit_rate"`
	// Lag is the bytes that the master had 1.5 seconds ago and a replica has not acknowledged. For a master or a
	// group, it is that of the slowest replica. Nil if no replica is connected.
	Lag *int64 `json:"lag_bytes"`
	// Latency is the longest round trip of a command that the agent sends to a master every second, in microseconds.
	// For a group, it is that of the slowest master. Nil for a replica.
	Latency *int64 `json:"latency_us"`
}

// WithHitRate returns f with HitRate computed from Hits and Misses.
func (f Figures) WithHitRate() Figures {
	if lookups := f.Hits + f.Misses; lookups > 0 {
		f.HitRate = new(f.Hits / lookups)
	}
	return f
}

// NearlyFull reports whether memory has reached 90% of its limit.
func (f Figures) NearlyFull() bool { return f.MaxMemory > 0 && 10*f.Memory >= 9*f.MaxMemory }

// Reading is what an agent serves about one server.
type Reading struct {
	GroupID string     `json:"group_id"`
	Addr    fleet.Addr `json:"addr"`
	// Shard is 0 outside a cluster.
	Shard int        `json:"shard,omitempty"`
	Role  fleet.Role `json:"role,omitempty"`
	// Primary is set if the server stands for its shard in the totals: a master, or any server of a standby site.
	Primary bool `json:"primary,omitempty"`
	// Figures is nil if the server is not responding.
	Figures *Figures `json:"figures,omitempty"`
	// Lags holds the lag of each connected replica, by address.
	Lags map[string]int64 `json:"lags,omitempty"`
	// Samples covers the times at which the server was Primary, oldest first. MasterSamples holds those that the agent
	// took of the server's master, so that they outlast the master's node.
	Samples       []Sample    `json:"samples,omitempty"`
	MasterSamples []Sample    `json:"master_samples,omitempty"`
	Slow          []SlowEntry `json:"slow,omitempty"`
}

// Group holds the statistics of one group.
type Group struct {
	Name string `json:"name"`
	// Total is the sum over the masters that respond, or nil if none does. A standby site counts one server instead.
	Total   *Figures `json:"total"`
	Servers []Server `json:"servers"`
	// FullShards lists the shards of a cluster whose master uses 90% of its `maxmemory` or more, which Total can hide.
	FullShards []int `json:"full_shards,omitempty"`
	// History and Slow are set by `top` for a single group.
	History *History    `json:"history,omitempty"`
	Slow    []SlowEntry `json:"slow,omitempty"`
}

// Server holds the statistics of one server.
type Server struct {
	Node string     `json:"node"`
	Addr fleet.Addr `json:"addr"`
	// Shard is set in a cluster.
	Shard *int       `json:"shard,omitempty"`
	Role  fleet.Role `json:"role,omitempty"`
	// Figures is nil if they are unavailable. Problem explains why.
	Figures *Figures `json:"figures"`
	Problem string   `json:"problem,omitempty"`
}

// SlowEntry is an entry of a server's slow log.
type SlowEntry struct {
	At      time.Time  `json:"at"`
	Node    string     `json:"node"`
	Addr    fleet.Addr `json:"addr"`
	Micros  int64      `json:"duration_us"`
	Command string     `json:"command"`
	// Arguments and Client are set only by `slowlog`. Redis truncates long argument lists and values.
	Arguments []string `json:"arguments,omitempty"`
	Client    string   `json:"client,omitempty"`
	// ClientName is from `CLIENT SETNAME`. It and the two fields below are set only by `slowlog`.
	ClientName string `json:"client_name,omitempty"`
	// Proxy names the proxy through whose shared connection the command came. The client is then the proxy's address.
	Proxy string `json:"proxy,omitempty"`
	// MaybeProxy names a proxy on the client's host. The command may have come through one of its dedicated connections.
	MaybeProxy string `json:"maybe_proxy,omitempty"`
}

// MarshalJSON keeps the bytes of arguments that are not UTF-8.
func (e SlowEntry) MarshalJSON() ([]byte, error) {
	type fields SlowEntry
	e.Arguments = slices.Clone(e.Arguments)
	for i, argument := range e.Arguments {
		e.Arguments[i] = escape.KeyName(argument)
	}
	return json.Marshal(fields(e))
}

// SlowEntries is the number of slow log entries that an agent serves per server, and that a Group holds.
const SlowEntries = 10

// Newest returns the newest n entries, newest first.
func Newest(entries []SlowEntry, n int) []SlowEntry {
	slices.SortStableFunc(entries, func(a, b SlowEntry) int { return b.At.Compare(a.At) })
	return entries[:min(n, len(entries))]
}

// Combine completes the servers of a group with the readings of that group. A server that has a Problem keeps it.
func Combine(name string, servers []Server, readings []Reading) Group {
	g, masters := Group{Name: name, Servers: slices.Clone(servers)}, shards{}
	for i := range g.Servers {
		s := &g.Servers[i]
		at := slices.IndexFunc(readings, func(r Reading) bool { return r.Addr == s.Addr && r.Figures != nil })
		if at < 0 {
			s.Problem = cmp.Or(s.Problem, "the server is not responding")
			continue
		}
		r := readings[at]
		s.Role = r.Role
		s.Figures = new(*r.Figures)
		if r.Primary {
			masters.offer(r.Shard, *r.Figures)
		}
		for _, master := range readings {
			if lag, connected := master.Lags[s.Addr.String()]; connected {
				s.Figures.Lag = &lag
			}
		}
		for _, e := range r.Slow {
			e.Node, e.Addr = s.Node, s.Addr
			g.Slow = append(g.Slow, e)
		}
	}
	isCluster := slices.ContainsFunc(servers, func(s Server) bool { return s.Shard != nil })
	for _, shard := range slices.Sorted(maps.Keys(masters)) {
		if isCluster && masters[shard].NearlyFull() {
			g.FullShards = append(g.FullShards, shard)
		}
	}
	g.Total, g.Slow = masters.total(), Newest(g.Slow, SlowEntries)
	return g
}

// shards holds the figures of each shard's master at one time.
type shards map[int]Figures

// offer adds a master's figures. During a failover or a join, a shard can have two, and the one with more data counts.
func (s shards) offer(shard int, f Figures) {
	if had, found := s[shard]; !found || cmp.Or(cmp.Compare(f.Keys, had.Keys), cmp.Compare(f.Commands, had.Commands)) > 0 {
		s[shard] = f
	}
}

// total returns the sum, or nil if there are no shards.
func (s shards) total() *Figures {
	if len(s) == 0 {
		return nil
	}
	var sum Figures
	unlimited := false
	for _, f := range s {
		sum.Memory += f.Memory
		sum.MaxMemory += f.MaxMemory
		sum.Keys += f.Keys
		sum.Clients += f.Clients
		sum.Commands += f.Commands
		sum.Hits += f.Hits
		sum.Misses += f.Misses
		sum.Evictions += f.Evictions
		sum.Lag, sum.Latency = larger(sum.Lag, f.Lag), larger(sum.Latency, f.Latency)
		unlimited = unlimited || f.MaxMemory == 0
	}
	if unlimited {
		sum.MaxMemory = 0
	}
	return new(sum.WithHitRate())
}

func larger(a, b *int64) *int64 {
	if a == nil || b != nil && *b > *a {
		return b
	}
	return a
}
