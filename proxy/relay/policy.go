package relay

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/redis"
)

// policy describes how a keyless command fans out in a cluster.
type policy struct {
	// replicas sends the command to the replicas too.
	replicas bool
	// complete waits for a shard without a master instead of skipping it.
	complete bool
	// flags are added to each part.
	flags flags
	// merge is nil if the relay cannot merge the replies, and so refuses the command.
	merge merger
	// label edits the reply of a server before it is merged.
	label func(from *server, reply []byte) []byte
}

// The request policies that servers report in COMMAND.
const (
	allShards = "all_shards"
	allNodes  = "all_nodes"
)

// fullName returns the name used in the command table, such as "config|set".
func (c call) fullName() string { return c.name + "|" + c.sub() }

// policyOf returns the policy of a command that has no key; ok is false if one server answers for all.
func (r *Relay) policyOf(c call) (p policy, ok bool) {
	tips, _ := r.lookupCommand(c)
	if len(r.route.Commands) == 0 {
		tips = essentialTips(c)
	}
	if tips.RequestPolicy == "" {
		tips.RequestPolicy, tips.ResponsePolicy = missingTips(c)
	}
	switch {
	case c.name == "ping": // a health check must not depend on every shard
		return p, false
	case tips.RequestPolicy == "", tips.RequestPolicy == "multi_shard":
		return p, false
	case tips.RequestPolicy != allShards && tips.RequestPolicy != allNodes:
		return p, true
	}
	p.replicas, p.complete = tips.RequestPolicy == allNodes, needsEveryShard(c, tips) || r.unknownFlags(c) != 0
	if affectsOtherClients(c) || c.fullName() == "function|stats" { // a shared link may be stuck behind a script
		p.flags = dedicated | exclusive
	}
	p.merge, p.label = specialMerge(c)
	if p.merge == nil {
		p.merge = standardMerge(tips.ResponsePolicy)
	}
	return p, true
}

// needsEveryShard reports whether a command would give a wrong result without one shard. Statistics would not.
func needsEveryShard(c call, tips redis.Command) bool {
	return tips.Reads || tips.Writes || tips.ResponsePolicy == "all_succeeded" || c.fullName() == "script|exists"
}

// essentialTips returns the policies of data and script commands, for use if the servers refuse COMMAND.
func essentialTips(c call) redis.Command {
	switch name := c.fullName(); {
	case c.name == "dbsize":
		return redis.Command{RequestPolicy: allShards, ResponsePolicy: "agg_sum", Reads: true}
	case c.name == "keys", c.name == "randomkey":
		return redis.Command{RequestPolicy: allShards, Reads: true}
	case name == "script|exists":
		return redis.Command{RequestPolicy: allShards, ResponsePolicy: "agg_logical_and"}
	case c.name == "flushall", c.name == "flushdb", name == "script|load", name == "script|flush",
		c.name == "function" && slices.Contains([]string{"load", "flush", "delete", "restore"}, c.sub()):
		return redis.Command{RequestPolicy: allShards, ResponsePolicy: "all_succeeded"}
	}
	return redis.Command{}
}

// missingTips returns policies for commands that cover a whole server, but for which some or all engines report none.
func missingTips(c call) (request, response string) {
	switch c.name {
	case "save", "bgsave", "bgrewriteaof":
		return allShards, "all_succeeded"
	case "lastsave":
		return allShards, "agg_min"
	}
	switch c.fullName() {
	case "acl|setuser", "acl|deluser", "acl|save", "acl|load", "config|resetstat", "config|rewrite":
		return allNodes, "all_succeeded"
	case "client|pause", "client|unpause":
		return allShards, "all_succeeded"
	case "client|kill", "client|unblock", "pubsub|numpat", "pubsub|numsub", "pubsub|shardnumsub":
		return allNodes, "agg_sum"
	case "acl|log", "client|list", "pubsub|channels", "pubsub|shardchannels":
		return allNodes, ""
	}
	return "", ""
}

// standardMerge returns the merger of a response policy, or nil for "special" and for any that is unknown.
func standardMerge(response string) merger {
	switch response {
	case "":
		return ifAllSucceed(concatArrays)
	case "all_succeeded":
		return ifAllSucceed(firstOf)
	case "one_succeeded":
		return ifOneSucceeds(firstOf)
	case "agg_sum":
		return ifAllSucceed(sumOf)
	case "agg_min", "agg_logical_and":
		return ifAllSucceed(minOf)
	case "agg_max", "agg_logical_or":
		return ifAllSucceed(maxOf)
	}
	return nil
}

