package speccheck

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/text"
)

// finding is a problem with directives that the engine accepts individually.
type finding struct {
	// directives lists the canonical names involved. The problem is reported at the first.
	directives []string
	message    string
	// harmless makes the finding a warning.
	harmless bool
}

func (r *Result) add(i int, found []finding) {
	g := r.Spec.Groups[i]
	for _, f := range found {
		var names []string
		for _, directive := range f.directives {
			if name := writtenName(g.Config, directive); name != "" {
				names = append(names, name)
			}
		}
		p := specfile.InGroup(i, []fleet.Problem{{Path: "config." + names[0], Message: f.message}})[0]
		if f.harmless {
			r.Warnings = append(r.Warnings, p)
			continue
		}
		r.Errors, r.sources[p] = append(r.Errors, p), source{g.Name, sameDirectives(names...)}
	}
}

// checkGroupNeeds finds values that the engine accepts but the group cannot work with.
func checkGroupNeeds(g fleet.GroupSpec) []finding {
	return slices.Concat(checkWrites(g), checkClients(g), checkClientMemory(g), checkOutputBuffers(g),
		checkReplTimeout(g), checkSyncDelay(g), checkZone(g))
}

func checkZone(g fleet.GroupSpec) []finding {
	zone := g.Config.Value(fleet.ZoneDirective)
	if g.Topology != fleet.Cluster || nodesconf.ValidZone(zone) {
		return nil
	}
	return []finding{{directives: []string{fleet.ZoneDirective}, message: fmt.Sprintf(
		"Valkey cannot store %q in nodes.conf, so the servers could not restart; %s", zone, nodesconf.ZoneRule)}}
}

func checkWrites(g fleet.GroupSpec) []finding {
	replicas, who := g.Copies()-1, "the group"
	if g.Topology == fleet.Cluster {
		who = "a shard"
	}
	n, _ := numberOf(g.Config, "min-replicas-to-write")
	lag, set := numberOf(g.Config, "min-replicas-max-lag")
	if n <= replicas || set && lag == 0 { // a lag of 0 disables the rule
		return nil
	}
	return []finding{{directives: []string{"min-replicas-to-write"}, message: fmt.Sprintf(
		"each write would need %s but %s has %d, so all writes would be rejected; omit it, or use a smaller number",
		text.Count(n, "replica"), who, replicas)}}
}

func checkClients(g fleet.GroupSpec) []finding {
	own, whose := ownConnections(g), "sentinels"
	if g.Topology == fleet.Cluster { // cluster bus links count against maxclients, two per peer
		own, whose = own+2*(g.Shards*g.Copies()-1), "the cluster bus"
	}
	n, _ := numberOf(g.Config, "maxclients")
	if n < 2 || n > own { // engine validation rejects 1
		return nil
	}
	return []finding{{directives: []string{"maxclients"}, message: fmt.Sprintf(
		"%s, replicas and the agent use %d connections to the master, so no application could connect with a limit of %d; allow several "+
			"thousand, or omit it for the engine default of 10000", whose, own, n)}}
}

// checkClientMemory detects a maxmemory-clients so low that the server would evict the group's own
// connections. Percentages are not checked.
func checkClientMemory(g fleet.GroupSpec) []finding {
	const small = 1 << 20
	limit, _ := sizeOf(g.Config, "maxmemory-clients")
	own := int64(ownConnections(g)) * connectionSize
	if limit == 0 || limit >= max(own, small) {
		return nil
	}
	return []finding{{directives: []string{"maxmemory-clients"}, harmless: limit >= own, message: fmt.Sprintf(
		"the limit is %d KB, and the group's internal connections alone use up to %d KB; above it, the server disconnects clients, "+
			"including sentinels and the agent; use several megabytes or more, a percentage such as 5%%, or 0 for no limit", limit>>10, own>>10)}}
}

