package redismodel

import (
	"maps"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// masterLink is a replica's connection to its master.
type masterLink struct {
	c     *conn
	phase linkPhase
	// lastSeen is when data last arrived. downSince is when the link went down, or zero if it has not
	// been up since the server started or was last a master.
	lastSeen, downSince time.Time
	// expect lists the handshake commands that await a reply.
	expect []string
	// cached is true if the server may attempt a partial resync.
	cached bool
	full   bool // a full sync is being received
	// unapplied is the part of the stream that waits for a load or for CLIENT PAUSE ALL. It is lost with the link.
	unapplied []piece
}

type linkPhase int

const (
	linkNone linkPhase = iota
	linkConnect
	linkConnecting
	linkHandshake
	linkSync
	linkUp
)

// String returns the state as shown by ROLE.
func (l linkPhase) String() string {
	return [...]string{"none", "connect", "connecting", "handshake", "sync", "connected"}[l]
}

func (s *server) replicaOf(host, port string) value {
	if s.cluster != nil {
		return fail("ERR REPLICAOF not allowed in cluster mode.")
	}
	if strings.EqualFold(host, "no") && strings.EqualFold(port, "one") {
		if s.master != (fleet.Addr{}) {
			s.promote()
		}
		return ok()
	}
	to := fleet.Addr{Host: host, Port: atoi(port)}
	if to.Port < 0 || to.Port > 65535 {
		return fail("ERR Invalid master port")
	}
	if s.master == to {
		return status("OK Already connected to specified master")
	}
	s.follow(to)
	return ok()
}

// promote makes the replica a master. The other replicas can continue with a partial resync, if it has synced
// since it started.
func (s *server) promote() {
	s.p.w.trace(s.p.name, "master mode enabled at offset %d, from replid %.8s", s.offset, s.replid)
	s.master = fleet.Addr{}
	s.hangLink()
	s.link = masterLink{}
	s.shift(s.p.hex40())
	s.dropReplicas()
	s.selected = false
}

// follow makes the server a replica of another one.
func (s *server) follow(to fleet.Addr) {
	s.p.w.trace(s.p.name, "follows %s from offset %d of %.8s", to, s.offset, s.replid)
	wasMaster := s.master == (fleet.Addr{})
	next := masterLink{downSince: s.link.downSince, cached: s.link.cached || wasMaster}
	if s.link.phase == linkUp {
		next.downSince = time.Now()
	}
	s.hangLink()
	s.master = to
	s.unblock()
	s.link = next
	s.connect()
}

// hangLink closes the connection to the master, if there is one.
func (s *server) hangLink() {
	if c := s.link.c; c != nil {
		s.link.c = nil
		c.close()
	}
}

func (s *server) connect() {
	if s.loading() { // masterCron connects afterwards
		s.link.phase = linkConnect
		return
	}
	s.link.phase, s.link.lastSeen = linkConnecting, time.Now()
	s.link.c = s.p.dial(s.master, s.yes("tls-replication"))
}

// linkOpened begins the handshake.
func (s *server) linkOpened() {
	s.link.phase, s.link.lastSeen = linkHandshake, time.Now()
	s.sendHandshake("PING")
}

// sendHandshake sends one command of the handshake.
func (s *server) sendHandshake(args ...string) {
	s.link.expect = append(s.link.expect, strings.ToUpper(args[0]))
	s.link.c.send(args)
}

func (s *server) linkLost() {
	wasUp := s.link.phase == linkUp
	s.p.w.trace(s.p.name, "link to master %s lost (%s)", s.master, s.link.phase)
	s.link.c, s.link.expect, s.link.unapplied, s.link.full = nil, nil, nil, false
	s.link.phase = linkConnect
	if wasUp {
		s.link.downSince = time.Now()
		s.link.cached = true
		s.connect() // masterCron retries if this fails
	}
}

// retryLink abandons this connection attempt. masterCron starts the next one.
func (s *server) retryLink() {
	s.hangLink()
	s.linkLost()
}

// fromMaster handles a handshake reply, a snapshot or a replicated command.
func (s *server) fromMaster(m message) {
	s.link.lastSeen = time.Now()
	switch m := m.(type) {
	case value:
		s.answered(m)
	case snapshot:
		s.load(m)
	case piece:
		s.link.unapplied = append(s.link.unapplied, m)
		s.resumeStream()
	}
}

// resumeStream applies the commands that the master has sent, unless they must wait.
func (s *server) resumeStream() {
	for len(s.link.unapplied) > 0 && s.p.running && !s.loading() && !s.pausesAll() {
		next := s.link.unapplied[0]
		s.link.unapplied = s.link.unapplied[1:]
		s.stream(next)
	}
}

func (s *server) answered(v value) {
	if len(s.link.expect) == 0 {
		return
	}
	asked := s.link.expect[0]
	s.link.expect = s.link.expect[1:]
	switch {
	case asked == "PING":
		s.continueHandshake(v)
	case asked == "AUTH" && v.kind == failure:
		s.p.w.trace(s.p.name, "unable to AUTH to master: %s", v.text)
		s.retryLink()
	case asked == "PSYNC":
		s.synced(v)
	}
}

// continueHandshake continues the handshake after the reply to PING, which may be NOAUTH.
func (s *server) continueHandshake(v value) {
	if v.kind == failure && !strings.HasPrefix(v.text, "NOAUTH") {
		s.retryLink()
		return
	}
	if s.set["masterauth"] != "" {
		s.sendHandshake(authCommand(s.set["masteruser"], s.set["masterauth"])...)
	}
	own := s.announced()
	s.sendHandshake("REPLCONF", "listening-port", strconv.Itoa(own.Port))
	if s.set["replica-announce-ip"] != "" {
		s.sendHandshake("REPLCONF", "ip-address", own.Host)
	}
	s.sendHandshake("REPLCONF", "capa", "eof", "capa", "psync2")
	if s.link.cached {
		s.sendHandshake("PSYNC", s.replid, strconv.FormatInt(s.offset+1, 10))
	} else {
		s.sendHandshake("PSYNC", "?", "-1")
	}
}

// announced returns the address that the server advertises.
func (s *server) announced() fleet.Addr {
	own := s.p.addr
	if host := s.set["replica-announce-ip"]; host != "" {
		own.Host = host
	}
	if port := atoi(s.set["replica-announce-port"]); port > 0 {
		own.Port = port
	}
	return own
}

// synced handles the reply to PSYNC.
func (s *server) synced(v value) {
	words := strings.Fields(v.text)
	switch {
	case v.kind == simple && len(words) == 3 && words[0] == "FULLRESYNC":
		s.link.phase, s.link.full = linkSync, true
	case v.kind == simple && len(words) > 0 && words[0] == "CONTINUE":
		if len(words) == 2 && words[1] != s.replid {
			s.shift(words[1])
			s.dropReplicas()
		}
		s.openBacklog()
		s.up()
	default:
		s.p.w.trace(s.p.name, "PSYNC refused: %s", v.text)
		s.retryLink()
	}
}

func (s *server) up() {
	s.link.phase, s.link.cached = linkUp, true
	s.sendAck()
}

// load replaces the dataset with a snapshot.
func (s *server) load(snap snapshot) {
	s.p.w.trace(s.p.name, "loads %d keys of %.8s at %d from %s", len(snap.data), snap.replid, snap.offset, s.master)
	if err := s.p.w.disk.replace(s.rdbPath(), snap.file); err != nil {
		s.p.w.trace(s.p.name, "cannot keep the snapshot: %v", err)
		s.retryLink()
		return
	}
	s.stopAOF()
	s.kill(saves)
	s.link.cached = false // a partial resync was possible until now
	s.dropReplicas()
	s.data = maps.Clone(snap.data)
	from := s.link.c
	s.beginLoading(func() { s.loaded(snap, from) })
}

// loaded completes a full sync and restarts the AOF. Until the rewrite finishes, a restart would
// load the previous AOF.
func (s *server) loaded(snap snapshot, from *conn) {
	s.adopt(snap.replid, snap.offset)
	if s.link.cached = true; s.link.c == from {
		s.link.full = false
		s.up()
	}
	if s.yes("appendonly") {
		if err := s.startAOF(); err != nil {
			s.p.end(Exit{Status: 1, Reason: "this replica instance finished the synchronization with its master, but the AOF can't be turned on"})
		}
	}
}

// stream applies one replicated command. Even one that fails advances the offset, and is acknowledged.
func (s *server) stream(pc piece) {
	if s.panics(pc.args) {
		return
	}
	switch failed := s.rejects && isData(pc.args[0]) || !s.apply(pc.args); {
	case failed && s.exitsOnError():
		s.p.end(Exit{Signal: syscall.SIGABRT, Reason: "This replica panicked sending an error to its master"})
		return
	case failed:
		s.stats.rejected++
	case isData(pc.args[0]):
		s.aof.write(s, pc.args)
	}
	next := s.append(pc.args, size(s.set["repl-backlog-size"]))
	s.pass(next)
	s.cluster.streamed()
	if strings.EqualFold(pc.args[0], "REPLCONF") {
		s.sendAck()
	}
}

func (s *server) exitsOnError() bool {
	behavior := s.set["propagation-error-behavior"]
	return behavior == "panic" || behavior == "panic-on-replicas" && s.yes("replica-read-only")
}

func isData(name string) bool { return commandFlags[strings.ToUpper(name)]&writes != 0 }

func (s *server) sendAck() {
	if s.link.c != nil {
		s.link.c.send([]string{"REPLCONF", "ACK", strconv.FormatInt(s.offset, 10)})
	}
}

// masterCron keeps the link to the master alive, or reconnects.
func (s *server) masterCron() {
	if s.master == (fleet.Addr{}) {
		return
	}
	switch silent := time.Since(s.link.lastSeen) > s.seconds("repl-timeout"); {
	case s.link.c != nil && silent:
		s.p.w.trace(s.p.name, "master %s timed out", s.master)
		s.retryLink()
	case s.link.c == nil:
		s.connect()
	case s.link.phase == linkUp:
		s.sendAck()
	}
}
