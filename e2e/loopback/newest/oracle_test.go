package newest

import (
	"fmt"
	"math/big"
	"slices"
	"time"
)

const (
	// pollInterval is the time between two polls of a server, and between two writes to a master.
	pollInterval = 200 * time.Millisecond
	// fsyncDelay is how long a running server may take to sync a write with appendfsync everysec.
	fsyncDelay = 1500 * time.Millisecond
	// answerDelay is how long a node must have been up before a choice has to consider its copy.
	answerDelay = 3 * time.Second
	// raceWindow is how long after its resumption a server can be chosen before its agent's bar takes effect.
	raceWindow = 4 * time.Second
	// tiltPeriod is how long a resumed sentinel does not act.
	tiltPeriod = 30 * time.Second
	// majority holds for the three copies of a Sentinel group, and for the two of a shard.
	majority = 2
)

// server names a server by node and port.
type server struct {
	node string
	port int
}

func (s server) String() string { return fmt.Sprintf("%s:%d", s.node, s.port) }

// sample is a server's reply to one poll.
type sample struct {
	asked          time.Duration
	run            string
	master, linked bool
	// writes has a bit for each write that the server holds in memory.
	writes *big.Int
	// appending is set if the AOF is complete, and syncing during an fsync.
	appending, syncing bool
	// lastSave changes with each snapshot, and saving is set while one is written.
	lastSave string
	saving   bool
}

// write is an acknowledged write.
type write struct{ id, shard int }

// entry is a sample of a server, a write that it acknowledged, an action on its node, or a LOADING error.
type entry struct {
	at      time.Duration
	server  server
	sample  *sample
	write   *write
	action  string
	loading bool
}

// history is everything that the test did and saw, in order.
type history []entry

// term is a period in which one process was master and accepted writes.
type term struct {
	server server
	shard  int
	began  time.Duration
	// first and last are the writes that it held at the beginning and at the end.
	first, last *big.Int
	// acks are the times of the writes that it acknowledged.
	acks []time.Duration
}

// terms returns the terms in the order of their first writes.
func (h history) terms() []*term {
	var terms []*term
	current, runs := map[server]*term{}, map[server]string{}
	for _, e := range h {
		t := current[e.server]
		switch {
		case e.sample != nil && !e.sample.master:
			delete(current, e.server)
		case e.sample != nil && (t == nil || runs[e.server] != e.sample.run):
			current[e.server] = &term{server: e.server, began: e.at, first: e.sample.writes, last: e.sample.writes}
			runs[e.server] = e.sample.run
		case e.sample != nil:
			t.last = e.sample.writes
		case e.write != nil:
			if t.acks == nil {
				t.shard, terms = e.write.shard, append(terms, t)
			}
			t.acks, t.last = append(t.acks, e.at), new(big.Int).SetBit(t.last, e.write.id, 1)
		}
	}
	return terms
}

// termOf returns the term that acknowledged a write.
func termOf(terms []*term, ack entry) *term {
	return terms[slices.IndexFunc(terms, func(t *term) bool { return t.server == ack.server && slices.Contains(t.acks, ack.at) })]
}

// finalTerm returns the term that acknowledged the last write of a shard, or nil.
func finalTerm(terms []*term, shard int) (final *term) {
	for _, t := range terms {
		if t.shard == shard && (final == nil || t.acks[len(t.acks)-1] > final.acks[len(final.acks)-1]) {
			final = t
		}
	}
	return final
}

// holding is what is certain about one write on one server. Only the sequence's own actions end it: a copy that a sync
// erased still counts.
type holding struct {
	inMemory, onDisk bool
	diskSince        time.Duration
	// seen is the sample from which the next fsync or snapshot includes the write.
	seen *entry
	// action is the last action on the node, and actionAt its time.
	action   string
	actionAt time.Duration
	// leftAt is when the node last stopped running.
	leftAt time.Duration
	// outlived is set if it was shut down before another node, for which it may wait, and has not replicated since.
	outlived bool
	// damaged is set if its data directory was wiped or rolled back, and it has not replicated since.
	damaged bool
}

func (h *holding) stored(at time.Duration) {
	if !h.onDisk {
		h.onDisk, h.diskSince = true, at
	}
}

func (h *holding) act(e entry) {
	if h.running() {
		h.leftAt = e.at
	}
	switch e.action {
	case "stopped":
		if h.inMemory {
			h.stored(e.at)
		}
		h.inMemory = false
	case "kill", "crash":
		h.inMemory = false
	case "wipe", "rollback":
		h.onDisk, h.damaged = false, true
	case "revert": // the node cannot know
		h.onDisk = false
	}
	h.action, h.actionAt, h.seen = e.action, e.at, nil
}

