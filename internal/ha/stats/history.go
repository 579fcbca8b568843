package stats

import "time"

const (
	// Interval is the time between two samples. Samples are aligned to the clock, so that those of all nodes add up.
	Interval = 5 * time.Second
	// Retention is how long an agent keeps a sample.
	Retention = time.Hour
	// settle is the time that agents get to take a sample. They poll every second.
	settle = 2 * time.Second
)

// Sample is a Unix time and the Figures at that time, in a compact form. Later releases may only append to it.
type Sample [10]float64

// NewSample returns the sample of f at a multiple of Interval.
func NewSample(at time.Time, f Figures) Sample {
	lag := -1.0
	if f.Lag != nil {
		lag = float64(*f.Lag)
	}
	return Sample{float64(at.Unix()), float64(f.Memory), float64(f.MaxMemory), float64(f.Keys), float64(f.Clients),
		f.Commands, f.Hits, f.Misses, f.Evictions, lag}
}

// At returns the sample's time.
func (s Sample) At() time.Time { return time.Unix(int64(s[0]), 0) }

func (s Sample) figures() Figures {
	f := Figures{Memory: int64(s[1]), MaxMemory: int64(s[2]), Keys: int64(s[3]), Clients: int64(s[4]),
		Commands: s[5], Hits: s[6], Misses: s[7], Evictions: s[8]}
	if s[9] >= 0 {
		f.Lag = new(int64(s[9]))
	}
	return f
}

// History holds a group's totals for up to an hour, oldest first. A value is null where it is unknown.
type History struct {
	// Start is the time of the first values. Step is the number of seconds between values.
	Start time.Time `json:"start"`
	Step  int       `json:"step_s"`
	// Masters counts the masters in each total. A node's share is missing while its agent is unreachable, and for the
	// time before the agent started.
	Masters   []int      `json:"masters"`
	Memory    []*float64 `json:"memory_bytes"`
	MaxMemory []*float64 `json:"maxmemory_bytes"`
	Keys      []*float64 `json:"keys"`
	Clients   []*float64 `json:"clients"`
	Commands  []*float64 `json:"commands_per_s"`
	Evictions []*float64 `json:"evictions_per_s"`
	HitRate   []*float64 `json:"hit_rate"`
	Lag       []*float64 `json:"lag_bytes"`
	// Marks lists the failovers and operations of the last hour, oldest first.
	Marks []Mark `json:"marks"`
}

// Mark is a failover or the start of an operation.
type Mark struct {
	At time.Time `json:"at"`
	// Kind is `failover` or `operation`. What describes it.
	Kind string `json:"kind"`
	What string `json:"what"`
}

// The kinds of marks.
const (
	MarkFailover  = "failover"
	MarkOperation = "operation"
)

// NewHistory adds up the samples of one group's readings, from the oldest one within Retention until now.
func NewHistory(readings []Reading, marks []Mark, now time.Time) *History {
	end := now.Add(-settle).Truncate(Interval)
	start, masters := end, map[int64]shards{}
	for _, r := range readings {
		for _, s := range r.Samples {
			at := s.At()
			if at.After(end) || end.Sub(at) >= Retention {
				continue
			}
			if masters[at.Unix()] == nil {
				masters[at.Unix()] = shards{}
			}
			if masters[at.Unix()].offer(r.Shard, s.figures()); at.Before(start) {
				start = at.Truncate(Interval)
			}
		}
	}
	h := &History{Start: start, Step: int(Interval.Seconds()), Marks: append([]Mark{}, marks...)}
	for at := start; !at.After(end); at = at.Add(Interval) {
		h.add(masters[at.Unix()])
	}
	return h
}

func (h *History) add(masters shards) {
	var memory, limit, keys, clients, commands, evictions, hitRate, lag *float64
	if f := masters.total(); f != nil {
		memory, keys, clients = new(float64(f.Memory)), new(float64(f.Keys)), new(float64(f.Clients))
		commands, evictions, hitRate = &f.Commands, &f.Evictions, f.HitRate
		if f.MaxMemory > 0 {
			limit = new(float64(f.MaxMemory))
		}
		if f.Lag != nil {
			lag = new(float64(*f.Lag))
		}
	}
	h.Masters = append(h.Masters, len(masters))
	h.Memory, h.MaxMemory, h.Keys = append(h.Memory, memory), append(h.MaxMemory, limit), append(h.Keys, keys)
	h.Clients, h.Commands = append(h.Clients, clients), append(h.Commands, commands)
	h.Evictions, h.HitRate, h.Lag = append(h.Evictions, evictions), append(h.HitRate, hitRate), append(h.Lag, lag)
}
