package relay

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// maxSamples limits the samples that run at the same time.
	maxSamples = 8
	// maxSampled limits a sample's links, and its clients that have disconnected. Further clients are added up.
	maxSampled = 20_000
)

// sample counts the traffic of the sessions. Nothing is counted while no sample runs.
type sample struct {
	usage map[*session]*usage
	// clients has totals in place of rates.
	clients traffic.Clients
	keys    traffic.KeySampler
	links   map[string][]string
}

type usage struct {
	commands, bytesIn, bytesOut int
	// calls counts the commands by name.
	calls map[string]int
}

// Sample counts the traffic for a while, and returns the n busiest clients and keys. It returns false if too many
// samples are running, or if ctx or the relay ends first.
func (r *Relay) Sample(ctx context.Context, window time.Duration, n int) (_ traffic.ProxySample, ok bool) {
	sm := &sample{usage: map[*session]*usage{}, clients: traffic.Clients{}, links: map[string][]string{}}
	var began, ended time.Time
	var before, after *traffic.Sessions
	r.call(func() {
		if len(r.samples) < maxSamples {
			r.samples, began = append(r.samples, sm), r.now
			before = r.examineSessions()
			for _, l := range r.links.all() {
				sm.addLink(l)
			}
		}
	})
	if began.IsZero() {
		return traffic.ProxySample{}, false
	}
	err := ctxtime.Sleep(ctx, window)
	r.call(func() {
		r.samples, ended = slices.DeleteFunc(r.samples, func(other *sample) bool { return other == sm }), r.now
		after = r.examineSessions()
		for _, s := range r.allSessions() {
			sm.addSession(s)
		}
	})
	if err != nil || !ended.After(began) {
		return traffic.ProxySample{}, false
	}
	seconds := ended.Sub(began).Seconds()
	for _, c := range sm.clients {
		c.Commands, c.BytesIn, *c.BytesOut = c.Commands/seconds, c.BytesIn/seconds, *c.BytesOut/seconds
		rates := c.Main
		for i := range rates {
			rates[i].Rate /= seconds
		}
	}
	result := sm.clients.Summarize(n)
	result.Proxy, result.Keys, result.Links = r.Name, sm.keys.Hottest(n, seconds), sm.links
	after.Misfits.Complete(before.Misfits) // a worker may have stopped waiting
	result.Flushes, result.Sessions = r.Flushes(), after
	return result, true
}

func (sm *sample) usageOf(s *session) *usage {
	u := sm.usage[s]
	if u == nil {
		u = &usage{calls: map[string]int{}}
		sm.usage[s] = u
	}
	return u
}

func (sm *sample) countCommand(s *session, raw []byte) {
	u := sm.usageOf(s)
	u.commands++
	u.bytesIn += len(raw)
	var words [2][]byte
	u.calls[redis.CommandName(s.relay.route.Commands, resp.Args(words[:0], raw, len(words)))]++
	if s.Login.In && sm.keys.Pick() {
		sm.keys.Count(s.Login.DB, KeyOf(s.relay.route.Commands, resp.Args(nil, raw, maxKeyIndex)))
	}
}

// maxKeyIndex exceeds the index of the first key in any command.
const maxKeyIndex = 16

// KeyOf returns the first key of a command, or nil. It does not guess for a command that is missing from the table,
// whose argument could be a password.
func KeyOf(table map[string]redis.Command, args [][]byte) []byte {
	c := call{name: keyword(args[0]), args: args}
	if _, known := table[c.name]; known {
		if at := firstKey(table, c); at > 0 && at < len(args) {
			return args[at]
		}
	}
	return nil
}

// addSession moves a session's usage to its client. It skips a closed session that did nothing.
func (sm *sample) addSession(s *session) {
	u := *cmp.Or(sm.usage[s], &usage{})
	if delete(sm.usage, s); s.closed && u.commands == 0 && u.bytesOut == 0 {
		return
	}
	c := traffic.Client{Address: traffic.UnixSocket, Name: traffic.Shorten(s.Name), Connections: 1,
		Commands: float64(u.commands), BytesIn: float64(u.bytesIn), BytesOut: new(float64(u.bytesOut)),
		Main: traffic.Rates(u.calls, 1), Buffered: int64(s.out.size)}
	if !s.Socket {
		c.Address = s.remote.String()
	}
	if s.Login.In {
		c.User = cmp.Or(s.Login.User, "default")
	}
	if s.closed && len(sm.clients) >= maxSampled {
		c.Address, c.Name = "others", ""
	}
	sm.clients.Add(c)
}

func (sm *sample) addLink(l *link) {
	if runID := l.relay.route.RunIDs[l.server.addr]; l.local.IsValid() && len(sm.links[runID]) < maxSampled {
		sm.links[runID] = append(sm.links[runID], l.local.String())
	}
}

// addrPort returns a TCP address as a server lists it, and the zero value for any other.
func addrPort(addr net.Addr) netip.AddrPort {
	tcp, _ := addr.(*net.TCPAddr)
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap().WithZone(""), tcp.AddrPort().Port())
}
