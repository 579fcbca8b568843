package metrics

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis"
)

// staleAfter is the age at which a poll no longer describes the server.
const staleAfter = 15 * time.Second

// usageRecorder holds the statistics of a node's servers. It is safe for concurrent use, and the zero value is ready.
type usageRecorder struct {
	mu      sync.Mutex
	servers map[fleet.InstanceID]*series
}

// series holds the statistics of one server.
type series struct {
	goal    fleet.InstanceGoal
	reading stats.Reading
	// master is the server itself if it is Primary, and zero if its link is down. ofMaster holds the samples of other masters.
	master   fleet.Addr
	ofMaster *series
	// proxied counts the clients behind proxies. slowest is the longest round trip since the latest sample, and
	// slowestBefore the one in that sample. offset is the replication offset at the latest poll.
	proxied, offset        int64
	slowest, slowestBefore time.Duration
	// last is the latest poll, sampled the one of the latest sample, and base the one of the sample before.
	base, sampled, last counters
	// wasPrimary is set if the server has counted in the totals since the latest sample. Its successor may have
	// taken the next sample before the promotion, so a switchover would otherwise leave a gap.
	wasPrimary bool
}

// counters are the totals of one server process at one time.
type counters struct {
	at                                time.Time
	run                               string
	commands, hits, misses, evictions int64
}

// continues reports whether c follows earlier without a restart or CONFIG RESETSTAT.
func (c counters) continues(earlier counters) bool {
	return c.run == earlier.run && c.commands >= earlier.commands && c.hits >= earlier.hits && c.misses >= earlier.misses &&
		c.evictions >= earlier.evictions
}

// withRates returns f with the rates since earlier, to a tenth.
func (c counters) withRates(f stats.Figures, earlier counters) stats.Figures {
	seconds := c.at.Sub(earlier.at).Seconds()
	if seconds <= 0 {
		return f
	}
	rate := func(count int64) float64 { return math.Ceil(10*float64(count)/seconds) / 10 }
	f.Commands, f.Evictions = rate(c.commands-earlier.commands), rate(c.evictions-earlier.evictions)
	f.Hits, f.Misses = rate(c.hits-earlier.hits), rate(c.misses-earlier.misses)
	return f.WithHitRate()
}

// Record adds a poll of an instance. info is nil if it is not a server or did not respond.
func (r *usageRecorder) Record(now time.Time, g fleet.InstanceGoal, info *redis.Info) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.servers[g.ID]
	if info == nil {
		if s != nil {
			s.reading.Figures, s.reading.Lags = nil, nil
		}
		return
	}
	if s == nil || s.reading.GroupID != g.GroupID {
		maps.DeleteFunc(r.servers, func(_ fleet.InstanceID, s *series) bool { return now.Sub(s.last.at) > stats.Retention })
		if r.servers == nil {
			r.servers = map[fleet.InstanceID]*series{}
		}
		s = &series{ofMaster: &series{}}
		r.servers[g.ID] = s
	}
	if s.add(now, g, info); !s.reading.Primary {
		s.proxied = 0
	}
}

func (s *series) add(now time.Time, g fleet.InstanceGoal, info *redis.Info) {
	c := counters{now, info.RunID, info.Commands, info.Hits, info.Misses, info.Evicted}
	if s.last.at.IsZero() || !c.continues(s.last) {
		s.base, s.sampled = c, c
	}
	s.goal, s.last, s.offset, s.master = g, c, info.Offset, fleet.Addr{}
	s.reading = stats.Reading{GroupID: g.GroupID, Addr: g.Addr, Role: info.Role, Samples: s.reading.Samples,
		Primary: info.Role == fleet.RoleMaster || g.Site.Dormant()}
	switch {
	case s.reading.Primary:
		s.master, s.wasPrimary = g.Addr, true
	case info.LinkUp:
		s.master = fleet.Unalias(g.Servers, info.Master)
	}
	if g.Cluster != nil {
		_, shard := g.Cluster.Own()
		s.reading.Shard = shard.Number
	}
	f := stats.Figures{Memory: info.UsedMemory, MaxMemory: max(0, info.MaxMemory), Keys: info.Keys - info.Libraries,
		Clients: int64(info.Clients) + s.proxied}
	s.reading.Lags, f.Lag = replicaLags(g, info)
	if at := now.Truncate(stats.Interval); !at.Equal(s.sampled.at.Truncate(stats.Interval)) {
		s.keep(stats.NewSample(at, c.withRates(withLatency(f, s.slowest), s.sampled)))
		s.base = s.sampled
		s.sampled = c
		s.wasPrimary = false
		s.slowestBefore = s.slowest
		s.slowest = 0
	}
	s.reading.Figures = new(c.withRates(withLatency(f, max(s.slowest, s.slowestBefore)), s.base))
}

func withLatency(f stats.Figures, latency time.Duration) stats.Figures {
	if latency > 0 {
		f.Latency = new(latency.Microseconds())
	}
	return f
}

// keep adds a sample if the server has counted in the totals. It drops those that have expired or, after the clock was
// set back, are not in the past.
func (s *series) keep(sample stats.Sample) {
	s.reading.Samples = slices.DeleteFunc(s.reading.Samples, func(old stats.Sample) bool {
		age := sample.At().Sub(old.At())
		return age <= 0 || age > stats.Retention
	})
	if s.wasPrimary {
		s.reading.Samples = append(s.reading.Samples, sample)
	}
}

// replicaLags returns the lag of each replica that is in sync, and the largest one.
func replicaLags(g fleet.InstanceGoal, info *redis.Info) (lags map[string]int64, largest *int64) {
	for _, replica := range info.Replicas {
		if replica.State != redis.Online {
			continue
		}
		if lags == nil {
			lags, largest = map[string]int64{}, new(int64)
		}
		lags[fleet.Unalias(g.Servers, replica.Addr).String()] = replica.LagBytes
		*largest = max(*largest, replica.LagBytes)
	}
	return lags, largest
}

// readings returns the readings of one group with their samples or, if group is empty, all readings without samples.
func (r *usageRecorder) readings(now time.Time, group string) []stats.Reading {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := []stats.Reading{}
	for _, s := range r.servers {
		reading := s.reading
		if now.Sub(s.last.at) > staleAfter {
			reading.Figures, reading.Lags = nil, nil
		}
		switch group {
		case "":
			reading.Samples = nil
		case s.goal.Group:
			reading.Samples, reading.MasterSamples = slices.Clone(reading.Samples), slices.Clone(s.ofMaster.reading.Samples)
		default:
			continue
		}
		all = append(all, reading)
	}
	return all
}
