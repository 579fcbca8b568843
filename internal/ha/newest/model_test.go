package newest_test

import (
	"hash/maphash"
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/ha/newest"
)

// This file models the servers, disks and agents of a group. Positions come only from the functions of package newest,
// called as package positions calls them. The model itself knows which writes each copy really has.

const writeSize, pingSize, baseSize = 100, 14, 1000

var names = []string{"n1", "n2", "n3"}

// writes is a set of acknowledged writes, one bit for each.
type writes uint8

func (w writes) size() int64 { return int64(bits.OnesCount8(uint8(w))) * writeSize }

// layout is the shape of a group. A voter without a server is a witness.
type layout struct {
	servers, voters int
	aof             bool
	// shard is set if the masters of other shards elect a replica, so that a failover needs no majority of the voters.
	shard bool
}

// directory is a data directory.
type directory struct {
	record *newest.PositionRecord
	// files is what a start would load, synced the part that survives a power loss, and base what the AOF's base has.
	files, synced, base writes
	// created is the time of the AOF's base or of the snapshot, or 0 without one. id and offset are the snapshot's header.
	created, id uint8
	offset      int16
	master      bool
	// sampled is what the server had at the last sample, which only the checks know.
	sampled writes
}

// process is a running server. Its id is 0 until it has synced or become the master.
type process struct {
	running, linked, eligible bool
	// backlog is false for a master that has had no replica since it started. Its offset does not advance.
	backlog, pinged bool
	data            writes
	// origin is the master that began id.
	id, id2, origin uint8
	offset, second  int16
}

type member struct {
	process
	dir    directory
	memory *newest.Memory
	// under is 1 plus the index of the master that was running at a planned stop.
	under uint8
	// noted is what the server had when its agent last saved its memory.
	noted                 writes
	off, paused, rebooted bool
}

func (m *member) answers() bool { return !m.off && !m.paused }

type state struct {
	nodes [3]member
	// named is the master that Sentinel or the cluster names in epoch. clock numbers replication IDs and files.
	named, epoch, clock uint8
	// history has the writes of the last master, inherited those with which it was promoted, and durable those that must survive.
	history, inherited, durable writes
	written, damaged            uint8
	// distinct is set once something has happened to n2 alone. Until then, n3 need not be tried in its place.
	distinct bool
	// blurred is set if a resumed master wrote before its first sample. A known limit: those bytes extend the previous term.
	blurred bool
}

type model struct {
	layout
	bug bug
	// image is the state to which disks are rolled back.
	image state
	// Equal records and memories share a pointer, which makes states comparable.
	seed     maphash.Seed
	records  map[uint64]*newest.PositionRecord
	memories map[uint64]*newest.Memory
}

// newModel returns a model whose image is a settled group with one write on every disk.
func newModel(l layout, b bug) *model {
	m := &model{layout: l, bug: b, seed: maphash.MakeSeed(), records: map[uint64]*newest.PositionRecord{}, memories: map[uint64]*newest.Memory{}}
	s := &m.image
	for i := range s.nodes {
		s.nodes[i] = member{dir: directory{record: m.record(newest.PositionRecord{})}, memory: m.memory(newest.Memory{})}
	}
	m.rewrite(s, 0)
	m.lead(s, 0)
	for i := 1; i < m.servers; i++ {
		m.sync(s, i)
	}
	m.write(s)
	m.save(s)
	m.wait(s)
	return m
}

func (m *model) record(r newest.PositionRecord) *newest.PositionRecord {
	var h maphash.Hash
	h.SetSeed(m.seed)
	for _, span := range r.History {
		maphash.WriteComparable(&h, span)
	}
	for _, sample := range r.Samples {
		maphash.WriteComparable(&h, sample)
	}
	maphash.WriteComparable(&h, r.Taken)
	h.WriteString(r.Counters + strconv.FormatBool(r.Master))
	return intern(m.records, h.Sum64(), r)
}

func (m *model) memory(v newest.Memory) *newest.Memory {
	var h maphash.Hash
	h.SetSeed(m.seed)
	for _, node := range names {
		for _, seen := range v.Seen[node] {
			maphash.WriteComparable(&h, seen.Position)
			for _, unlinked := range seen.Unlinked {
				h.WriteString(unlinked)
			}
		}
		h.WriteString("/")
	}
	maphash.WriteComparable(&h, v.Recorded)
	maphash.WriteComparable(&h, v.Joined)
	return intern(m.memories, h.Sum64(), v)
}

func intern[T any](known map[uint64]*T, hash uint64, v T) *T {
	if known[hash] == nil {
		stored := v
		known[hash] = &stored
	}
	return known[hash]
}

// editable returns a copy of a shared record.
func editable(shared *newest.PositionRecord) newest.PositionRecord {
	r := *shared
	r.History, r.Samples = slices.Clone(r.History), slices.Clip(r.Samples)
	return r
}

func replID(id uint8) string {
	if id == 0 {
		return ""
	}
	return strconv.Itoa(int(id))
}

func (s *state) tick() uint8 { s.clock++; return s.clock }

// master returns the named master if it serves.
func (s *state) master() *member {
	if m := &s.nodes[s.named]; m.running && m.answers() {
		return m
	}
	return nil
}

// current reports whether a server is the master or in sync with it.
func (s *state) current(i int) bool {
	return s.master() != nil && s.nodes[i].answers() && (i == int(s.named) || s.nodes[i].linked)
}

