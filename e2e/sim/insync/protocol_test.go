package insync

// safeguard is a rule of the protocol that a test can remove.
type safeguard string

const (
	holdReads      safeguard = "reads wait for the barrier too"
	namedReplicas  safeguard = "the barrier checks names, not a count"
	freshBarrier   safeguard = "the proxy reads the barrier set with each barrier"
	completeAOF    safeguard = "a replica counts only once its AOF is complete"
	attachWithAOF  safeguard = "a replica that starts from its snapshot attaches with a complete AOF"
	keepOldAOF     safeguard = "a full sync keeps the old AOF until the new one is complete"
	majoritySet    safeguard = "the set stays a majority"
	recordFirst    safeguard = "the record shrinks before the barrier set"
	barrierFirst   safeguard = "the barrier set grows before the record"
	catchUp        safeguard = "a replica catches up before the record grows"
	cancelByRecord safeguard = "only a new version cancels an attempt to grow"
	compareAndSwap safeguard = "the record changes by compare-and-swap"
	membersOnly    safeguard = "only a member of the set takes over"
	ownTermOnly    safeguard = "a server follows only the master of its stored term"
	storedByMost   safeguard = "a version applies once a majority has stored it"
	onePerNumber   safeguard = "a server stores one version for each number"
	appliedParent  safeguard = "only a version that applies gets a successor"
	readAtStart    safeguard = "a restarted server reads the store first"
	secondMember   safeguard = "a restarted member compares its position with another member's"
	detachFirst    safeguard = "that member leaves the old master before it answers"
	askKeepers     safeguard = "a server without a record takes it from a majority that kept theirs"
	keepersAgree   safeguard = "those servers agree on the latest version"
)

func safeguards() []safeguard {
	return []safeguard{holdReads, namedReplicas, freshBarrier, completeAOF, keepOldAOF, majoritySet, recordFirst,
		barrierFirst, catchUp, cancelByRecord, compareAndSwap, membersOnly, ownTermOnly, storedByMost, onePerNumber,
		appliedParent, readAtStart, secondMember, detachFirst, askKeepers, keepersAgree, attachWithAOF}
}

// steps generates the successors of a state.
type steps struct {
	state
	removed safeguard
	visit   func(next *state, server int, what string)
	next    state
}

// require reports whether a safeguard's condition holds, or the safeguard is removed.
func (s *steps) require(g safeguard, condition bool) bool { return condition || s.removed == g }

// step visits the state that change makes of s.next, in which self is server i.
func (s *steps) step(i int, what string, change func(self *server)) {
	s.next = s.state
	change(&s.next.slots[i])
	if s.next != s.state {
		s.visit(&s.next, i, what)
	}
}

func (s *steps) all() {
	for i, one := range s.servers() {
		if one.stored == 0 {
			s.recoverRecord(i)
			continue
		}
		s.readRecord(i)
		s.takeOver(i)
		s.finishPending(i)
		s.fail(i)
		if one.leads == 0 {
			continue
		}
		s.serve(i)
		s.updateBarrier(i)
		for j := range s.servers() {
			if j != i {
				s.replicate(one, j)
				s.shrink(one, j)
				s.grow(one, j)
			}
		}
	}
}

// serve executes the write, or a read, and releases its reply.
func (s *steps) serve(i int) {
	master := s.slots[i]
	if s.writtenIn == 0 {
		s.step(i, "executes the write", func(self *server) {
			self.memory.hasWrite, self.disk.hasWrite = true, true
			s.next.writtenIn = self.leads
			s.next.hold(self.memory)
		})
	}
	// Only two reads matter: the first that sees the write, and a later one that does not.
	if master.memory.hasWrite == (s.seenIn == 0) && s.held != master.memory {
		s.step(i, "executes a read", func(self *server) { s.next.hold(self.memory) })
	}
	isWrite := s.held.hasWrite && s.held.term == s.writtenIn
	if s.held.term == master.leads && (s.passesBarrier(master) || !isWrite && s.removed == holdReads) {
		s.step(i, "has its reply released", func(self *server) {
			s.next.seenIn, s.next.missed = self.leads, !s.held.hasWrite
			s.next.hold(data{})
		})
	}
}