// checkOutputBuffers detects limits so low that the server would keep disconnecting the agent or a
// replica, as when the unit is omitted. A long reply allocates 16 KB at a time. A replica's hard
// limit is not checked, because it is effectively at least the backlog size.
func checkOutputBuffers(g fleet.GroupSpec) []finding {
	const least = 32 << 10
	name := writtenName(g.Config, "client-output-buffer-limit")
	for _, line := range g.Config[name] {
		words, err := redisconf.Split(line)
		if err != nil {
			continue // engine validation reports it
		}
		for class := range slices.Chunk(words, 4) {
			if len(class) < 4 {
				break
			}
			hard, _ := redisconf.Size(class[1])
			soft, _ := redisconf.Size(class[2])
			limit, who := hard, "the agent, so the group appears to be down"
			switch strings.ToLower(class[0]) {
			case "normal":
			case "replica", "slave":
				limit, who = soft, "replicas, which keeps breaking replication"
			default:
				continue
			}
			if limit > 0 && limit < least {
				return []finding{{directives: []string{"client-output-buffer-limit"}, message: fmt.Sprintf(
					"the %s limit is %d bytes, above which the server disconnects %s; use several megabytes with a unit, as in 64mb, or 0 for no limit", class[0], limit, who)}}
			}
		}
	}
	return nil
}

// checkReplTimeout detects a repl-timeout that expires before the master's next ping. With Sentinel this is
// only a warning, because its messages keep the link busy.
func checkReplTimeout(g fleet.GroupSpec) []finding {
	timeout, ping := 60, 10 // engine defaults, in seconds
	if n, set := numberOf(g.Config, "repl-timeout"); set {
		timeout = n
	}
	if n, set := numberOf(g.Config, "repl-ping-replica-period"); set {
		ping = n
	}
	if timeout > ping || g.Copies() < 2 {
		return nil
	}
	return []finding{{directives: []string{"repl-timeout", "repl-ping-replica-period"}, harmless: g.Topology == fleet.Sentinel, message: fmt.Sprintf(
		"a replica disconnects after %d s without traffic, but an idle master only pings every %d s; set repl-timeout to several times "+
			"repl-ping-replica-period", timeout, ping)}}
}

// checkSyncDelay detects a full sync delay so long that the group would appear stuck.
func checkSyncDelay(g fleet.GroupSpec) []finding {
	const long = 30
	delay, _ := numberOf(g.Config, "repl-diskless-sync-delay")
	if delay <= long || g.Copies() < 2 {
		return nil
	}
	return []finding{{directives: []string{"repl-diskless-sync-delay"}, harmless: true, message: fmt.Sprintf(
		"a replica waits %d s for a full sync to start, and the group is not healthy during that time; omit it to start immediately", delay)}}
}

// parallelSyncs rejects a value that would overflow in Sentinel.
func (r *Result) parallelSyncs(i int, g fleet.GroupSpec) {
	n := g.Sentinel.ParallelSyncs
	if n <= math.MaxInt32 {
		return
	}
	p := specfile.InGroup(i, []fleet.Problem{{Path: "sentinel.parallel_syncs", Message: fmt.Sprintf(
		"%d is too large and would overflow in Sentinel; use at most the number of replicas", n)}})[0]
	r.Errors, r.sources[p] = append(r.Errors, p), source{g.Name, func(was, _ fleet.GroupSpec) bool { return was.Sentinel.ParallelSyncs == n }}
}

// portWarnings warns about ports below 1024, which the service user cannot bind by default.
func portWarnings(g fleet.GroupSpec) []fleet.Problem {
	var out []fleet.Problem
	for path, port := range map[string]int{"port": g.Port, "sentinel.port": g.Sentinel.Port} {
		if port > 0 && port < 1024 {
			out = append(out, fleet.Problem{Path: path, Message: fmt.Sprintf(
				"the user that runs Redis cannot listen on a port below 1024, unless net.ipv4.ip_unprivileged_port_start is %d or less "+
					"on each node; use a higher port", port)})
		}
	}
	return out
}

// writtenName returns the name under which config sets a directive, or "" if it is unset.
func writtenName(config fleet.Directives, directive string) (first string) {
	for name, values := range config {
		if len(values) > 0 && (first == "" || name < first) && redisconf.Canonical(name) == directive {
			first = name
		}
	}
	return first
}

// numberOf returns a directive's integer value and whether it has one.
func numberOf(config fleet.Directives, directive string) (int, bool) {
	name := writtenName(config, directive)
	if name == "" {
		return 0, false
	}
	n, err := strconv.Atoi(config.Value(name))
	return n, err == nil
}
