package relay

import (
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// clusterHandlerOf returns the handler, if any, that makes a cluster look like one server for this
// command.
func clusterHandlerOf(c call) handler {
	switch c.name {
	case "mget", "mset", "del", "unlink", "exists", "touch":
		return (*session).split
	case "msetex":
		return (*session).splitWithExpiry
	case "scan":
		return (*session).scan
	case "cluster":
		return (*session).cluster
	case "readonly", "readwrite", "asking": // the port decides where reads go, and clients are never redirected
		return func(s *session, _ call) bool { s.ok(); return true }
	}
	return nil
}

// collect merges the replies of several requests. If any part is in doubt, so is the result.
func (s *session) collect(parts []*request, merge merger) *request {
	replies := make([][]byte, 0, len(parts))
	for _, r := range parts {
		edit := r.finish
		r.finish = func(reply []byte) []byte {
			if len(reply) == 0 { // its server has left the route
				return nil
			}
			if edit != nil && !resp.Failed(reply) {
				reply = edit(reply)
			}
			replies, s.kept = append(replies, reply), s.kept+len(reply)
			return nil
		}
	}
	whole := s.answer(nil)
	whole.finish = func([]byte) []byte {
		for _, reply := range replies {
			s.kept -= len(reply)
		}
		if i := slices.IndexFunc(replies, doubted); i >= 0 {
			return replies[i]
		}
		if len(replies) == 0 {
			return s.relay.unsent(s.relay.route.Why)
		}
		return merge(replies)
	}
	return whole
}

// gather is collect for a command that fails if any part fails.
func (s *session) gather(parts []*request, merge merger) *request {
	return s.collect(parts, ifAllSucceed(merge))
}

// split sends a multi-key command as one request per slot. It is not atomic.
func (s *session) split(c call) bool {
	step, merge := 1, sum
	if c.name == "mset" {
		step, merge = 2, same
	}
	if len(c.args) <= 1+step || (len(c.args)-1)%step != 0 {
		s.forward(c.raw, s.relay.slotOf(c), s.nature(c))
		return true
	}
	slots, groups, partOf := groupBySlot(c.args[1:], step)
	var parts []*request
	for i, slot := range slots {
		parts = append(parts, s.forward(resp.Command(slices.Insert(groups[i], 0, c.args[0])...), slot, s.nature(c)))
	}
	if c.name == "mget" {
		merge = func(replies [][]byte) []byte { return inOrder(replies, partOf) }
	}
	s.gather(parts, merge)
	return true
}

// splitWithExpiry is split for MSETEX. With NX or XX it sets all keys or none, which needs a single slot.
func (s *session) splitWithExpiry(c call) bool {
	if !msetexCrossesSlots(c) {
		s.forward(c.raw, s.relay.slotOf(c), s.nature(c))
		return true
	}
	pairs := msetexPairs(c)
	options := c.args[2+len(pairs):]
	if slices.ContainsFunc(options, func(arg []byte) bool { return word(arg) == "nx" || word(arg) == "xx" }) {
		return s.refuse(crosses)
	}
	slots, groups, _ := groupBySlot(pairs, 2)
	var parts []*request
	for i, slot := range slots {
		args := slices.Concat([][]byte{c.args[0], []byte(strconv.Itoa(len(groups[i]) / 2))}, groups[i], options)
		parts = append(parts, s.forward(resp.Command(args...), slot, s.nature(c)))
	}
	s.gather(parts, same)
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
	if s.relay.look = true; !s.overdue() {
		return false
	}
	s.failUnsent(s.answer(nil), s.relay.route.Why)
	return true
}