func (s *steps) passesBarrier(master server) bool {
	awaited := func(one server) bool {
		set := one.inBarrier
		if s.removed == freshBarrier {
			set = one.inSet // as at the start of the term
		}
		return set.has(master.leads) && one.leads != master.leads
	}
	counts := func(one server) bool { return one.acknowledged && s.require(namedReplicas, awaited(one)) }
	return s.count(counts) >= s.count(awaited)
}

// replicate brings server i up to date. The master keeps an acknowledgement even if the replica then fails.
func (s *steps) replicate(master server, i int) {
	replica := s.slots[i]
	if replica.leads != 0 || !s.require(ownTermOnly, s.term[replica.stored] == master.leads) {
		return
	}
	diverged := replica.memory.hasWrite && !master.memory.hasWrite
	if replica.restarted && !replica.rewriting && !diverged {
		// A partial sync does not suspend the barrier, so the acknowledgement counts immediately.
		s.step(i, "continues from its final snapshot", func(self *server) {
			self.memory, self.acknowledged = master.memory, self.acknowledged || s.held.term == master.leads
			if self.rewriting = s.removed == attachWithAOF; !self.rewriting {
				self.disk, self.restarted = self.memory, false
			}
		})
	}
	s.step(i, "replicates", func(self *server) {
		self.rewriting = self.rewriting || self.restarted || diverged
		self.memory = master.memory
		switch {
		case !self.rewriting:
			self.disk = self.memory
		case s.removed == keepOldAOF:
			self.disk = data{}
		}
		if s.held.term == master.leads && s.require(completeAOF, !self.rewriting) {
			self.acknowledged = true
		}
	})
}

// canSwap reports whether a successor of expected may be written to the store.
func (s *steps) canSwap(expected version) bool {
	return s.left.versions > 0 && s.require(compareAndSwap, s.number(s.current) <= s.number(expected)) &&
		s.require(appliedParent, s.applies(expected))
}

// applies reports whether a majority has stored v. Those that have moved on since may have answered before.
func (s *steps) applies(v version) bool {
	return s.count(func(one server) bool { return s.hasStored(one, v) }) >= s.majority()
}

// shrink removes server i from the set, or cancels the attempt to add it.
func (s *steps) shrink(master server, i int) {
	inSet := func(one server) bool { return one.inSet.has(master.applied) }
	keepsMajority := !inSet(s.slots[i]) || s.count(inSet) > s.majority()
	if !s.slots[i].inBarrier.has(master.leads) || !s.require(majoritySet, keepsMajority) {
		return
	}
	if s.canSwap(master.applied) {
		s.step(i, "is removed from the record", func(self *server) { self.inSet.put(s.next.addVersion(master.applied), false) })
	}
	if s.removed == recordFirst && inSet(s.slots[i]) {
		s.step(i, "is removed from the barrier set", func(self *server) { self.inBarrier.put(master.leads, false) })
	}
}

// grow adds server i to the set.
func (s *steps) grow(master server, i int) {
	replica := s.slots[i]
	if replica.inSet.has(master.applied) || s.left.versions == 0 {
		return
	}
	s.step(i, "is added to the barrier set", func(self *server) { self.inBarrier.put(master.leads, true) })
	if s.require(barrierFirst, replica.inBarrier.has(master.leads)) && s.require(catchUp, replica.disk == master.memory) {
		s.step(i, "is proposed for the record", func(self *server) { self.joins = master.applied })
	}
}

func (s *steps) updateBarrier(i int) {
	if m := s.slots[i]; s.require(cancelByRecord, m.stored != m.applied) && s.require(storedByMost, s.applies(m.stored)) {
		s.step(i, "takes its barrier set from the record", func(*server) { s.next.applyVersion(i) })
	}
}

// finishPending completes what happens in the background. A request can reach the store more than once.
func (s *steps) finishPending(i int) {
	if expected := s.slots[i].joins; expected != 0 && s.canSwap(expected) {
		s.step(i, "is added to the record", func(self *server) { self.inSet.put(s.next.addVersion(expected), true) })
	}
	if s.slots[i].rewriting {
		s.step(i, "completes its AOF", func(self *server) {
			self.disk = self.memory
			self.rewriting, self.restarted = false, false
		})
	}
}

