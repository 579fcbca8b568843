package redismodel

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// replica is a master's view of a replica.
type replica struct {
	client *session
	addr   fleet.Addr // announced address
	state  replicaState
	// acked and ackedAt are its last REPLCONF ACK.
	acked   int64
	ackedAt time.Time
	// buffer holds the stream since the replica's snapshot. streams is true once it is flushed and
	// commands are sent directly.
	buffer  []piece
	streams bool
	// unread counts the bytes sent since the replica froze.
	unread int
}

type replicaState int

const (
	replicaKnown replicaState = iota // sent REPLCONF but no PSYNC yet
	replicaWaits                     // for a snapshot
	replicaLoads                     // receiving a snapshot
	replicaOnline
)

// snapshot is a dataset in a full sync.
type snapshot struct {
	data   map[string]string
	file   []byte
	replid string
	offset int64
}

const pingText = "PING"

func (s *server) replconf(client *session, args []string) (value, bool) {
	r := client.replica
	for i := 0; i+1 < len(args); i += 2 {
		switch word, v := strings.ToLower(args[i]), args[i+1]; word {
		case "listening-port", "ip-address":
			if r == nil {
				r = &replica{client: client, addr: fleet.Addr{Host: client.c.remote().Host}}
				client.state(r)
			}
			if word == "ip-address" {
				r.addr.Host = v
			} else {
				r.addr.Port = atoi(v)
			}
		case "ack":
			if r != nil {
				s.acked(r, int64(atoi(v)))
			}
			return value{}, false
		case "getack": // the ACK goes to the server's master, not the caller
			if s.link.phase == linkUp {
				s.sendAck()
			}
			return value{}, false
		case "capa", "version":
		default:
			return fail("ERR Unrecognized REPLCONF option: " + args[i]), true
		}
	}
	return ok(), true
}

// state marks the session as a future replica.
func (s *session) state(r *replica) { s.replica = r }

func (s *server) acked(r *replica, offset int64) {
	r.acked, r.ackedAt, r.unread = max(r.acked, offset), time.Now(), 0
	if r.state == replicaLoads && s.has(feeds) && s.child.exited {
		s.reap(s.child)
	}
	if r.state == replicaOnline && !r.streams {
		s.startStream(r)
	}
	s.wakeWaiting()
}

func (s *server) startStream(r *replica) {
	r.streams = true
	for _, pc := range r.buffer {
		r.client.c.send(pc)
	}
	r.buffer = nil
}

// psync starts a partial resync if possible, and otherwise a full sync.
func (s *server) psync(client *session, replid, next string) (value, bool) {
	switch {
	case s.master != (fleet.Addr{}) && s.link.phase != linkUp:
		return fail("NOMASTERLINK Can't SYNC while not connected with my master"), true
	case s.shutdown != nil:
		return fail("NOMASTERLINK Can't SYNC while failing over"), true
	}
	r := client.replica
	if r == nil {
		r = &replica{client: client, addr: fleet.Addr{Host: client.c.remote().Host}}
		client.replica = r
	}
	if pieces, can := s.since(replid, int64(atoi(next))); can {
		s.p.w.trace(s.p.name, "partial sync of %s from %s", r.addr, next)
		s.stats.partialSyncs++
		r.state, r.streams, r.ackedAt = replicaOnline, true, time.Now()
		s.replicas = append(s.replicas, r)
		client.reply(status("CONTINUE " + s.replid))
		for _, pc := range pieces {
			client.c.send(pc)
		}
		return value{}, false
	}
	s.stats.fullSyncs++
	if !s.active {
		// A new backlog shares no history with any replica.
		s.replid, s.replid2, s.second = s.p.hex40(), noReplID, -1
		s.openBacklog()
	}
	r.state = replicaWaits
	s.replicas = append(s.replicas, r)
	if s.set["repl-diskless-sync"] == "yes" && s.seconds("repl-diskless-sync-delay") > 0 {
		s.p.after(s.seconds("repl-diskless-sync-delay"), s.fullSync)
	} else {
		s.fullSync()
	}
	return value{}, false
}

// fullSync starts a snapshot for all waiting replicas, or leaves that to reap if a child is
// running. The sync ends when the data is sent, not when it is acknowledged, so a replica that
// loses power times out without blocking the others.
func (s *server) fullSync() {
	if s.child != nil || !slices.ContainsFunc(s.replicas, func(r *replica) bool { return r.state == replicaWaits }) {
		return
	}
	snap := snapshot{data: maps.Clone(s.data), file: s.dump(), replid: s.replid, offset: s.offset}
	s.selected = false
	var served []*replica
	for _, r := range s.replicas {
		if r.state != replicaWaits {
			continue
		}
		s.p.w.trace(s.p.name, "full sync of %s: %d keys at %d", r.addr, len(snap.data), snap.offset)
		r.state = replicaLoads
		r.client.reply(status(fmt.Sprintf("FULLRESYNC %s %d", snap.replid, snap.offset)))
		served = append(served, r)
	}
	if !s.yes("repl-diskless-sync") {
		s.fork(feeds, func() { s.sendFile(snap, served) })
		return
	}
	c := &child{work: feeds, done: func() { online(served) }}
	s.spawn(c, func() {
		for _, r := range served {
			r.client.c.send(snap)
			r.ackedAt = time.Now()
		}
		s.p.after(s.lingers(), func() { c.exited = true })
		s.p.after(cronPeriod, func() { s.reap(c) })
	})
}

