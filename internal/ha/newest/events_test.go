package newest_test

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// A sequence has at most this many writes, after the first, and damaged disks.
const maxWrites, maxDamaged = 2, 1

// event changes a state, and reports whether it was possible.
type event struct {
	name string
	do   func(*state) bool
}

// events returns everything that can happen, except for a change of master.
func (m *model) events() []event {
	list := []event{
		{"write", m.write},
		{"a second passes", func(s *state) bool { m.fsync(s); return m.poll(s, 1) }},
		{"write and fsync", func(s *state) bool { return m.write(s) && m.fsync(s) && m.save(s) && m.poll(s, 1) }},
		{"write and poll", func(s *state) bool { return m.fsync(s) && m.write(s) && m.poll(s, 1) }},
		{"wait", m.wait},
		{"all lose power", m.all(m.cutPower)},
		{"all start", m.all(m.start)},
	}
	add := func(nodes int, name string, do func(*state, int) bool) {
		for i := range nodes {
			list = append(list, event{names[i] + " " + name, func(s *state) bool { return m.tries(s, i) && do(s, i) }})
		}
	}
	add(m.voters, "loses power", m.cutPower)
	add(m.voters, "starts", m.start)
	add(m.servers, "crashes", m.crash)
	add(m.servers, "stops", m.stop)
	add(m.servers, "pauses", m.pause)
	add(m.servers, "loses its link", m.unlink)
	add(m.servers, "syncs", m.sync)
	add(m.servers, "has its data directory wiped", m.damage(false, false))
	add(m.servers, "has its data directory rolled back", m.damage(true, false))
	add(m.voters, "has its disk wiped", m.damage(false, true))
	add(m.voters, "has its disk rolled back", m.damage(true, true))
	return list
}

// tries reports whether an event on one node can lead to a state that is not the mirror image of another.
func (m *model) tries(s *state, i int) bool {
	s.distinct = s.distinct || i == 1 && m.servers == 3
	return i != 2 || s.distinct || m.servers < 3
}

func (m *model) all(do func(*state, int) bool) func(*state) bool {
	return func(s *state) (possible bool) {
		for i := range m.voters {
			possible = do(s, i) || possible
		}
		return possible
	}
}

// replicate sends writes or a ping from the master to its linked replicas. A paused replica loses its link.
func (m *model) replicate(s *state, w writes, size int16) {
	if !s.master().backlog {
		size = 0
	}
	for i := range m.servers {
		member := &s.nodes[i]
		if !s.current(i) {
			member.linked = false
			continue
		}
		member.data, member.offset, member.pinged = member.data|w, member.offset+size, w == 0
		if m.aof {
			member.dir.files = member.data
		}
	}
}

func (m *model) write(s *state) bool {
	if s.master() == nil || s.written > maxWrites {
		return false
	}
	s.blurred = s.blurred || s.master().liveID() == ""
	m.replicate(s, 1<<s.written, writeSize)
	s.history, s.written = s.master().data, s.written+1
	return true
}

func (m *model) fsync(s *state) bool {
	for i := range m.servers {
		s.nodes[i].dir.synced = s.nodes[i].dir.files
	}
	return true
}

// save lets the current servers of a group without an AOF take a snapshot.
func (m *model) save(s *state) bool {
	for i := range m.servers {
		if !m.aof && s.current(i) {
			m.rewrite(s, i)
		}
	}
	return true
}

// rewrite replaces a server's files with a snapshot or a new AOF.
func (m *model) rewrite(s *state, i int) {
	member := &s.nodes[i]
	d := &member.dir
	d.files, d.synced, d.base, d.created = member.data, member.data, member.data, s.tick()
	if d.id, d.offset = 0, 0; member.backlog && !m.aof {
		d.id, d.offset = member.id, member.offset
	}
}

// poll runs the agents, which bar a replica that is behind. A write becomes durable once they have seen it on a majority of the disks.
func (m *model) poll(s *state, seconds int) bool {
	m.sample(s)
	m.remember(s, seconds)
	for i := range m.servers {
		if member := &s.nodes[i]; member.eligible && member.answers() && !s.current(i) {
			member.eligible = m.distorted(s).Decide(names[i]).Outcome == newest.Leads
		}
	}
	s.durable |= s.history & m.onMajority(s)
	return true
}

func (m *model) onMajority(s *state) (w writes) {
	for i := range m.servers {
		for k := range i { // every layout has a majority of two
			a, b := s.nodes[i].dir, s.nodes[k].dir
			w |= a.synced & a.sampled & b.synced & b.sampled
		}
	}
	return w
}

// wait lets several seconds pass. What the master has on disk is then durable too, if a majority has been watching.
func (m *model) wait(s *state) bool {
	master := s.master()
	if master != nil && !master.pinged {
		m.replicate(s, 0, pingSize)
	}
	m.fsync(s)
	m.poll(s, 4)
	if master != nil && m.majorityRuns(s) {
		s.durable |= master.dir.synced
	}
	return true
}

func (m *model) majorityRuns(s *state) bool {
	running := 0
	for i := range m.voters {
		if s.nodes[i].answers() {
			running++
		}
	}
	return running >= fleet.Majority(m.voters)
}

// exit ends a server's process.
func (m *model) exit(s *state, i int) {
	if member := &s.nodes[i]; member.dir.master && member.running && member.liveID() == "" { // a known limit: its agent never saw this term
		s.history &= member.dir.synced
	}
	if d := s.nodes[i].dir; d.files != 0 && len(d.record.Samples) == 0 { // a known limit: it passes for an earlier release's copy
		s.durable &= m.onMajority(s)
	}
	m.excuseUnranked(&s.nodes[i].dir)
	s.nodes[i].process = process{}
	for k := range m.servers {
		s.nodes[k].linked = s.nodes[k].linked && i != int(s.named)
	}
}

