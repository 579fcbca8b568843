package observe

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// fullFor is how long a master stays reported as full. At the limit, the state would otherwise flap
// with every connection.
const fullFor = 5 * time.Second

// downFor is how long a sentinel's down flag is remembered. A failover clears the flag before the
// agent reports the cause.
const downFor = 15 * time.Second

// acknowledged is the time allowed for replicas to acknowledge an offset, which they do once a
// second.
const acknowledged = 1500 * time.Millisecond

// history is an instance's recent history: memory and maxclients errors, replication offsets, and the
// servers that a sentinel saw down.
type history struct {
	at   time.Time
	what *fleet.FullMemory
	ooms counter
	// rejected counts refused connections, most recently at refusedAt.
	rejected  counter
	refusedAt time.Time
	come      []offsetSample
	down      map[fleet.Addr]time.Time
	// master is the last master that the sentinel named.
	master fleet.Addr
}

// offsetSample is a replication offset sample.
type offsetSample struct {
	at     time.Time
	offset int64
}

// lag sets each replica's LagBytes relative to an offset that it has had time to acknowledge.
// Replicas are sampled too, since they may be promoted.
func (p *history) lag(now time.Time, i *redis.Info) {
	p.come = append(p.come, offsetSample{now, i.Offset})
	for len(p.come) > 1 && now.Sub(p.come[1].at) >= acknowledged {
		p.come = p.come[1:]
	}
	due := min(p.come[0].offset, i.Offset) // a full sync can lower the offset
	for n := range i.Replicas {
		i.Replicas[n].LagBytes = max(0, due-i.Replicas[n].Offset)
	}
}

// wasDown returns the servers that the sentinel flagged as down within downFor.
func (p *history) wasDown(now time.Time, s *fleet.SentinelReport) []fleet.Addr {
	if p.down == nil {
		p.down = map[fleet.Addr]time.Time{}
	}
	if s.Master != p.master { // a failure before its promotion cannot explain its next failover
		p.master = s.Master
		delete(p.down, s.Master)
	}
	for _, server := range append([]fleet.SeenInstance{{Addr: s.Master, Flags: s.MasterFlags}}, s.Replicas...) {
		if strings.Contains(server.Flags, "_down") {
			p.down[server.Addr] = now
		}
	}
	maps.DeleteFunc(p.down, func(_ fleet.Addr, at time.Time) bool { return now.Sub(at) >= downFor })
	return slices.Collect(maps.Keys(p.down))
}

func (p *history) checkMemory(now time.Time, i *redis.Info) *fleet.FullMemory {
	refused := p.ooms.grew(i.OOMs) && i.MaxMemory > 0
	switch {
	case i.Role != fleet.RoleMaster || i.Loading:
		p.what = nil
	case i.Full() || refused:
		// In whole MiB, so that the report does not change with each write.
		p.at = now
		p.what = &fleet.FullMemory{Limit: i.MaxMemory, Backlog: i.Backlog >> 20 << 20, Policy: i.Policy}
	case now.Sub(p.at) >= fullFor:
		p.what = nil
	}
	return p.what
}

// refuses reports whether maxclients rejected a connection within fullFor.
func (p *history) refuses(now time.Time, i *redis.Info) bool {
	if p.rejected.grew(i.Rejected) {
		p.refusedAt = now
	}
	return !p.refusedAt.IsZero() && now.Sub(p.refusedAt) < fullFor
}

// counter is the last value of a server's counter.
type counter struct {
	known bool
	n     int64
}

// grew stores n and reports whether it increased. It is false for the first sample and after a
// reset.
func (c *counter) grew(n int64) bool {
	more := c.known && n > c.n
	*c = counter{known: true, n: n}
	return more
}