// sendFile completes a disk-based full sync. The file remains as the master's snapshot, and the
// stream follows it.
func (s *server) sendFile(snap snapshot, served []*replica) {
	err := s.p.w.disk.replace(s.rdbPath(), snap.file)
	for _, r := range served {
		if err != nil {
			s.hangUp(r.client)
			continue
		}
		r.client.c.send(snap)
		r.state, r.ackedAt = replicaOnline, time.Now()
		s.startStream(r)
	}
}

// online marks replicas as online when the child exits. Each stream starts at the next REPLCONF
// ACK.
func online(served []*replica) {
	for _, r := range served {
		r.state, r.ackedAt = replicaOnline, time.Now()
	}
}

// lingers returns how long a full sync's child lives after its last byte. An ACK in that time is
// too early to start the stream, which then waits a second for the next one.
func (s *server) lingers() time.Duration {
	if s.p.random.IntN(4) == 0 {
		return 5 * time.Millisecond
	}
	return 50 * time.Microsecond
}

// feed appends a command to the replication stream.
func (s *server) feed(args []string) {
	if s.master != (fleet.Addr{}) || !s.active && len(s.replicas) == 0 {
		return
	}
	if !s.selected && args[0] != pingText && args[0] != "REPLCONF" {
		s.selected = true
		s.deliver([]string{"SELECT", "0"})
	}
	s.deliver(args)
}

func (s *server) deliver(args []string) {
	pc := s.append(args, size(s.set["repl-backlog-size"]))
	s.pass(pc)
}

// pass sends pc to streaming replicas and buffers it for those still syncing.
func (s *server) pass(pc piece) {
	for _, r := range s.replicas {
		switch {
		case r.streams:
			r.client.c.send(pc)
			if limit, peer := s.p.w.opt.SocketBuffer, r.client.c.peer.owner; limit > 0 && peer != nil && peer.frozen() {
				r.unread += len(pc.text)
				r.streams = r.unread < limit // until its next REPLCONF ACK
			}
		case r.state == replicaLoads, r.state == replicaOnline:
			r.buffer = append(r.buffer, pc)
		}
	}
}

func (s *server) forgetReplica(r *replica) {
	if at := slices.Index(s.replicas, r); at >= 0 {
		s.p.w.trace(s.p.name, "loses replica %s", r.addr)
		s.replicas = slices.Delete(s.replicas, at, at+1)
	}
}

// dropReplicas forces all replicas to reconnect.
func (s *server) dropReplicas() {
	for _, r := range slices.Clone(s.replicas) {
		s.hangUp(r.client)
	}
}

// replicaCron pings the replicas and drops those that timed out.
func (s *server) replicaCron() {
	if period := atoi(s.set["repl-ping-replica-period"]); len(s.replicas) > 0 && s.master == (fleet.Addr{}) && !s.cluster.holdsWrites() &&
		period > 0 && time.Since(s.lastPing) >= time.Duration(period)*time.Second {
		s.lastPing = time.Now()
		s.feed([]string{pingText})
	}
	for _, r := range slices.Clone(s.replicas) {
		sent := r.state == replicaOnline || r.state == replicaLoads && !r.ackedAt.IsZero()
		if sent && time.Since(r.ackedAt) > s.seconds("repl-timeout") {
			s.p.w.trace(s.p.name, "disconnects timed out replica %s", r.addr)
			s.hangUp(r.client)
		}
	}
}

// fewReplicas reports whether min-replicas-to-write is enabled and not met.
func (s *server) fewReplicas() bool {
	least, lag := atoi(s.set["min-replicas-to-write"]), atoi(s.set["min-replicas-max-lag"])
	return least > 0 && lag > 0 && s.goodReplicas() < least
}

// goodReplicas counts the online replicas within min-replicas-max-lag.
func (s *server) goodReplicas() int {
	n := 0
	for _, r := range s.replicas {
		if r.state == replicaOnline && lagOf(r) <= int64(atoi(s.set["min-replicas-max-lag"])) {
			n++
		}
	}
	return n
}

// lagOf returns a replica's lag in whole clock seconds, as Redis computes it.
func lagOf(r *replica) int64 { return time.Now().Unix() - r.ackedAt.Unix() }

// waiting is a client in WAIT.
type waiting struct {
	client *session
	want   int
	offset int64
}

func (s *server) wait(client *session, want int, limit time.Duration) (value, bool) {
	if s.master != (fleet.Addr{}) {
		return fail("ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated."), true
	}
	if n := s.ackedBy(client.wrote); n >= want || client.inMulti {
		return num(int64(n)), true
	}
	w := &waiting{client, want, client.wrote}
	s.waitings = append(s.waitings, w)
	client.waits = true
	s.feed([]string{"REPLCONF", "GETACK", "*"})
	if limit > 0 {
		s.p.after(limit, func() { s.endWait(w) })
	}
	return value{}, false
}

func (s *server) ackedBy(offset int64) int {
	n := 0
	for _, r := range s.replicas {
		if r.state == replicaOnline && r.acked >= offset {
			n++
		}
	}
	return n
}

func (s *server) wakeWaiting() {
	for _, w := range slices.Clone(s.waitings) {
		if s.ackedBy(w.offset) >= w.want {
			s.endWait(w)
		}
	}
}

func (s *server) endWait(w *waiting) {
	at := slices.Index(s.waitings, w)
	if at < 0 {
		return
	}
	s.waitings = slices.Delete(s.waitings, at, at+1)
	w.client.reply(num(int64(s.ackedBy(w.offset))))
	w.client.waits = false
	held := w.client.held
	w.client.held = nil
	for _, args := range held {
		s.command(w.client, args)
	}
}

// unblock disconnects clients in WAIT when the server becomes a replica.
func (s *server) unblock() {
	for _, w := range s.waitings {
		w.client.reply(fail("UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"))
		s.hangUp(w.client)
	}
	s.waitings = nil
}
