package redismodel

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// message is a command, a reply or part of a replication stream.
type message any

// conn is one end of an ordered connection. During a partition it retransmits with exponential
// backoff from 0.2 s to 120 s, like Linux TCP.
type conn struct {
	w     *World
	id    int64
	owner *Process // nil for a client
	front *front   // set for a client
	host  string
	port  int
	boots int
	to    fleet.Addr // dialed address
	// service is the dialed port, on both ends. sent counts transmissions.
	service, sent int
	peer          *conn

	protocol   protocol
	open, gone bool
	// out holds unsent messages. last is the latest arrival time so far.
	out     []message
	last    time.Time
	backoff time.Duration
	// packet holds the messages that left at packetAt, with Options.Coalesce.
	packet   *[]message
	packetAt time.Time

	// state is the owner's per-connection data.
	state any
}

// fin is the last message of a connection that was closed.
type fin struct{}

const (
	firstRetry = 200 * time.Millisecond
	lastRetry  = 120 * time.Second
	// synRetry is the initial connect retry interval, which doubles each time.
	synRetry = time.Second
	synTries = 7
)

// dial connects a process to an address; body.opened or body.closed follows.
func (p *Process) dial(to fleet.Addr, useTLS bool) *conn {
	c := p.w.dial(p.host, to)
	if c.owner = p; useTLS {
		c.protocol = encrypted
	}
	p.conns = append(p.conns, c)
	return c
}

func (w *World) dial(from string, to fleet.Addr) *conn {
	w.ids++
	c := &conn{w: w, id: w.ids, host: from, boots: w.host(from).boots, to: to, port: 32768 + int(w.ids%28000), service: to.Port}
	w.syn(c, 0)
	return c
}

// syn makes one connection attempt. Even a refusal requires both directions to be open and the host
// to be up.
func (w *World) syn(c *conn, try int) {
	if c.gone {
		return
	}
	there, ok1 := w.passes(c.host, c.to.Host, c.service, -try)
	back, ok2 := w.passes(c.to.Host, c.host, c.service, -try)
	if !ok1 || !ok2 {
		if try < synTries {
			w.after(synRetry<<try, func() { w.syn(c, try+1) })
			return
		}
		w.after(0, func() { c.fails() })
		return
	}
	w.after(there, func() {
		if c.gone {
			return
		}
		target := w.bound[c.to]
		if target == nil {
			w.after(back, func() { c.fails() })
			return
		}
		protocolVersion, accepted := target.negotiate(c)
		if !accepted {
			w.trace(target.name, "TLS handshake with %s fails", c.host)
			w.after(back, func() { c.fails() })
			return
		}
		w.ids++
		e := &conn{w: w, id: w.ids, owner: target, protocol: protocolVersion, host: c.to.Host, port: c.to.Port, service: c.service,
			boots: w.host(c.to.Host).boots, peer: c, open: true, last: time.Now()}
		c.peer = e
		target.conns = append(target.conns, e)
		target.do(func() { target.body.accepted(e) })
		if protocolVersion != garbled {
			w.after(back, func() { c.opens() })
		}
	})
}

func (c *conn) opens() {
	if c.gone {
		return
	}
	c.open = true
	c.last = time.Now()
	c.pump()
	if c.owner != nil {
		c.do(func() {
			if !c.gone {
				c.owner.body.opened(c)
			}
		})
		return
	}
	c.front.opened()
}

// fails handles a failed dial.
func (c *conn) fails() {
	if c.gone {
		return
	}
	c.drop()
	c.notifyOwner()
}

// notifyOwner notifies the owner that the connection is closed.
func (c *conn) notifyOwner() {
	if c.owner != nil {
		c.do(func() { c.owner.body.closed(c) })
		return
	}
	c.front.closed()
}

// drop forgets this end.
func (c *conn) drop() {
	c.gone, c.open, c.out = true, false, nil
	if c.owner == nil {
		return
	}
	for i, other := range c.owner.conns {
		if other == c {
			c.owner.conns = append(c.owner.conns[:i:i], c.owner.conns[i+1:]...)
			return
		}
	}
}

// send queues a message, or drops it if this end is closed.
func (c *conn) send(m message) {
	if c.gone {
		return
	}
	if c.packet != nil && time.Now().Equal(c.packetAt) {
		*c.packet = append(*c.packet, m)
		return
	}
	c.out = append(c.out, m)
	if len(c.out) == 1 && c.backoff == 0 {
		c.pump()
	}
}

// pump transmits the queued messages or schedules a retry.
func (c *conn) pump() {
	if len(c.out) == 0 || c.peer == nil || c.boots != c.w.host(c.host).boots {
		return
	}
	c.sent++
	delay, ok := c.w.passes(c.host, c.peer.host, c.service, c.sent)
	if !ok {
		c.backoff = min(max(2*c.backoff, firstRetry), lastRetry)
		c.w.after(c.backoff, c.pump)
		return
	}
	c.backoff = 0
	if at := time.Now().Add(delay); at.After(c.last) {
		c.last = at
	}
	packet, peer := c.out, c.peer
	c.w.at(c.last, func() {
		for _, m := range packet {
			peer.arrive(m)
		}
	})
	if c.out = nil; c.w.opt.Coalesce {
		c.packet, c.packetAt = &packet, time.Now()
	}
}

// arrive delivers a message. A host that no longer knows the connection responds with a reset.
func (c *conn) arrive(m message) {
	switch {
	case c.boots != c.w.host(c.host).boots || c.gone:
		if _, last := m.(fin); !last && c.peer != nil && !c.peer.gone && !c.w.host(c.host).off {
			c.peer.reset()
		}
	case m == message(fin{}):
		c.drop()
		c.notifyOwner()
	case c.owner != nil:
		c.witness(m)
		c.do(func() {
			if !c.gone && !c.intercept(m) {
				c.owner.body.received(c, m)
			}
		})
	default:
		c.front.received(m)
	}
}

// reset delivers an RST after the path's delay.
func (c *conn) reset() {
	delay, ok := c.w.passes(c.peer.host, c.host, c.service, -1)
	if !ok {
		return
	}
	c.w.after(delay, func() {
		if !c.gone {
			c.drop()
			c.notifyOwner()
		}
	})
}

// close closes the connection gracefully. Queued messages are still delivered.
func (c *conn) close() {
	if c.gone {
		return
	}
	c.shut()
	c.drop()
}

// shut sends the queued messages and a FIN in the background, as the kernel does after a process
// exits.
func (c *conn) shut() {
	if c.gone || c.peer == nil {
		c.gone = true
		return
	}
	rest := &conn{w: c.w, id: c.id, host: c.host, port: c.port, boots: c.boots, peer: c.peer,
		service: c.service, sent: c.sent, out: c.out, last: c.last, backoff: c.backoff}
	c.gone = true
	rest.out = append(rest.out, fin{})
	rest.pump()
}

// vanish closes this end without notifying the peer.
func (c *conn) vanish() { c.gone, c.out = true, nil }

// remote returns the peer's address.
func (c *conn) remote() fleet.Addr {
	if c.peer == nil {
		return c.to
	}
	return fleet.Addr{Host: c.peer.host, Port: c.peer.port}
}