func (h *holding) observe(e entry, id int, k kind) {
	s := e.sample
	if s.asked < h.actionAt {
		return
	}
	h.damaged = h.damaged && !s.linked && !s.master
	if s.writes.Bit(id) == 0 {
		return
	}
	h.inMemory, h.outlived = true, h.outlived && !s.linked && !s.master
	switch {
	case k.hasAOF() && !s.appending:
		h.seen = nil
	case h.seen == nil || h.seen.sample.run != s.run:
		if h.seen = nil; k.hasAOF() || !s.saving {
			h.seen = &e
		}
	case !k.hasAOF() && s.lastSave != h.seen.sample.lastSave,
		k.hasAOF() && !s.syncing && s.asked-h.seen.at >= fsyncDelay:
		h.stored(e.at)
	}
}

// running reports whether the node's agent runs.
func (h *holding) running() bool {
	return slices.Contains([]string{"", "start", "resume", "crash"}, h.action)
}

// resumedBefore reports whether the node was resumed within raceWindow before a time.
func (h *holding) resumedBefore(at time.Duration) bool {
	return h != nil && h.action == "resume" && at >= h.actionAt && at-h.actionAt <= raceWindow
}

// answers reports whether a choice at this time had to consider the node. A master that returns before the engine would
// replace it always counts, because only its own agent can have asked for the failover.
func (h *holding) answers(at time.Duration, k kind, wasMaster bool) bool {
	returned := wasMaster && (h.action == "starting" || h.action == "start") && at-h.leftAt < k.downAfter()-time.Second
	return returned || h.running() && at-h.actionAt >= answerDelay
}

// holdings returns what each server held of a write just before a time.
func (h history) holdings(id int, k kind, before time.Duration) map[server]*holding {
	all := map[server]*holding{}
	for _, e := range h {
		if e.at >= before {
			break
		}
		if all[e.server] == nil {
			all[e.server] = &holding{}
		}
		if e.sample != nil {
			all[e.server].observe(e, id, k)
		} else if e.action != "" {
			all[e.server].act(e)
		}
		if e.action == "stop" || e.action == "shutdown" {
			for _, other := range all {
				all[e.server].outlived = all[e.server].outlived || other.running() || other.action == "pause"
			}
		}
	}
	return all
}

// loss is a set of acknowledged writes that are missing for the same reason.
type loss struct {
	reason string
	// required is set if the writes had to survive, and race if a server that had just been resumed accepted or replaced them.
	required, race bool
	ids            []int
	from, to       time.Duration
}

func (l loss) String() string {
	return fmt.Sprintf("%d writes acknowledged from %.1f to %.1f s: %s", len(l.ids), l.from.Seconds(), l.to.Seconds(), l.reason)
}

// losses returns the acknowledged writes that the final masters of the given shards lack.
func (h history) losses(k kind, shards []int) []loss {
	var losses []loss
	terms := h.terms()
	for _, e := range h {
		if e.write == nil || !slices.Contains(shards, e.write.shard) || finalTerm(terms, e.write.shard).last.Bit(e.write.id) == 1 {
			continue
		}
		l := h.explain(e, k, terms)
		i := slices.IndexFunc(losses, func(other loss) bool { return other.reason == l.reason && other.race == l.race })
		if i < 0 {
			l.from = e.at
			i, losses = len(losses), append(losses, l)
		}
		losses[i].ids, losses[i].to = append(losses[i].ids, e.write.id), e.at
	}
	return losses
}

// explain classifies a missing write by the copies that held it when the first master without it was chosen.
func (h history) explain(ack entry, k kind, terms []*term) loss {
	chosen, at, choice := server{}, h[len(h)-1].at, "an earlier master prevailed"
	for _, t := range terms {
		if t.shard == ack.write.shard && t.began > ack.at && t.first.Bit(ack.write.id) == 0 {
			chosen, at, choice = t.server, t.began, fmt.Sprintf("%s became master without them at %.1f s", t.server, t.began.Seconds())
			break
		}
	}
	// A copy from a later term is not older than the writes that a replaced master went on accepting.
	own := termOf(terms, ack)
	replaced := slices.ContainsFunc(terms, func(t *term) bool { return t.shard == own.shard && t.began > own.began && t.began < ack.at })
	var disks, up []string
	holdings := h.holdings(ack.write.id, k, at)
	for s, holding := range holdings {
		if holding.onDisk && at-holding.diskSince >= time.Second {
			disks = append(disks, s.String())
		}
		if chosen != (server{}) && !replaced && s != chosen && (holding.onDisk || holding.inMemory) && holding.answers(at, k, s == ack.server) {
			up = append(up, s.String())
		}
	}
	slices.Sort(disks)
	slices.Sort(up)
	if replaced {
		choice = "their master had already been replaced"
	}
	// A master can also resume while its failover is under way, and accept writes until it is demoted.
	writer := h.holdings(ack.write.id, k, ack.at)[ack.server]
	overtaken := writer.resumedBefore(ack.at) &&
		slices.ContainsFunc(terms, func(t *term) bool { return t.shard == own.shard && t != own && writer.resumedBefore(t.began) })
	return loss{
		reason:   fmt.Sprintf("%s; on the disks of %v; held by the running nodes of %v", choice, disks, up),
		required: len(disks) >= majority || len(up) > 0,
		race:     holdings[chosen].resumedBefore(at) || overtaken,
	}
}