// specialMerge returns the merger of a command for which no response policy is sufficient.
func specialMerge(c call) (merge merger, label func(*server, []byte) []byte) {
	switch c.name {
	case "randomkey":
		return ifAllSucceed(pickRandomKey), nil
	case "info":
		return ifAllSucceed(mergeInfo), nil
	}
	switch c.fullName() {
	case "pubsub|channels", "pubsub|shardchannels":
		return ifAllSucceed(mergeChannels), nil
	case "slowlog|get", "commandlog|get":
		return ifAllSucceed(newestEntries(c)), nil
	case "latency|latest", "latency|history":
		return ifAllSucceed(concatArrays), nil
	case "latency|doctor", "latency|graph", "memory|doctor", "memory|malloc-stats": // GRAPH fails without samples
		return ifOneSucceeds(joinTexts), withHeading
	case "memory|stats":
		return ifAllSucceed(sumFields), nil
	case "function|stats":
		return ifAllSucceed(runningFunction), nil
	case "client|list":
		return ifAllSucceed(joinTexts), nil
	case "client|kill":
		return ifOneSucceeds(sumOf), nil // with a single address, all servers but one fail
	}
	return nil, nil
}

// needsAllShards reports whether a command cannot be part of a transaction, which runs on one master.
func (r *Relay) needsAllShards(c call) bool {
	if r.slotOf(c) != anySlot {
		return false
	}
	p, _ := r.policyOf(c)
	return p.complete || clusterHandlerOf(c) != nil
}

// passToMany sends a command to the servers of its policy, and merges their replies.
func (s *session) passToMany(c call, p policy) bool {
	switch {
	case p.merge == nil:
		name := strings.ToUpper(c.name)
		if s.relay.route.Commands[c.name].Container {
			name += " " + strings.ToUpper(c.sub())
		}
		return s.refuse("ERR redfleet proxy: the replies of a cluster's servers to " + name +
			" cannot be merged; send it to each server's own port (see redfleet status)")
	case len(s.relay.shards) == 0, !p.complete && s.serverOf(s.relay.shard(anySlot)) == nil:
		return s.awaitRoute()
	}
	var parts []*request
	f := s.commandFlags(c) | p.flags
	for _, sh := range s.relay.shards {
		if p.complete {
			parts = append(parts, s.forward(c.raw, sh.slot, f))
		}
		for _, to := range s.nodesOf(sh, p) {
			r := s.forward(c.raw, anySlot, f|repeatable)
			r.fixedNode, parts = to, append(parts, r)
			if !r.is(dedicated) {
				r.flags |= shared // a dedicated link would duplicate the client in CLIENT LIST
			}
			if c.name == "client" {
				s.translateIDs(c, r)
			} else if p.label != nil {
				r.finish = func(reply []byte) []byte { return p.label(to, reply) }
			}
		}
	}
	s.collect(parts, p.merge).flags |= f & exclusive
	return true
}

// serverOf returns the server that gets the session's commands for a shard, or nil.
func (s *session) serverOf(sh *shard) *server {
	if s.Reads && len(sh.readers) > 0 {
		return s.reader(sh)
	}
	return sh.master
}

// nodesOf returns the servers of a shard that are addressed directly. With p.complete, serverOf is
// addressed by slot instead, which waits for a failover, and the read port reaches no other master.
func (s *session) nodesOf(sh *shard, p policy) (nodes []*server) {
	first := s.serverOf(sh)
	if !p.complete && first != nil {
		nodes = append(nodes, first)
	}
	if !p.replicas {
		return nodes
	}
	for _, other := range sh.readers {
		if other != first {
			nodes = append(nodes, other)
		}
	}
	if !p.complete && sh.master != nil && !slices.Contains(nodes, sh.master) {
		nodes = append(nodes, sh.master)
	}
	return nodes
}

// isRouted reports whether a server is a reachable master or a readable replica.
func (r *Relay) isRouted(to *server) bool {
	return slices.ContainsFunc(r.shards, func(sh *shard) bool {
		return sh.master == to || slices.Contains(sh.readers, to)
	})
}
