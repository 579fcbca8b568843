package relay

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	// barrierLane is the linkKey.lane of the barrier's own link, which WAIT blocks.
	barrierLane = -1
	// waitMillis is the timeout of WAIT. The next round then shows whether the in-sync set has changed.
	waitMillis = "20"
	// stalledAfter is how long a reply may be held before new commands wait in the proxy, where they cannot become in doubt.
	stalledAfter = 250 * time.Millisecond
	// maxOpenRounds limits the unconfirmed rounds that are remembered. A later round covers an earlier one.
	maxOpenRounds = 256

	notConfirming = "the master cannot confirm writes with its in-sync replicas; see redfleet status"
)

// confirmations is the state of a relay whose group is synchronous.
type confirmations struct {
	// synchronous is set while replies are held, and configured while the group's record asks for that. The record can
	// be outdated, so the master's note is enough to begin, and holding ends only when neither asks for it.
	synchronous, configured bool
	barriers                []*barrier
	heldBytes               int
	pausedLinks             []*link
}

// barrier confirms the held replies of one server, in rounds. A round writes to the replication stream, waits for the
// replicas, and then reads which of them must have that write and which do. One round serves all clients.
type barrier struct {
	server *server
	link   *link
	// links lists the links with held replies.
	links []*link
	// round is the number of the last round, which began at startedAt. open has those that are not confirmed yet.
	round     uint64
	startedAt time.Time
	open      []openRound
	// replID is the server's replication ID in the last round that could confirm, and usable is set if that was the latest
	// round. The ID changes with each restart and promotion.
	replID string
	usable bool
	// misses counts the rounds since the last one that confirmed anything.
	misses int
	// wanted is set if a command is waiting for the barrier to become usable.
	wanted bool
	// note is parsed from users, the last reply to ACL USERS.
	note  insync.Note
	users []byte
}

type openRound struct {
	number uint64
	offset int64
}

func (r *Relay) barrierOf(s *server) *barrier {
	if s.barrier == nil {
		s.barrier = &barrier{server: s}
		r.barriers = append(r.barriers, s.barrier)
	}
	return s.barrier
}

// admit reports whether a request may be sent on l, and if so binds l to the master that has to confirm its reply.
func (l *link) admit(r *request) bool {
	if !l.servesWritePort() || r.is(subscribes) {
		return true
	}
	if !l.relay.synchronous {
		l.relay.needsRefresh = l.relay.needsRefresh || !l.relay.levelKnown
		return l.relay.levelKnown
	}
	b := l.relay.barrierOf(l.server)
	if !b.usable || b.link.closed || b.heldFor(l.relay.now) > stalledAfter {
		b.wanted, l.relay.needsRefresh = true, true
		return false
	}
	l.ReplID = b.replID
	return true
}

// carriesBarrier reports whether connected clients depend on the link. At maxclients it could not be opened again.
func (l *link) carriesBarrier() bool {
	return l.relay.synchronous && l.relay.HasClients() && l.server.barrier != nil && l.server.barrier.link == l
}

// heldFor returns how long the first link with held replies has been waiting.
func (b *barrier) heldFor(now time.Time) time.Duration {
	if len(b.links) == 0 || b.links[0].closed {
		return 0
	}
	return now.Sub(b.links[0].held.replies[0].arrivedAt)
}

// stopHolding releases the replies of the master with this replication ID, and holds no more.
func (r *Relay) stopHolding(replID string) {
	r.synchronous, r.work.changed = false, true
	for _, l := range r.links.all() {
		if len(l.held.replies) > 0 && l.ReplID != replID {
			l.close()
		}
		l.ReplID = ""
	}
	for _, b := range r.barriers {
		b.release(math.MaxUint64)
		b.usable = false
	}
}