// readRecord delivers any version that the store has ever had. That is also how a master learns of its own changes.
func (s *steps) readRecord(i int) {
	stored := s.slots[i].stored
	for v := version(2); v <= s.last; v++ {
		if ahead := s.number(v) - s.number(stored); v == stored || ahead < 0 || ahead == 0 && !s.require(onePerNumber, s.applies(v)) {
			continue
		}
		s.step(i, "stores a version", func(self *server) {
			s.store(self, v)
			if s.term[v] != s.term[stored] {
				s.next.stepDown(i)
			}
		})
	}
}

// recoverRecord gives a version to a server that has lost its record.
func (s *steps) recoverRecord(i int) {
	for _, keeper := range s.servers() {
		v := keeper.stored
		notAhead := func(one server) bool {
			ahead := s.number(one.stored) - s.number(v)
			return one.stored != 0 && (ahead < 0 || ahead == 0 && s.require(keepersAgree, one.stored == v))
		}
		if v != 0 && s.require(askKeepers, s.count(notAhead) >= s.majority()) {
			s.step(i, "recovers its record", func(self *server) { self.stored = v })
		}
	}
}

// takeOver lets server i replace the master, whether or not that has failed.
func (s *steps) takeOver(i int) {
	one := s.slots[i]
	if one.leads != 0 || one.rewriting {
		return
	}
	if s.canSwap(one.stored) && s.require(membersOnly, one.inSet.has(one.stored)) {
		s.step(i, "takes a term", func(self *server) {
			v := s.next.addVersion(self.stored)
			s.next.term[v], self.stored, self.claims, self.behind = v, v, v, false
		})
	}
	if one.claims != 0 && s.require(storedByMost, s.applies(one.claims)) && s.require(secondMember, !one.restarted || s.hasWitness(one)) {
		s.step(i, "is promoted", func(self *server) {
			self.leads, self.claims = self.claims, 0
			self.restarted = false
			self.memory.term = self.leads
			self.disk = self.memory
			s.next.applyVersion(i)
		})
	}
}

// hasWitness reports whether another member has no later position than the candidate. A disk can be rolled back within
// one version, so only a second copy shows that. At most one of the two disks is faulty.
func (s *steps) hasWitness(candidate server) bool {
	term := candidate.claims
	return s.count(func(one server) bool {
		return one.claims != term && one.inSet.has(term) && !one.disk.after(candidate.disk) &&
			s.require(detachFirst, s.hasStored(one, term))
	}) > 0
}

// fail injects the faults. A server that is down is one that takes no steps, so a restart is instantaneous.
func (s *steps) fail(i int) {
	restart := func(self *server) {
		s.next.stepDown(i)
		self.memory = self.disk
		self.rewriting, self.restarted = false, true
		if s.removed != readAtStart && s.number(s.current) > s.number(self.stored) {
			s.store(self, s.current)
		}
	}
	if s.left.restarts > 0 {
		s.step(i, "restarts", func(self *server) {
			s.next.left.restarts--
			restart(self)
		})
	}
	for _, older := range []data{{}, {term: min(s.slots[i].disk.term, s.writtenIn)}} {
		if s.left.diskFaults > 0 {
			s.step(i, "restarts with an empty or older disk", func(self *server) {
				s.next.left.diskFaults--
				self.disk, self.stored = older, 1
				restart(self)
			})
		}
	}
	for v := version(1); s.left.wipes > 0 && v <= s.last; v++ {
		s.step(i, "loses its entire disk, which sets the store back", func(self *server) {
			s.next.left.wipes--
			self.disk = data{}
			restart(self)
			self.stored, s.next.current = 0, v
		})
	}
	for v := version(1); i == 0 && s.left.restores > 0 && v <= s.last; v++ {
		if v != s.current {
			s.step(i, "and the others get a restored store", func(*server) {
				s.next.left.restores--
				s.next.current = v
			})
		}
	}
}
