package traffic

import (
	"cmp"
	"strings"
)

// LinkPrefix and the name of a proxy form the client name of its shared connections to a server.
const LinkPrefix = "redfleet-proxy-"

// ProxySample is the answer of a proxy. Other versions decode it, so fields must keep their names.
type ProxySample struct {
	Proxy   string
	Clients []Client
	Omitted int
	// OmittedCommands has the commands of the omitted clients. Here and in Clients, all commands are listed, with their
	// names in INFO commandstats.
	OmittedCommands []CommandRate
	Keys            []Key
	// Links has the local addresses of the proxy's connections, by the run ID of their server.
	Links map[string][]string
	// Flushes covers the time since the proxy started.
	Flushes []Flush
	// Sessions is nil for a proxy before protocol 7.
	Sessions *Sessions
}

// ServerSample has the connections of a server, including those of proxies, but none of redfleet's others.
type ServerSample struct {
	RunID       string
	Connections []Connection
	Master      bool
	// Total has the costs since the server started, and Recent those during the sample.
	Total, Recent Costs
}

// Connection is one connection to a server.
type Connection struct {
	Client
	Keys  []Key
	State State `json:",omitzero"`
}

// Ranking has the busiest clients and hottest keys of a group.
type Ranking struct {
	// Clients is sorted by load, in which 10 KiB count as one command. It includes the top client by each measure, and so
	// can be longer than `--count`.
	Clients []Client `json:"clients"`
	// Omitted is the number of further clients.
	Omitted int `json:"omitted"`
	// Keys is sorted by commands.
	Keys []Key `json:"keys"`
	// Flushes lists the clients that have flushed data through a proxy since it started, newest first.
	Flushes []Flush `json:"flushes,omitempty"`
}

// Merge ranks the n busiest clients and keys, and counts each command once. silent maps the hosts of the proxies that
// did not answer to their names. The servers' connections from such a proxy are shown in place of its clients.
func Merge(n int, proxies map[string]ProxySample, silent map[string]string, servers []ServerSample) Ranking {
	type link struct{ runID, address string }
	clients, links, omitted := Clients{}, map[link]bool{}, 0
	var keys []Key
	var omittedCommands []CommandRate
	var flushes []Flush
	for name, p := range proxies {
		for _, c := range p.Clients {
			c.Proxy, c.MaybeProxy = name, ""
			clients.Add(c)
		}
		keys, omitted = append(keys, p.Keys...), omitted+p.Omitted
		omittedCommands = addRates(omittedCommands, p.OmittedCommands)
		flushes = mergeFlushes(flushes, name, p.Flushes, n)
		for runID, addresses := range p.Links {
			for _, address := range addresses {
				links[link{runID, address}] = true
			}
		}
	}
	// A shared connection that no proxy has reported reveals the host of a silent proxy, or of one behind NAT.
	unreported, proxyAt := []Connection{}, map[string]string{}
	for _, s := range servers {
		for _, c := range s.Connections {
			if links[link{s.RunID, c.Address}] || links[link{"", c.Address}] {
				continue
			}
			if name, shared := strings.CutPrefix(c.Name, LinkPrefix); shared {
				c.Proxy, proxyAt[hostOf(c.Address)] = name, name
			}
			if _, answered := proxies[c.Proxy]; !answered {
				unreported = append(unreported, c)
			}
		}
	}
	for _, c := range unreported {
		if host := hostOf(c.Address); c.Proxy == "" {
			c.MaybeProxy = display(cmp.Or(proxyAt[host], silent[host]))
		}
		clients.Add(c.Client)
		keys = append(keys, c.Keys...)
	}
	clients.estimateTimes(meanTimes(servers), omittedCommands)
	busiest, more := clients.busiest(n)
	return Ranking{Clients: busiest, Omitted: omitted + more, Keys: hottest(keys, n), Flushes: flushes}
}
