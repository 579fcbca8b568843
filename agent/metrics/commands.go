package metrics

import (
	"strings"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

// emitCommands emits per-command call counts and latencies.
func emitCommands(out metrics.Samples, s redis.Stats) {
	spent := map[string]float64{} // in microseconds
	for field, value := range s.Info {
		name, ok := strings.CutPrefix(field, "cmdstat_")
		if !ok {
			continue
		}
		c, out := redis.FieldsOf(value), out.With("cmd", name)
		spent[name] = amount(c["usec"])
		out.Counter("redis_commands_total", "Number of calls per command.", amount(c["calls"]))
		out.Counter("redis_commands_duration_seconds_total", "Total execution time per command.", spent[name]/1e6)
		out.Counter("redis_commands_rejected_calls_total", "Calls rejected before execution.", amount(c["rejected_calls"]))
		out.Counter("redis_commands_failed_calls_total", "Calls that failed during execution.", amount(c["failed_calls"]))
		percentiles := map[float64]float64{}
		for p, usec := range redis.FieldsOf(s.Info["latency_percentiles_usec_"+name]) {
			percentiles[amount(strings.TrimPrefix(p, "p"))] = amount(usec)
		}
		if len(percentiles) > 0 {
			out.Summary("redis_latency_percentiles_usec", "Command latency percentiles since the server started.", uint64(amount(c["calls"])), spent[name], percentiles)
		}
	}
	for name, buckets := range s.Latencies {
		var calls uint64
		for _, count := range buckets {
			calls = max(calls, count)
		}
		out.With("cmd", name).Histogram("redis_commands_latencies_usec", "Histogram of command latencies.", calls, spent[name], buckets)
	}
}

func emitSlowlog(out metrics.Samples, s redis.Stats) {
	if s.Slow != nil {
		out.Gauge("redis_slowlog_length", "Number of slow log entries.", float64(s.Slow.Length))
		out.Gauge("redis_slowlog_last_id", "ID of the newest slow log entry.", float64(s.Slow.LastID))
		out.Gauge("redis_last_slow_execution_duration_seconds", "Duration of the newest command in the slow log.", s.Slow.LastTook.Seconds())
	}
	for _, spike := range s.Spikes {
		out := out.With("event_name", spike.Event)
		out.Gauge("redis_latency_spike_last", "Unix time of the last latency spike per event.", float64(spike.At.Unix()))
		out.Gauge("redis_latency_spike_duration_seconds", "Duration of the last latency spike per event.", spike.Took.Seconds())
	}
}
