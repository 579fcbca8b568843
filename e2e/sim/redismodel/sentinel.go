package redismodel

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Timing constants from sentinel.c in Redis 7.0.
const (
	pingPeriod      = time.Second
	infoPeriod      = 10 * time.Second
	askPeriod       = time.Second
	publishPeriod   = 2 * time.Second
	minReconnect    = 15 * time.Second
	tiltTrigger     = 2 * time.Second
	tiltPeriod      = 30 * time.Second
	reconfTimeout   = 10 * time.Second
	electionTimeout = 10 * time.Second
	maxDesync       = time.Second
	maxPending      = 100
	replicaWait     = 4 * publishPeriod
)

// sentinel models redis-sentinel.
type sentinel struct {
	frontend
	conf  *conf
	myID  string
	epoch uint64
	// announce is the address sent in hello messages.
	announce fleet.Addr
	// peerUser and peerPassword are sentinel-user and sentinel-pass.
	peerUser, peerPassword string
	// secure is tls-replication, which applies to all outgoing connections.
	secure bool

	masters []*monitored

	lastTick  time.Time
	tilt      bool
	tiltSince time.Time
}

// role is the kind of a monitored instance.
type role int

const (
	roleMaster role = iota
	roleReplica
	rolePeer
)

func (r role) String() string { return [...]string{"master", "slave", "sentinel"}[r] }

// monitored is a sentinel's view of a master, replica or peer.
type monitored struct {
	kind   role
	name   string // masters only
	addr   fleet.Addr
	runID  string
	master *monitored // replicas and peers only
	link

	sDown, oDown           bool
	sDownSince, oDownSince time.Time
	lastHelloSent          time.Time // last acknowledged PUBLISH
	lastHello              time.Time // peers only
	infoAt                 time.Time
	reported               role
	reportedAt             time.Time

	masterState
	followerState
	peerState
}

type masterState struct {
	replicas, peers []*monitored
	quorum          int
	downAfter       time.Duration
	failoverTimeout time.Duration
	parallelSyncs   int
	user, password  string
	rebootDownAfter time.Duration
	rebooted        bool
	rebootSince     time.Time
	// renamed maps commands, in upper case, to the names that are sent instead.
	renamed map[string]string

	configEpoch uint64
	voted       string // the ID that this sentinel voted for
	votedEpoch  uint64

	failing       bool
	forced        bool
	failoverEpoch uint64
	phase         failoverPhase
	phaseSince    time.Time
	failoverStart time.Time
	promoted      *monitored
}

// followerState holds the fields specific to replicas.
type followerState struct {
	linkDownFor  time.Duration // from INFO; negative if the link was never up
	linkOK       bool
	priority     int
	following    fleet.Addr
	followingAt  time.Time
	offset       int64
	isPromoted   bool
	reconfSent   bool
	reconfInprog bool
	reconfDone   bool
	reconfSentAt time.Time
}

type peerState struct {
	reportsDown bool
	answeredAt  time.Time // is-master-down-by-addr
	leader      string
	leaderEpoch uint64
}

func newSentinel(p *Process, c *conf) body {
	return &sentinel{frontend: newFrontend(p), conf: c, secure: c.get("tls-replication", "") == "yes"}
}

func (s *sentinel) boot() error {
	if err := s.loadACL(s.conf); err != nil {
		return err
	}
	if err := s.p.w.disk.writable(s.conf.path); err != nil {
		return fmt.Errorf("sentinel config file %s is not writable: %w", s.conf.path, err)
	}
	if err := s.load(); err != nil {
		return err
	}
	s.lastTick = time.Now()
	s.flush()
	s.p.w.trace(s.p.name, "sentinel %.8s starts at epoch %d", s.myID, s.epoch)
	s.p.after(s.tickTime(), s.tick)
	return nil
}

// newMonitored returns an instance whose timers all start now.
func (s *sentinel) newMonitored(kind role, addr fleet.Addr, master *monitored) *monitored {
	now := time.Now()
	mo := &monitored{kind: kind, addr: addr, master: master, reported: kind, reportedAt: now}
	mo.link = newLink(now)
	mo.lastHelloSent, mo.lastHello = now, now
	mo.answeredAt = now
	mo.followingAt = now
	mo.priority = 100
	mo.phaseSince = now
	return mo
}

