package relay

import (
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
)

// clusterHandlerOf returns the handler, if any, that makes a cluster look like one server for this command.
func clusterHandlerOf(c call) handler {
	switch c.name {
	case "mget", "mset", "del", "unlink", "exists", "touch":
		return (*session).splitBySlot
	case "msetex":
		return (*session).splitWithExpiry
	case "scan":
		return (*session).scanCluster
	case "cluster":
		return (*session).handleCluster
	case "readonly", "readwrite", "asking": // the port decides where reads go, and clients are never redirected
		return (*session).ignore
	}
	return nil
}

// ignore confirms a command without arguments that has no effect in a proxy.
func (s *session) ignore(c call) bool {
	if len(c.args) != 1 {
		return s.wrongArity(c)
	}
	s.replyOK()
	return true
}

// collect merges the replies of several requests. If any part is in doubt, so is the result.
func (s *session) collect(parts []*request, merge merger) *request {
	got := struct {
		replies [][]byte
		inDoubt []byte
	}{replies: make([][]byte, 0, len(parts))}
	for _, r := range parts {
		edit := r.finish
		r.finish = func(reply []byte) []byte {
			if len(reply) == 0 { // its server has left the route
				return nil
			}
			if r.inDoubt && got.inDoubt == nil {
				got.inDoubt = reply
			}
			if edit != nil && !resp.Failed(reply) {
				reply = edit(reply)
			}
			got.replies, s.queue.bytes = append(got.replies, reply), s.queue.bytes+len(reply)
			return nil
		}
	}
	merged := s.replyLocally(nil)
	merged.flags |= merges
	merged.finish = func([]byte) []byte {
		for _, reply := range got.replies {
			s.queue.bytes -= len(reply)
		}
		if got.inDoubt != nil {
			return got.inDoubt
		}
		if len(got.replies) == 0 {
			return s.relay.unsentError(s.relay.route.Why)
		}
		return merge(got.replies)
	}
	return merged
}

// collectAll is collect for a command that fails if any part fails.
func (s *session) collectAll(parts []*request, merge merger) *request {
	return s.collect(parts, ifAllSucceed(merge))
}

// splitBySlot sends a multi-key command as one request per slot. It is not atomic.
func (s *session) splitBySlot(c call) bool {
	step, merge := 1, sumOf
	if c.name == "mset" {
		step, merge = 2, firstOf
	}
	if len(c.args) <= 1+step || (len(c.args)-1)%step != 0 {
		s.forward(c.raw, s.relay.slotOf(c), s.commandFlags(c))
		return true
	}
	slots, groups, partOf := groupBySlot(c.args[1:], step)
	var parts []*request
	for i, slot := range slots {
		parts = append(parts, s.forward(resp.Command(slices.Insert(groups[i], 0, c.args[0])...), slot, s.commandFlags(c)))
	}
	if c.name == "mget" {
		merge = func(replies [][]byte) []byte { return mergeInKeyOrder(replies, partOf) }
	}
	s.collectAll(parts, merge)
	return true
}

// splitWithExpiry is splitBySlot for MSETEX. With NX or XX it sets all keys or none, which needs a single slot.
func (s *session) splitWithExpiry(c call) bool {
	if !msetexCrossesSlots(c) {
		s.forward(c.raw, s.relay.slotOf(c), s.commandFlags(c))
		return true
	}
	pairs := msetexPairs(c)
	options := c.args[2+len(pairs):]
	if slices.ContainsFunc(options, func(arg []byte) bool { return keyword(arg) == "nx" || keyword(arg) == "xx" }) {
		return s.refuse(crossSlot)
	}
	slots, groups, _ := groupBySlot(pairs, 2)
	var parts []*request
	for i, slot := range slots {
		args := slices.Concat([][]byte{c.args[0], []byte(strconv.Itoa(len(groups[i]) / 2))}, groups[i], options)
		parts = append(parts, s.forward(resp.Command(args...), slot, s.commandFlags(c)))
	}
	s.collectAll(parts, firstOf)
	return true
}

// msetexPairs returns the keys and values of MSETEX, or nil for another or a malformed command.
func msetexPairs(c call) [][]byte {
	if c.name != "msetex" || len(c.args) < 2 {
		return nil
	}
	if n, _ := strconv.Atoi(string(c.args[1])); n > 0 && n <= (len(c.args)-2)/2 {
		return c.args[2 : 2+2*n]
	}
	return nil
}

// msetexCrossesSlots does the check that Valkey 9.1.0 omits: it would store the keys on a shard that does not own them.
func msetexCrossesSlots(c call) bool {
	pairs := msetexPairs(c)
	for i := 2; i < len(pairs); i += 2 {
		if fleet.SlotOf(string(pairs[i])) != fleet.SlotOf(string(pairs[0])) {
			return true
		}
	}
	return false
}

// groupBySlot groups arguments, of which every step-th is a key. groupOf is the index of each key's group.
func groupBySlot(args [][]byte, step int) (slots []int, groups [][][]byte, groupOf []int) {
	index := map[int]int{}
	for keyed := range slices.Chunk(args, step) {
		slot := fleet.SlotOf(string(keyed[0]))
		i, known := index[slot]
		if !known {
			i, index[slot], slots, groups = len(slots), len(slots), append(slots, slot), append(groups, nil)
		}
		groups[i], groupOf = append(groups[i], keyed...), append(groupOf, i)
	}
	return slots, groups, groupOf
}

// awaitRoute defers a command that needs a route, and fails it once it is overdue.
func (s *session) awaitRoute() bool {
	s.relay.needsRefresh = true
	if !s.overdue() {
		return false
	}
	s.failUnsent(s.replyLocally(nil), s.relay.route.Why)
	return true
}

// slotOf returns the slot of a command's first key. The server rejects cross-slot keys and redirects a wrong guess.
func (r *Relay) slotOf(c call) int {
	if !r.Cluster {
		return anySlot
	}
	if at := firstKey(r.route.Commands, c); at > 0 && at < len(c.args) {
		return fleet.SlotOf(string(c.args[at]))
	}
	return anySlot
}

func firstKey(table map[string]redis.Command, c call) int {
	counted := func(at int) int {
		if at >= len(c.args) {
			return 0
		}
		n, _ := strconv.Atoi(string(c.args[at]))
		return (at + 1) * min(max(n, 0), 1)
	}
	switch c.name {
	case "publish": // routed to the subscribers, even before the command table is known
		return 0
	case "eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro", "blmpop", "bzmpop":
		return counted(2)
	case "zunion", "zinter", "zdiff", "sintercard", "zintercard", "lmpop", "zmpop", "msetex":
		return counted(1)
	case "xread", "xreadgroup":
		return streamOption(c.args, "streams") + 1
	}
	known, ok := c.lookUp(table)
	if !ok {
		return 1
	}
	return known.FirstKey
}
