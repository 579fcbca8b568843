package proxy

import (
	"bytes"
	"crypto/tls"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/fdpack"
	"github.com/redfleet/redfleet/proxy/poll"
	"github.com/redfleet/redfleet/proxy/relay"
)

// will is the state handed over to the proxy's next run. It refers to sockets by index. It contains
// passwords and is never written to disk. Gob is binary-safe and ignores fields from other
// versions.
type will struct {
	Listeners map[string]uint64
	Groups    []heirloom
}

type heirloom struct {
	Route   fleet.Route
	Knew    discovery.Knowledge
	Clients relay.Frozen
}

// estate is the handover state with its unclaimed sockets.
type estate struct {
	will
	sockets []int
	claimed int
	states  map[uint64]*tls.Conn
}

// TLSHandover passes TLS connections to the next Run in the same process; their state cannot be passed to another one.
type TLSHandover struct {
	// Enabled is set before Options.Replace is closed, if the next Run can be in this process.
	Enabled bool
	// states is keyed by socket index.
	states map[uint64]*tls.Conn
}

// Pending reports whether there are connections that only this process can continue.
func (h *TLSHandover) Pending() bool { return len(h.states) > 0 }

// settleIn is how long a handover waits for pending replies.
const settleIn = 3 * time.Second

// bequeath stops all groups and packs their sockets and state for the next run.
func (p *proxy) bequeath(keepTLS bool) (*os.File, error) {
	e := estate{will: will{Listeners: map[string]uint64{}, Groups: make([]heirloom, len(p.groups))}}
	var mu sync.Mutex
	p.TLS.states = map[uint64]*tls.Conn{}
	keep := func(fd int, state *tls.Conn) uint64 {
		mu.Lock()
		defer mu.Unlock()
		if state != nil {
			p.TLS.states[uint64(len(e.sockets))] = state
		}
		e.sockets = append(e.sockets, fd)
		return uint64(len(e.sockets) - 1)
	}
	p.publisher.finish()
	listeners := []*listener{p.web}
	for _, g := range p.groups {
		for _, d := range g.doors {
			if d.listener != nil {
				listeners = append(listeners, d.listener)
			}
		}
	}
	for _, l := range listeners {
		if fd, err := poll.Duplicate(l.Listener); err == nil { // otherwise the next run opens a new listener
			e.Listeners[l.name] = keep(fd, nil)
		}
		l.close()
	}
	var all sync.WaitGroup
	for i, g := range p.groups {
		all.Go(func() {
			if keepTLS {
				g.relay.KeepTLS()
			}
			clients := g.relay.Freeze(settleIn, func(s poll.Socket) uint64 { return keep(s.Detach(), poll.TLSState(s)) })
			e.Groups[i] = heirloom{g.route, g.watcher.Knowledge(), clients}
			g.stop()
		})
	}
	all.Wait()
	var note bytes.Buffer
	err := gob.NewEncoder(&note).Encode(e.will)
	packed, failed := fdpack.Pack(note.Bytes(), e.sockets)
	if err := errors.Join(err, failed); err != nil {
		return nil, fmt.Errorf("could not hand over the client connections, so they were closed: %w", err)
	}
	return packed, nil
}

// inherit unpacks the result of bequeath. On error it closes the sockets, and clients must
// reconnect.
func inherit(packed *os.File, log logrus.FieldLogger) *estate {
	e := &estate{}
	if packed == nil {
		return e
	}
	note, sockets, err := fdpack.Open(packed)
	if e.sockets = sockets; err == nil && note != nil {
		err = gob.NewDecoder(bytes.NewReader(note)).Decode(&e.will)
	}
	if err != nil {
		log.WithError(err).Error("cannot take over the connections of the previous proxy run; closing them")
		e.close()
	}
	return e
}

func (e *estate) group(route fleet.Route) heirloom {
	for _, g := range e.Groups {
		if g.Route.GroupID == route.GroupID && g.Route.Group == route.Group {
			e.claimed += len(g.Clients.Sessions)
			return g
		}
	}
	return heirloom{}
}

// claim converts the socket at index place with of. Each socket can be claimed once.
func claim[T any](e *estate, place uint64, of func(*os.File) (T, error)) (made T) {
	if place < uint64(len(e.sockets)) && e.sockets[place] >= 0 {
		f := os.NewFile(uintptr(e.sockets[place]), "inherited")
		defer f.Close()
		e.sockets[place] = -1
		made, _ = of(f) // treat a failure as a closed socket
	}
	return made
}

func (e *estate) conn(place uint64) net.Conn {
	return poll.Resume(e.states[place], claim(e, place, net.FileConn))
}

func (e *estate) listener(name string) net.Listener {
	if place, ok := e.Listeners[name]; ok {
		return claim(e, place, net.FileListener)
	}
	return nil
}

// taken summarizes the handover for the startup event.
func (e *estate) taken() string {
	if len(e.Listeners) == 0 {
		return "no connections to take over"
	}
	return fmt.Sprintf("connections taken over from the previous run: %d", e.claimed)
}

// close closes all unclaimed sockets.
func (e *estate) close() {
	for place := range e.sockets {
		claim(e, uint64(place), func(*os.File) (none struct{}, _ error) { return none, nil })
	}
	*e = estate{}
}