// tickTime returns a random interval, which desynchronizes the sentinels.
func (s *sentinel) tickTime() time.Duration {
	return time.Second / time.Duration(10+s.p.random.IntN(10))
}

// tick models sentinelTimer, which runs 10 to 19 times a second.
func (s *sentinel) tick() {
	s.checkTilt()
	for _, m := range slices.Clone(s.masters) {
		s.handle(m)
		for _, r := range slices.Clone(m.replicas) {
			s.handle(r)
		}
		for _, peer := range slices.Clone(m.peers) {
			s.handle(peer)
		}
		if m.phase == phaseUpdateConfig {
			s.switchToPromoted(m)
		}
	}
	s.p.after(s.tickTime(), s.tick)
}

// checkTilt enters TILT mode after a stall or a clock jump (hazard S16).
func (s *sentinel) checkTilt() {
	now := time.Now()
	if d := now.Sub(s.lastTick); (d < 0 || d > tiltTrigger) && !s.p.w.opt.NoTilt {
		s.tilt, s.tiltSince = true, now
		s.event("+tilt", nil, "#tilt mode entered")
	}
	s.lastTick = now
}

// handle runs the periodic tasks for one instance.
func (s *sentinel) handle(mo *monitored) {
	s.reconnect(mo)
	s.periodic(mo)
	if s.tilt {
		if time.Since(s.tiltSince) < tiltPeriod {
			return
		}
		s.tilt = false
		s.event("-tilt", nil, "#tilt mode exited")
	}
	s.checkSDown(mo)
	if mo.kind != roleMaster {
		return
	}
	s.checkODown(mo)
	if s.startIfNeeded(mo) {
		s.askPeers(mo, true)
	}
	s.advance(mo)
	s.askPeers(mo, false)
}

func (s *sentinel) accepted(c *conn) { s.frontend.accepted(c) }

func (s *sentinel) opened(*conn) {}

func (s *sentinel) closed(c *conn) {
	switch state := c.state.(type) {
	case *session:
		s.leave(state)
	case *line:
		state.of.broken(c)
	}
}

func (s *sentinel) hangUp(client *session) { s.drop(client) }

func (s *sentinel) received(c *conn, m message) {
	switch state := c.state.(type) {
	case *session:
		if args, isCommand := m.([]string); isCommand && len(args) > 0 {
			state.last = time.Now()
			s.command(state, args)
		}
	case *line:
		if v, isReply := m.(value); isReply {
			state.answer(v)
		}
	}
}

func (s *sentinel) terminate() { s.p.end(Exit{Reason: "bye bye"}) }

// event publishes and traces a Sentinel event.
func (s *sentinel) event(name string, mo *monitored, text string) {
	if mo != nil {
		text = mo.describe() + text
	}
	s.p.w.trace(s.p.name, "%s %s", name, text)
	s.publish(name, text)
}

func (mo *monitored) describe() string {
	if mo.kind == roleMaster {
		return fmt.Sprintf("master %s %s %d", mo.name, mo.addr.Host, mo.addr.Port)
	}
	name := mo.addr.String()
	if mo.kind == rolePeer {
		name = mo.runID
	}
	return fmt.Sprintf("%s %s %s %d @ %s %s %d", mo.kind, name, mo.addr.Host, mo.addr.Port,
		mo.master.name, mo.master.addr.Host, mo.master.addr.Port)
}

func (s *sentinel) byName(name string) *monitored {
	for _, m := range s.masters {
		if m.name == name {
			return m
		}
	}
	return nil
}

func byAddr(list []*monitored, addr fleet.Addr) *monitored {
	for _, mo := range list {
		if mo.addr == addr {
			return mo
		}
	}
	return nil
}

// current returns the master address reported to clients, which changes as soon as a replica is
// promoted.
func (mo *monitored) current() fleet.Addr {
	if mo.failing && mo.promoted != nil && mo.phase >= phaseReconf {
		return mo.promoted.addr
	}
	return mo.addr
}