// holds returns the writes with which a copy would lead.
func (m *member) holds() writes { return m.data | m.dir.files }

func (m *model) files(d directory) newest.Files {
	f := newest.Files{Data: d.files != 0}
	if m.aof && d.created != 0 {
		f.AOF = newest.AOF{Created: int64(d.created), Seq: 1, Size: baseSize + (d.files &^ d.base).size()}
	} else {
		f.ReplID, f.Offset, f.Saved = replID(d.id), int64(d.offset), int64(d.created)
	}
	return f
}

// liveID returns the replication ID under which a running server has a position, or "" if that comes from its files.
func (m *member) liveID() string {
	for _, id := range []uint8{m.id, m.id2} {
		if id != 0 && m.dir.record.TermOf(replID(id)) != (newest.Term{}) {
			return replID(id)
		}
	}
	return ""
}

func (m *member) counters() string { return string([]byte{byte(m.data), m.dir.created}) }

func (m *member) live() newest.Position {
	return m.dir.record.Live(m.liveID(), int64(m.offset), m.counters(), time.Unix(0, 0))
}

func (m *model) answer(s *state, i int) (a newest.Answer) {
	member := &s.nodes[i]
	switch {
	case i >= m.servers:
		return member.memory.Answer(names[i], false)
	case member.liveID() != "":
		a = member.memory.Answer(names[i], false)
		a.Position, a.History = member.live(), member.dir.record.History
	default:
		stopped := newest.Stopped{Node: names[i], Files: m.files(member.dir), Master: member.dir.master}
		if member.rebooted {
			stopped.Boot = "later"
		}
		if member.under != 0 {
			stopped.Under = names[member.under-1]
		}
		record := *member.dir.record
		if m.bug.atRest != nil {
			m.bug.atRest(&record, &stopped)
		}
		a = newest.AtRest(record, *member.memory, stopped)
	}
	if member.running {
		a.Master, a.Running, a.Eligible, a.Data = member.dir.master, true, member.eligible, member.data != 0
	}
	for k := range m.servers {
		if a.Master && a.Running && !s.current(k) {
			a.Unlinked = append(a.Unlinked, names[k])
		}
	}
	if !a.Master {
		a.History = nil
	}
	return a
}

func (m *model) gather(s *state) newest.Case {
	c := newest.Case{Voters: names[:m.voters], Servers: names[:m.servers], Answers: make([]newest.Answer, 0, m.voters)}
	for i := range m.voters {
		if s.nodes[i].answers() {
			c.Answers = append(c.Answers, m.answer(s, i))
		}
	}
	return c
}

// sample lets each agent record the position of its running server, the master's first.
func (m *model) sample(s *state) {
	for k := range m.servers {
		i := (int(s.named) + k) % m.servers
		member := &s.nodes[i]
		if member.id == 0 || !member.answers() {
			continue
		}
		r, unnamed := editable(member.dir.record), member.dir.record.TermOf(replID(member.id)) == newest.Term{}
		switch {
		case !unnamed:
		case s.current(i) && !member.dir.master:
			r.History = slices.Clone(s.master().dir.record.History)
		default:
			span, from := newest.Span{ReplID: replID(member.id)}, m.answer(s, i).Position
			if member.liveID() != "" {
				from.Offset = int64(member.second)
			}
			if !member.backlog {
				span.Alone = int64(member.id)
			}
			r.Begin(span, from, names[member.origin], m.gather(s))
		}
		confirmed := s.current(i) && r.Confirm(uint64(s.epoch))
		now := time.Unix(0, 0)
		r.Taken = 0 // so that pings alone are never due
		if p := r.Live(replID(member.id), int64(member.offset), member.counters(), now); confirmed || r.Due(p, member.counters(), now) || r.Master != member.dir.master {
			r.Add(newest.Sample{Position: p, AOF: m.files(member.dir).AOF, Unused: !m.aof}, member.counters(), now)
			r.Master, member.dir.sampled, member.rebooted = member.dir.master, member.data, false
			r.Taken = int64(s.clock) + 1
			member.dir.record = m.record(r)
		}
		if s.current(i) {
			member.under = 0
		}
	}
}

// remember gives each agent the sightings of some seconds. One whose server is current sees only that server's links.
func (m *model) remember(s *state, seconds int) {
	c := m.gather(s)
	for _, own := range c.Answers {
		i := slices.Index(names, own.Node)
		memory := *s.nodes[i].memory
		memory.Seen = maps.Clone(memory.Seen)
		for _, a := range c.Answers {
			k, seen := slices.Index(names, a.Node), newest.Sighting{Node: a.Node, Position: a.Position, Unlinked: a.Unlinked}
			memory.Joined = memory.Joined || a.Master && a.Running
			if s.current(i) {
				seen.Position, seen.Unlinked = own.Position, nil
			}
			if k != i && k < m.servers && (!s.current(i) || s.current(k) && (own.Master || a.Master)) {
				for range seconds {
					memory.See(seen)
				}
			}
		}
		if last := s.nodes[i].dir.record.Last(); s.nodes[i].id != 0 {
			last.Offset = last.Written
			memory.Recorded, s.nodes[i].noted = last, s.nodes[i].data
		}
		s.nodes[i].memory = m.memory(memory)
	}
}