// startRounds starts a round on each server that needs one and has none running.
func (r *Relay) startRounds() {
	r.resumeLinks()
	for _, b := range r.barriers {
		b.release(0)
		switch {
		case len(b.links) == 0 && !b.wanted:
		case b.link != nil && !b.link.closed && b.link.head != nil:
		case b.misses > 1 && r.now.Sub(b.startedAt) < retryInterval: // WAIT also counts replicas outside the set
		default:
			b.start(r)
		}
	}
}

func (b *barrier) start(r *Relay) {
	as, ok := r.internalLogin()
	if !ok {
		return
	}
	l := r.sharedLink(linkKey{server: b.server, login: as, secure: r.tls.secure, lane: barrierLane})
	if l != b.link { // it may reach another process
		b.link, b.usable, b.open = l, false, nil
	}
	if l == nil || !l.ready {
		b.wanted = b.wanted && l != nil
		return
	}
	b.round, b.startedAt, b.wanted = b.round+1, r.now, false
	replicas := 0
	if b.usable {
		replicas = len(b.note.Barrier.Replicas)
	}
	var written bool
	var offset int64
	var master insync.Server
	on := func(handle func(reply []byte), command ...string) {
		l.sendInternal(resp.Command(command...)).finish = func(reply []byte) []byte { handle(reply); return nil }
	}
	// Only a new write proves that the replicas still follow this master. A message works at maxmemory, and needs no fsync.
	on(func(reply []byte) { written = !resp.Failed(reply) }, "SPUBLISH", redis.WaitChannel, "")
	on(func(reply []byte) { offset = masterOffset(reply) }, "ROLE")
	l.sendInternal(resp.Command("WAIT", strconv.Itoa(replicas), waitMillis))
	on(func(reply []byte) { master = redis.ParseInSync(resp.Text(reply)) }, "INFO", "stats", "replication")
	on(func(reply []byte) {
		if written && offset > 0 {
			b.open = append(b.open[:min(len(b.open), maxOpenRounds-1)], openRound{b.round, offset})
		}
		master.Note = b.parseNote(reply)
		b.finish(r, master)
	}, "ACL", "USERS")
}

// masterOffset returns the offset in a master's reply to ROLE, or 0.
func masterOffset(reply []byte) (offset int64) {
	if items := resp.Items(reply); len(items) > 1 && resp.Text(items[0]) == "master" {
		offset, _ = strconv.ParseInt(resp.Text(items[1]), 10, 64)
	}
	return offset
}

func (b *barrier) parseNote(reply []byte) insync.Note {
	if !bytes.Equal(reply, b.users) {
		var users []string
		for _, item := range resp.Items(reply) {
			users = append(users, resp.Text(item))
		}
		b.note, b.users = insync.FindNote(users), slices.Clone(reply)
	}
	return b.note
}

// finish releases the replies that a round has confirmed.
func (b *barrier) finish(r *Relay, master insync.Server) {
	lowered := !r.configured && !r.route.Synchronous
	if lowered && master.Master && master.Note.RunID == "" {
		r.stopHolding(master.ReplID)
	}
	confirmed, usable := insync.Confirmed(master)
	r.work.changed = r.work.changed || usable && !b.usable
	b.usable, b.misses = usable, b.misses+1
	if !usable {
		return
	}
	if master.ReplID != b.replID {
		b.replID, b.open, b.misses = master.ReplID, nil, 0
		for _, l := range r.links.all() {
			if l.server == b.server && l.ReplID != "" && l.ReplID != b.replID && l.head != nil {
				l.close() // its commands may have run on data that has been replaced since
			}
		}
	}
	for ; len(b.open) > 0 && b.open[0].offset <= confirmed; b.open = b.open[1:] {
		b.misses = 0
		b.release(b.open[0].number)
	}
}

// release handles the replies that arrived before a round began, and forgets the links that have none left.
func (b *barrier) release(round uint64) {
	b.links = slices.DeleteFunc(b.links, func(l *link) bool {
		if !l.closed && l.held.replies[0].round <= round {
			l.release(round)
		}
		return len(l.held.replies) == 0
	})
}
