package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// Gauge measures memory and load per slot on one cluster master.
type Gauge struct {
	Network  Network
	Addr     fleet.Addr
	Password string
	// Slots are the master's slots.
	Slots fleet.Slots
	// For is how long to measure load.
	For time.Duration
}

// ErrNotCounted means the per-slot statistic is unsupported or disabled.
var ErrNotCounted = errors.New("the engine does not report this statistic per slot")

const (
	gaugeTimeout = 10 * time.Second
	// slotsPerBatch is the slots per round trip, and keysOfSlot the keys sampled per slot.
	slotsPerBatch, keysOfSlot = 64, 32
	// maxMonitored and maxGaugeBytes bound what MONITOR costs a busy master.
	maxMonitored, maxGaugeBytes = 100000, 256 << 20
)

func (g Gauge) dial() *Server { return &Server{conn: g.Network.dial(g.Addr, g.Password, gaugeTimeout)} }

// CountedMemory returns the bytes per slot from CLUSTER SLOT-STATS.
func (g Gauge) CountedMemory(ctx context.Context) (map[int]float64, error) {
	return g.slotStats(ctx, "memory-bytes")
}

// CountedLoad returns the CPU microseconds per slot during g.For.
func (g Gauge) CountedLoad(ctx context.Context) (map[int]float64, error) {
	before, err := g.slotStats(ctx, "cpu-usec")
	if err != nil {
		return nil, err
	}
	_ = ctxtime.Sleep(ctx, g.For) // the next query reports a canceled context
	after, err := g.slotStats(ctx, "cpu-usec")
	for slot := range after {
		after[slot] = max(0, after[slot]-before[slot])
	}
	return after, err
}

func (g Gauge) slotStats(ctx context.Context, metric string) (map[int]float64, error) {
	s := g.dial()
	defer s.Close()
	replies, err := s.pipeline(ctx, command("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, fleet.SlotCount-1))
	if err != nil {
		return nil, err
	}
	rows, _ := replies[0].Slice() // empty if the command is unknown
	out := map[int]float64{}
	for _, row := range rows {
		if pair, _ := row.([]any); len(pair) == 2 {
			slot, _ := pair[0].(int64)
			stats, _ := pair[1].([]any)
			for stat := range slices.Chunk(stats, 2) {
				if n, isNumber := stat[len(stat)-1].(int64); isNumber && stat[0] == metric {
					out[int(slot)] = float64(n)
				}
			}
		}
	}
	if len(out) == 0 {
		return nil, ErrNotCounted
	}
	return out, nil
}

// SampledMemory estimates the bytes per slot from key counts and sampled sizes.
func (g Gauge) SampledMemory(ctx context.Context) (map[int]float64, error) {
	s := g.dial()
	defer s.Close()
	out := map[int]float64{}
	for slots := range slices.Chunk(slices.Collect(g.Slots.All()), slotsPerBatch) {
		var asks, sizes [][]any
		for _, slot := range slots {
			asks = append(asks, command("CLUSTER", "COUNTKEYSINSLOT", slot), command("CLUSTER", "GETKEYSINSLOT", slot, keysOfSlot))
		}
		replies, err := s.pipeline(ctx, asks...)
		if err != nil {
			return nil, err
		}
		stands := map[string]float64{} // keys represented by each sample
		for i := range slots {
			count, errCount := replies[2*i].Int64()
			keys, errKeys := replies[2*i+1].StringSlice()
			if err := errors.Join(errCount, errKeys); err != nil {
				return nil, s.wrapError("CLUSTER GETKEYSINSLOT", err)
			}
			for _, key := range keys {
				sizes = append(sizes, command("MEMORY", "USAGE", key))
				stands[key] = float64(count) / float64(len(keys))
			}
		}
		if replies, err = s.pipeline(ctx, sizes...); err != nil {
			return nil, err
		}
		for i, reply := range replies {
			key := fmt.Sprint(sizes[i][2])
			size, _ := reply.Int64() // 0 if the key was deleted
			out[fleet.SlotOf(key)] += float64(size) * stands[key]
		}
	}
	return out, nil
}

// SampledLoad returns the commands per second for each slot, using MONITOR. It retains only the
// counts.
func (g Gauge) SampledLoad(ctx context.Context) (map[int]float64, error) {
	firstKey, err := g.firstKeys(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, g.For+gaugeTimeout)
	defer cancel()
	out := map[int]float64{}
	took, err := g.Network.monitor(ctx, g.Addr, g.Password, monitorLimits{g.For, maxMonitored, maxGaugeBytes}, func(m monitored) {
		if key, has := keyOf(m.args, firstKey); has && g.Slots.Has(fleet.SlotOf(key)) {
			out[fleet.SlotOf(key)]++
		}
	})
	if err != nil {
		return nil, err
	}
	for slot := range out {
		out[slot] /= took
	}
	return out, nil
}

// firstKeys maps each command to the index of its first key, or 0 if variable or keyless.
func (g Gauge) firstKeys(ctx context.Context) (map[string]int, error) {
	s := g.dial()
	defer s.Close()
	reply, err := s.do(ctx, "COMMAND")
	all, _ := reply.([]any)
	out := map[string]int{}
	for _, one := range all {
		if info, _ := one.([]any); len(info) > 3 {
			first, _ := info[3].(int64)
			out[fmt.Sprint(info[0])] = int(first)
		}
	}
	return out, err
}

// keyOf returns the first key of a command. A script's commands appear separately in MONITOR.
func keyOf(words []string, firstKey map[string]int) (key string, has bool) {
	name := strings.ToLower(words[0])
	at := firstKey[name]
	if strings.HasPrefix(name, "xread") {
		at = 1 + slices.IndexFunc(words, func(word string) bool { return strings.EqualFold(word, "streams") })
	}
	if at <= 0 || at >= len(words) {
		return "", false
	}
	return words[at], true
}