// excuseUnranked models a known limit: a snapshot has no rank if its agent never saw its replication ID, unless a master has
// just saved it.
func (m *model) excuseUnranked(d *directory) {
	if p, _ := d.record.OnDisk(m.files(*d)); !m.aof && !p.Known() && (!d.master || int64(d.created) < d.record.Taken) {
		d.sampled = 0
	}
}

// follow starts a stopped server as an ineligible replica, unless it is the named master.
func (m *model) follow(s *state, i int) {
	if member := &s.nodes[i]; i < m.servers && i != int(s.named) && !member.running && member.answers() {
		member.process, member.dir.master = process{running: true, data: member.dir.files}, false
		m.excuseUnranked(&member.dir)
	}
}

func (m *model) crash(s *state, i int) bool {
	if member := &s.nodes[i]; !member.running || member.paused {
		return false
	}
	m.exit(s, i)
	m.follow(s, i)
	return true
}

func (m *model) cutPower(s *state, i int) bool {
	member := &s.nodes[i]
	if member.off {
		return false
	}
	m.exit(s, i)
	member.off, member.paused, member.rebooted, member.dir.files = true, false, true, member.dir.synced
	if p, _ := member.dir.record.OnDisk(m.files(member.dir)); m.aof && p.ReplID != member.dir.record.Last().ReplID {
		member.dir.sampled = 0 // a known limit: if a term's only sample is cut off, its first writes extend the previous term
	}
	if m.aof && i == int(s.named) { // a known limit: a new master's term outranks what it loses of its first second
		if s.history &^= s.inherited &^ member.dir.files; !member.dir.record.Master {
			s.history &= member.dir.files
		}
	}
	return true
}

func (m *model) stop(s *state, i int) bool {
	member := &s.nodes[i]
	if !member.running || member.paused {
		return false
	}
	if s.master() != nil {
		member.under = s.named + 1
	}
	if !m.aof && member.id != 0 {
		m.rewrite(s, i)
	}
	member.dir.synced = member.dir.files
	return m.cutPower(s, i)
}

func (m *model) pause(s *state, i int) bool {
	member := &s.nodes[i]
	if !member.running || member.paused {
		return false
	}
	member.paused = true
	return true
}

// start boots or resumes a node. A resumed replica without a master is barred, and a replaced master is demoted.
func (m *model) start(s *state, i int) bool {
	member := &s.nodes[i]
	if member.answers() {
		return false
	}
	member.off, member.paused = false, false
	if member.running && !s.current(i) {
		member.eligible, member.dir.master = false, false
	}
	m.follow(s, i)
	return true
}

// unlink breaks a replica's link, which leaves it eligible. In a shard, other masters could then elect it without any voter.
func (m *model) unlink(s *state, i int) bool {
	if !s.nodes[i].linked || !s.current(i) || m.shard {
		return false
	}
	s.nodes[i].linked = false
	return true
}

func (m *model) sync(s *state, i int) bool {
	member, master := &s.nodes[i], s.master()
	if master == nil || !member.answers() || s.current(i) {
		return false
	}
	if !master.backlog { // the first replica gives it a new replication ID
		master.backlog, master.id, master.id2 = true, s.tick(), 0
	}
	partial := member.backlog && (member.id == master.id || member.id == master.id2 && member.offset <= master.second)
	member.process = master.process
	member.linked, member.eligible = true, true
	switch {
	case !partial:
		member.id2, member.second = 0, 0
		m.rewrite(s, i)
	case m.aof:
		member.dir.files = member.data
	}
	return true
}

// damage returns an event that cuts a node's power, and wipes or rolls back its data directory or its whole disk.
func (m *model) damage(rollBack, wholeDisk bool) func(*state, int) bool {
	return func(s *state, i int) bool {
		if s.damaged == maxDamaged {
			return false
		}
		n, was := &s.nodes[i], m.image.nodes[i]
		if rollBack && !wholeDisk && n.under == uint8(i+1) && n.dir.files != n.noted {
			return false // a known limit: a master that stopped as planned cannot tell that its last second was removed
		}
		m.cutPower(s, i)
		if wholeDisk { // memories are lost too
			s.durable &= m.onMajority(s)
		}
		if !rollBack {
			was = member{dir: directory{record: m.record(newest.PositionRecord{})}, memory: m.memory(newest.Memory{})}
		}
		if s.damaged, n.dir = s.damaged+1, was.dir; wholeDisk {
			n.memory, n.under = was.memory, 0
		}
		if wholeDisk && rollBack { // the node cannot know, so it must not have been needed for the majority
			s.durable &= m.onMajority(s)
		}
		return true
	}
}

// lead lets the named master resume, or promotes a replica. Its agent polls later.
func (m *model) lead(s *state, i int) {
	member := &s.nodes[i]
	if !member.running {
		member.process, s.inherited = process{running: true, data: member.dir.files}, 0
	} else {
		s.epoch, s.inherited = s.epoch+1, member.data
	}
	member.id, member.id2, member.second, member.backlog = s.tick(), member.id, member.offset, member.backlog || member.running && i != int(s.named)
	member.eligible, member.dir.master, member.origin, s.named, s.history = false, true, uint8(i), uint8(i), member.data
	s.durable &= member.data
	if m.aof && member.dir.created == 0 {
		m.rewrite(s, i)
	}
	for k := range m.servers {
		s.nodes[k].linked = false
		m.follow(s, k)
	}
}
