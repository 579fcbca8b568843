package redis

import (
	"context"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Stats holds an instance's metrics. It contains no keys, values or passwords, and omits whatever
// is unsupported or denied.
type Stats struct {
	// Info holds the fields of INFO ALL and CLUSTER INFO.
	Info Fields
	// Config holds the settings exported as metrics.
	Config Fields
	// Slow is nil without a slow log.
	Slow *SlowLog
	// Spikes holds the latest spike of each latency event.
	Spikes []Spike
	// Latencies holds a cumulative histogram per command, in microseconds.
	Latencies map[string]map[float64]uint64
	// Watched are a sentinel's masters.
	Watched []Watched
}

// Fields are values by name, as the engine writes them.
type Fields map[string]string

// FieldsOf parses an INFO value such as "calls=21,usec=175".
func FieldsOf(list string) Fields {
	f := Fields{}
	eachField(list, f.set)
	return f
}

func (f Fields) set(key, value string) { f[key] = value }

// SlowLog holds the slow log's length and newest entry, without the command.
type SlowLog struct {
	Length, LastID int64
	LastTook       time.Duration
}

// Spike is one entry of LATENCY LATEST.
type Spike struct {
	Event string
	At    time.Time
	Took  time.Duration
}

// Watched is a master as a sentinel knows it.
type Watched struct {
	Name                string
	Master              Instance
	Replicas, Sentinels []Instance
	// Quorum is the CKQUORUM reply, and QuorumOK whether it succeeded.
	Quorum   string
	QuorumOK bool
}

// StatsClient asks one server or sentinel for its Stats.
type StatsClient struct{ conn }

// Stats prepares a client; the first call connects.
func (n Network) Stats(addr fleet.Addr, password string, timeout time.Duration) *StatsClient {
	return &StatsClient{n.dial(addr, password, timeout)}
}

// Stats collects metrics in two round trips, plus one per master on a sentinel. The first detects
// what is supported, because a rejected command would raise the error count that rollouts monitor.
func (c *StatsClient) Stats(ctx context.Context) (Stats, error) {
	s := Stats{Info: Fields{}, Config: Fields{}}
	info, err := c.do(ctx, "INFO", "ALL")
	if err != nil {
		return s, err
	}
	EachInfoLine(text(info), s.Info.set)
	switch {
	case s.Info["sentinel_masters"] != "":
		s.Watched, err = c.watched(ctx)
	case s.Info["loading"] != "1":
		err = c.beyondInfo(ctx, &s)
	}
	return s, err
}

// Info returns the fields of an observation that INFO alone provides.
func (c *StatsClient) Info(ctx context.Context) (in Info, _ error) {
	reply, err := c.do(ctx, "INFO")
	EachInfoLine(text(reply), in.parseField)
	return in, err
}

func (c *StatsClient) beyondInfo(ctx context.Context, s *Stats) error {
	var commands [][]any
	var readers []func(reply any)
	ask := func(read func(reply any), args ...any) {
		commands, readers = append(commands, args), append(readers, read)
	}
	for _, name := range []string{"databases", "io-threads", "maxclients", "maxmemory", "repl-backlog-size", "client-output-buffer-limit"} {
		ask(s.readConfig, "CONFIG", "GET", name) // Redis 6 takes one name
	}
	ask(func(reply any) { s.Slow = &SlowLog{Length: number(reply)} }, "SLOWLOG", "LEN")
	ask(s.readSlowest, "SLOWLOG", "GET", 1)
	ask(s.readSpikes, "LATENCY", "LATEST")
	if s.Info["rdb_saves"] != "" { // both came with Redis 7.0
		ask(s.readLatencies, "LATENCY", "HISTOGRAM")
	}
	if s.Info["cluster_enabled"] == "1" {
		ask(func(reply any) { EachInfoLine(text(reply), s.Info.set) }, "CLUSTER", "INFO")
	}
	replies, err := c.pipeline(ctx, commands...)
	for i, reply := range replies {
		if reply.Err() == nil {
			readers[i](reply.Val())
		}
	}
	return err
}

func (s *Stats) readConfig(reply any) {
	if pair := items(reply); len(pair) == 2 {
		s.Config[text(pair[0])] = text(pair[1])
	}
}

func (s *Stats) readSlowest(reply any) {
	for _, entry := range items(reply) {
		if e := items(entry); len(e) > 2 && s.Slow != nil {
			s.Slow.LastID, s.Slow.LastTook = number(e[0]), time.Duration(number(e[2]))*time.Microsecond
		}
	}
}

func (s *Stats) readSpikes(reply any) {
	for _, entry := range items(reply) {
		if e := items(entry); len(e) > 2 {
			s.Spikes = append(s.Spikes, Spike{Event: text(e[0]), At: time.Unix(number(e[1]), 0), Took: millis(e[2])})
		}
	}
}

// readLatencies parses LATENCY HISTOGRAM: command, ["calls", n, "histogram_usec", [bound, count,
// ...]], ...
func (s *Stats) readLatencies(reply any) {
	s.Latencies = map[string]map[float64]uint64{}
	for all := items(reply); len(all) > 1; all = all[2:] {
		details := items(all[1])
		if len(details) < 4 {
			continue
		}
		buckets := map[float64]uint64{}
		for pairs := items(details[3]); len(pairs) > 1; pairs = pairs[2:] {
			buckets[float64(number(pairs[0]))] = uint64(max(0, number(pairs[1])))
		}
		s.Latencies[text(all[0])] = buckets
	}
}

func (c *StatsClient) watched(ctx context.Context) (all []Watched, err error) {
	masters, err := c.do(ctx, "SENTINEL", "MASTERS")
	for _, master := range items(masters) {
		pairs := items(master)
		if len(pairs) < 2 {
			continue
		}
		w := Watched{Name: text(pairs[1]), Master: parseInstance(pairs)} // an entry begins with its name
		var r []*goredis.Cmd
		if r, err = c.pipeline(ctx, command("SENTINEL", "REPLICAS", w.Name), command("SENTINEL", "SENTINELS", w.Name), command("SENTINEL", "CKQUORUM", w.Name)); err != nil {
			break
		}
		w.Replicas, w.Sentinels = parseReplicas(items(r[0].Val())), parseInstances(items(r[1].Val()))
		w.Quorum = text(r[2].Val())
		w.QuorumOK = r[2].Err() == nil
		if !w.QuorumOK {
			w.Quorum = r[2].Err().Error()
		}
		all = append(all, w)
	}
	return all, err
}

// items reads a list out of a reply.
func items(v any) []any {
	list, _ := v.([]any)
	return list
}
