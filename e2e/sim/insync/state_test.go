package insync

import product "github.com/redfleet/redfleet/internal/ha/insync"

const maxServers, maxVersions = 5, 6

// version identifies a version of the record. They count from 1, so 0 means none. A term is identified by its first version.
type version uint8

// versions is a set of versions.
type versions uint8

func (vs versions) has(v version) bool { return vs&(1<<v) != 0 }

func (vs *versions) put(v version, in bool) {
	*vs &^= 1 << v
	if in {
		*vs |= 1 << v
	}
}

// data is a copy of the dataset: the term of the master that it came from, and whether it has the write.
type data struct {
	term     version
	hasWrite bool
}

func (d data) after(other data) bool {
	return d.term > other.term || d.term == other.term && d.hasWrite && !other.hasWrite
}

// server is a server with its agent. It also holds what others record about it. Nothing refers to a server by number,
// so states that differ only in the order of the servers are equivalent.
type server struct {
	memory, disk data
	// stored is the version of the record on its disk. abandoned has those that it replaced with other than a successor.
	stored    version
	abandoned versions
	// behind is set if it skipped a version when it stored this one.
	behind bool
	// rewriting is set from a full sync until the new AOF is complete, and restarted from a start until then.
	rewriting, restarted bool
	// claims is the term that it has taken and not begun, and leads the term in which it is master.
	claims, leads version
	// applied is the version that a master's barrier set is based on.
	applied version

	// inSet has the versions whose in-sync set includes it, and inBarrier the terms whose barrier set does.
	inSet, inBarrier versions
	// acknowledged is set once it has acknowledged the offset of the held reply.
	acknowledged bool
	// joins is the version that a request to add it expects, while that request is on its way to the store.
	joins version
}

// shared is the part of the state that concerns no particular server.
type shared struct {
	// parent and term describe each version up to last. The store has current.
	parent, term  [maxVersions + 1]version
	last, current version
	// writtenIn is the term in which the write was executed, and seenIn that in which a client saw it.
	writtenIn, seenIn version
	// held is the data on which the held reply is based. missed is set once a reply has lacked a write that was seen.
	held   data
	missed bool
	// left is what remains of the bounds.
	left bounds
}

// bounds limits how often each event occurs in one run.
type bounds struct {
	versions, restarts, diskFaults, restores, wipes uint8
	// ages turns on server.behind, which multiplies the states.
	ages bool
}

type state struct {
	shared
	size  uint8
	slots [maxServers]server
}

// newState returns a group whose first server is master, and whose first inSync servers are in sync.
func newState(size, inSync int, b bounds) state {
	s := state{size: uint8(size), shared: shared{last: 1, current: 1, left: b}}
	s.term[1] = 1
	for i := range size {
		s.slots[i] = server{memory: data{term: 1}, disk: data{term: 1}, stored: 1}
		s.slots[i].inSet.put(1, i < inSync)
		s.slots[i].inBarrier.put(1, i < inSync)
	}
	s.slots[0].leads, s.slots[0].applied = 1, 1
	return s
}

func (s *state) servers() []server { return s.slots[:s.size] }

func (s *state) count(match func(server) bool) (n int) {
	for _, one := range s.servers() {
		if match(one) {
			n++
		}
	}
	return n
}

func (s *state) majority() int { return int(s.size)/2 + 1 }

// descends reports whether v is ancestor or one of its successors.
func (s *state) descends(v, ancestor version) bool {
	for v > ancestor {
		v = s.parent[v]
	}
	return v == ancestor
}

// number returns the version number in the record, which is one more than its parent's.
func (s *state) number(v version) (n int) {
	for ; v != 0; v = s.parent[v] {
		n++
	}
	return n
}

func (s *state) store(one *server, v version) {
	if !s.descends(v, one.stored) {
		one.abandoned.put(one.stored, true)
	}
	if from, to := uint64(s.number(one.stored)), uint64(s.number(v)); s.left.ages && from != to {
		one.behind = product.Current.After(from, to) == product.Behind
	}
	one.stored = v
}

// hasStored reports whether a server can have answered that it has v.
func (s *state) hasStored(one server, v version) bool {
	return s.descends(one.stored, v) || one.abandoned.has(v)
}

// addVersion stores a copy of parent as the current version.
func (s *state) addVersion(parent version) version {
	s.left.versions--
	s.last++
	s.current = s.last
	s.parent[s.last], s.term[s.last] = parent, s.term[parent]
	for i, one := range s.servers() {
		s.slots[i].inSet.put(s.last, one.inSet.has(parent))
		if s.left.versions == 0 { // no request can succeed any more, so states need not differ by them
			s.slots[i].joins = 0
		}
	}
	return s.last
}

// applyVersion makes the in-sync set of the master's stored version its barrier set.
func (s *state) applyVersion(master int) {
	m := &s.slots[master]
	m.applied = m.stored
	for i, one := range s.servers() {
		s.slots[i].inBarrier.put(m.leads, one.inSet.has(m.stored))
	}
}

// stepDown ends a server's term, with its barrier set and its held reply.
func (s *state) stepDown(master int) {
	m := &s.slots[master]
	for i := range s.servers() {
		s.slots[i].inBarrier.put(m.leads, false)
	}
	if s.held.term == m.leads {
		s.hold(data{})
	}
	m.claims, m.leads, m.applied = 0, 0, 0
}

// hold replaces the held reply.
func (s *state) hold(d data) {
	s.held = d
	for i := range s.servers() {
		s.slots[i].acknowledged = false
	}
}

// majorityBehind returns a finding if a majority has skipped a version on its way to the same one.
func (s *state) majorityBehind() string {
	for _, first := range s.servers() {
		if s.count(func(one server) bool { return one.behind && one.stored == first.stored }) >= s.majority() {
			return "a majority is behind"
		}
	}
	return ""
}

// violation returns how the promise is broken, or "".
func (s *state) violation() string {
	lacksWrite := func(m server) bool { return m.leads != 0 && !s.descends(s.seenIn, m.leads) && !m.memory.hasWrite }
	switch {
	case s.seenIn == 0:
		return ""
	case s.missed:
		return "a read missed the write"
	case s.count(lacksWrite) > 0:
		return "a later master lacks the write"
	case s.count(func(one server) bool { return one.disk.hasWrite }) == 0:
		return "no disk has the write"
	}
	return ""
}
