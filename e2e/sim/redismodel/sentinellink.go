package redismodel

import (
	"fmt"
	"strings"
	"time"
)

// link holds a sentinel's command and Pub/Sub connections to an instance.
type link struct {
	cc, pc       *conn
	disconnected bool
	pending      int
	reconnectAt  time.Time // last attempt
	ccSince      time.Time
	pcSince      time.Time
	pcHeard      time.Time
	// pingWaits is when the oldest PING without a valid reply was sent, or zero.
	pingWaits, lastPing, lastGood, lastPong time.Time
}

// newLink returns a link that acts as if a reply had just arrived (hazard S21).
func newLink(now time.Time) link {
	return link{disconnected: true, pingWaits: now, lastGood: now, lastPong: now}
}

// line tracks the pending commands of one connection.
type line struct {
	of        *monitored
	pubsub    bool
	expect    []func(value)
	onMessage func(value)
}

func (l *line) answer(v value) {
	if len(l.expect) == 0 {
		if l.onMessage != nil {
			l.onMessage(v)
		}
		return
	}
	f := l.expect[0]
	l.expect = l.expect[1:]
	if !l.pubsub {
		l.of.pending--
	}
	if f != nil {
		f(v)
	}
}

// send sends a command and passes the reply to f, which may be nil.
func (i *monitored) send(f func(value), args ...string) {
	i.cc.state.(*line).expect = append(i.cc.state.(*line).expect, f)
	i.pending++
	i.cc.send(args)
}

// broken records that c was closed.
func (i *monitored) broken(c *conn) {
	switch c {
	case i.cc:
		i.cc, i.pending = nil, 0
	case i.pc:
		i.pc = nil
	default:
		return
	}
	i.disconnected = true
}

// closeConn closes a connection from this side.
func (i *monitored) closeConn(c *conn) {
	if c == nil {
		return
	}
	i.broken(c)
	c.close()
}

// reconnect opens missing connections, at most once a second.
func (s *sentinel) reconnect(i *monitored) {
	now := time.Now()
	if !i.disconnected || i.addr.Port == 0 || now.Sub(i.reconnectAt) < pingPeriod {
		return
	}
	i.reconnectAt = now
	if i.cc == nil {
		i.cc = s.p.dial(i.addr, s.secure)
		i.cc.state = &line{of: i}
		i.pending, i.ccSince = 0, now
		s.introduce(i, "cmd", func(args ...string) { i.send(nil, args...) })
		s.ping(i)
	}
	if i.kind != rolePeer && i.pc == nil {
		i.pc = s.p.dial(i.addr, s.secure)
		l := &line{of: i, pubsub: true}
		i.pc.state = l
		i.pcSince, i.pcHeard = now, now
		say := func(args ...string) {
			l.expect = append(l.expect, nil)
			i.pc.send(args)
		}
		s.introduce(i, "pubsub", say)
		say("SUBSCRIBE", helloChannel)
		l.onMessage = func(v value) { s.handleMessage(i, v) }
	}
	i.disconnected = false
}

// introduce sends AUTH, if a password is set, and CLIENT SETNAME.
func (s *sentinel) introduce(i *monitored, what string, say func(...string)) {
	user, password := s.peerUser, s.peerPassword
	switch {
	case i.kind != rolePeer:
		user, password = i.group().user, i.group().password
	case password == "":
		user, password = "", s.conf.get("requirepass", "")
	}
	if password != "" {
		say(authCommand(user, password)...)
	}
	say("CLIENT", "SETNAME", fmt.Sprintf("sentinel-%.8s-%s", s.myID, what))
}

// group returns the master that i belongs to.
func (i *monitored) group() *monitored {
	if i.kind == roleMaster {
		return i
	}
	return i.master
}

// periodic sends PING, INFO and hello when they are due.
func (s *sentinel) periodic(i *monitored) {
	if i.disconnected || i.pending >= maxPending {
		return
	}
	now := time.Now()
	every := infoPeriod
	if i.kind == roleReplica && (i.master.oDown || i.master.failing || i.linkDownFor != 0) {
		every = time.Second
	}
	if i.kind != rolePeer && (i.infoAt.IsZero() || now.Sub(i.infoAt) > every) {
		i.send(func(v value) {
			if v.kind == bulk {
				s.processInfo(i, v.text)
			}
		}, "INFO")
	}
	if i.cc == nil { // closed by a reply handler
		return
	}
	period := min(i.group().downAfter, pingPeriod)
	if now.Sub(i.lastPong) > period && now.Sub(i.lastPing) > period/2 {
		s.ping(i)
	}
	if now.Sub(i.lastHelloSent) > publishPeriod {
		s.sendHello(i)
	}
}

func (s *sentinel) ping(i *monitored) {
	now := time.Now()
	i.lastPing = now
	if i.pingWaits.IsZero() {
		i.pingWaits = now
	}
	i.send(func(v value) { s.pong(i, v) }, "PING")
}

// pong handles a PING reply. LOADING and MASTERDOWN count as valid, but an authentication error
// does not (hazard S8).
func (s *sentinel) pong(i *monitored, v value) {
	now := time.Now()
	if v.kind != simple && v.kind != failure {
		return
	}
	if strings.HasPrefix(v.text, "PONG") || strings.HasPrefix(v.text, "LOADING") || strings.HasPrefix(v.text, "MASTERDOWN") {
		i.lastGood, i.pingWaits = now, time.Time{}
		if strings.HasPrefix(v.text, "PONG") {
			i.rebooted = false
		}
	}
	i.lastPong = now
}
