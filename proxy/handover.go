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

// handoverState is the state handed over to the proxy's next run. It refers to sockets by index. It contains passwords
// and is never written to disk. It is encoded with gob, which matches fields by their Go names, and ignores type names,
// tags and unknown fields. No field reachable from here may be renamed.
type handoverState struct {
	Listeners map[string]uint64
	Groups    []groupState
}

type groupState struct {
	Route   fleet.Route
	Knew    discovery.State
	Clients relay.Frozen
	// Name is that of the frontend.
	Name string
}

// handover is the handover state with its unclaimed sockets.
type handover struct {
	handoverState
	sockets []int
	claimed int
	tlsClients
}

// tlsClients is the part of a handover that cannot be encoded.
type tlsClients struct {
	// tlsConns is keyed by socket index, and handshakes by group name.
	tlsConns   map[uint64]*tls.Conn
	handshakes map[string]relay.Handshakes
}

// TLSHandover passes TLS connections to the next Run in the same process; their state cannot be passed to another one.
type TLSHandover struct {
	// Enabled is set before Options.Replace is closed, if the next Run can be in this process.
	Enabled bool
	tlsClients
}

// Pending reports whether there are connections that only this process can continue.
func (h *TLSHandover) Pending() bool { return len(h.tlsConns)+len(h.handshakes) > 0 }

// drainTimeout is how long a handover waits for pending replies.
const drainTimeout = 3 * time.Second

// handOver stops all groups and packs their sockets and state for the next run.
func (p *proxy) handOver(keepTLS bool) (*os.File, error) {
	h := handover{handoverState: handoverState{Listeners: map[string]uint64{}, Groups: make([]groupState, len(p.groups))}}
	var mu sync.Mutex
	p.TLS.tlsClients = tlsClients{map[uint64]*tls.Conn{}, map[string]relay.Handshakes{}}
	keep := func(fd int, state *tls.Conn) uint64 {
		mu.Lock()
		defer mu.Unlock()
		if state != nil {
			p.TLS.tlsConns[uint64(len(h.sockets))] = state
		}
		h.sockets = append(h.sockets, fd)
		return uint64(len(h.sockets) - 1)
	}
	p.publisher.finish()
	listeners := []*listener{p.web}
	for _, g := range p.groups {
		for _, e := range g.endpoints {
			if e.listener != nil {
				listeners = append(listeners, e.listener)
			}
		}
	}
	for _, l := range listeners {
		if fd, err := poll.Duplicate(l.Listener); err == nil { // otherwise the next run opens a new listener
			h.Listeners[l.name] = keep(fd, nil)
		}
		l.close()
	}
	var all sync.WaitGroup
	for i, g := range p.groups {
		all.Go(func() {
			if keepTLS {
				g.relay.KeepTLS()
			}
			clients := g.relay.Freeze(drainTimeout, func(s poll.Socket) uint64 { return keep(s.Detach(), poll.TLSState(s)) })
			h.Groups[i] = groupState{g.route, g.watcher.State(), clients, g.name}
			g.stop()
		})
	}
	all.Wait()
	for _, g := range h.Groups {
		if pending := g.Clients.Handshakes(); len(pending) > 0 {
			p.TLS.handshakes[g.Name] = pending
		}
	}
	var encoded bytes.Buffer
	err := gob.NewEncoder(&encoded).Encode(h.handoverState)
	packed, failed := fdpack.Pack(encoded.Bytes(), h.sockets)
	if err := errors.Join(err, failed); err != nil {
		return nil, fmt.Errorf("could not hand over the client connections, so they were closed: %w", err)
	}
	return packed, nil
}

// receiveHandover unpacks the result of handOver. On error it closes the sockets, and clients must reconnect.
func receiveHandover(packed *os.File, log logrus.FieldLogger) *handover {
	h := &handover{}
	if packed == nil {
		return h
	}
	encoded, sockets, err := fdpack.Unpack(packed)
	h.sockets = sockets
	if err == nil && encoded != nil {
		err = gob.NewDecoder(bytes.NewReader(encoded)).Decode(&h.handoverState)
	}
	if err != nil {
		log.WithError(err).Error("cannot take over the connections of the previous proxy run; closing them")
		h.close()
	}
	return h
}

func (h *handover) claimGroup(f frontend) (groupState, relay.Handshakes) {
	for _, g := range h.Groups {
		if g.Route.GroupID == f.route.GroupID && g.Route.Group == f.route.Group && g.Name == f.name {
			pending := h.handshakes[f.name]
			delete(h.handshakes, f.name)
			h.claimed += len(g.Clients.Sessions) + len(pending)
			return g, pending
		}
	}
	return groupState{}, nil
}

// claim converts the socket at index to a connection or listener, or returns zero. Each socket can be claimed once.
func claim[T any](h *handover, index uint64, convert func(*os.File) (T, error)) (socket T) {
	if index < uint64(len(h.sockets)) && h.sockets[index] >= 0 {
		f := os.NewFile(uintptr(h.sockets[index]), "inherited")
		defer f.Close()
		h.sockets[index] = -1
		socket, _ = convert(f) // treat a failure as a closed socket
	}
	return socket
}

func (h *handover) claimConn(index uint64) net.Conn {
	return poll.Resume(h.tlsConns[index], claim(h, index, net.FileConn))
}

func (h *handover) claimListener(name string) net.Listener {
	if index, ok := h.Listeners[name]; ok {
		return claim(h, index, net.FileListener)
	}
	return nil
}

// summary describes the handover for the startup event.
func (h *handover) summary() string {
	if len(h.Listeners) == 0 {
		return "no connections to take over"
	}
	return fmt.Sprintf("connections taken over from the previous run: %d", h.claimed)
}

// close closes all unclaimed sockets.
func (h *handover) close() {
	for index := range h.sockets {
		claim(h, uint64(index), func(*os.File) (none struct{}, _ error) { return none, nil })
	}
	for _, pending := range h.handshakes {
		pending.Close()
	}
	*h = handover{}
}
