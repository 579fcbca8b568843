package traffic

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Sessions describes the open connections of a proxy, for a move to another group.
type Sessions struct {
	Count int
	// Misfits has the states that the strictest cluster would not allow. It counts connections.
	Misfits Misfits
	// Wait is how long the proxy waits for a pipeline to end at a cutover.
	Wait time.Duration
}

// State is the state of a connection to a server.
type State struct {
	DB int `json:",omitempty"`
	// Blocked is the command that it waits in. The server does not show its keys.
	Blocked string `json:",omitempty"`
	// Redirects is set by CLIENT TRACKING with REDIRECT.
	Redirects bool `json:",omitempty"`
}

// Samples has the samples of a group's proxies, by name, and those of its servers.
type Samples struct {
	Proxies map[string]ProxySample
	Servers []ServerSample
}

// OpenMisfits returns the states of open connections that a cluster would not allow. It also returns the number of the
// proxies' connections, and the proxies that are too old to report them.
func (s Samples) OpenMisfits(cl Cluster) (found Misfits, connections int, outdated []string) {
	for _, name := range slices.Sorted(maps.Keys(s.Proxies)) {
		sessions := s.Proxies[name].Sessions
		if sessions == nil {
			outdated = append(outdated, name)
			continue
		}
		connections += sessions.Count
		for _, m := range sessions.Misfits {
			if m.DB == 0 || m.DB > cl.LastDB {
				found.Add(m)
			}
		}
	}
	var atServers Misfits // direct clients, and the connections that proxies keep for clients that have left
	for _, server := range s.Servers {
		for _, c := range server.Connections {
			state := Command{Client: cmp.Or(c.Name, c.Address), DB: c.State.DB}
			if c.State.Redirects {
				state.Name, state.Args = "CLIENT", []string{"TRACKING", "ON", "REDIRECT"}
			}
			cl.checkOptions(state, &atServers)
		}
	}
	found.Complete(atServers)
	return found, connections, outdated
}

// Calls returns how often each command has run since the servers started, on the server that has run it most. Some
// engines count a blocking command only when it returns, so it includes those that still wait.
func (s Samples) Calls() map[string]int {
	calls := map[string]int{}
	for _, server := range s.Servers {
		for name, cost := range server.Total {
			addedByReplication := !server.Master && (name == "select" || name == "exec")
			if cost.Calls > 0 && !addedByReplication {
				calls[name] = max(calls[name], int(cost.Calls))
			}
		}
		for _, c := range server.Connections {
			if name := c.State.Blocked; name != "" {
				calls[name] = max(calls[name], 1)
			}
		}
	}
	return calls
}

// Uncounted returns the number of servers whose commands Calls lacks, because they could not be sampled.
func (s Samples) Uncounted() (servers int) {
	for _, server := range s.Servers {
		if len(server.Total) == 0 {
			servers++
		}
	}
	return servers
}

// LongestWait returns the longest time for which a proxy waits for a pipeline to end.
func (s Samples) LongestWait() (longest time.Duration) {
	for _, p := range s.Proxies {
		if p.Sessions != nil {
			longest = max(longest, p.Sessions.Wait)
		}
	}
	return longest
}
