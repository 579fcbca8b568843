package metrics

import (
	"context"
	"io/fs"
	"maps"
	"math/bits"
	"regexp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/kernel"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

const (
	// span is the measurement window, which also limits how often the report changes.
	span = 3 * time.Second
	// gap is the minimum time between samples. A median needs minSamples.
	gap        = 200 * time.Millisecond
	minSamples = 3
	// Fewer than fewErrors per span are ignored, because on an idle server one error is a high
	// rate.
	fewErrors = 5
	// maxErrorRunes is the maximum length of a reported error, in runes.
	maxErrorRunes = 100
)

// Meter measures one process of a server. It is not safe for concurrent use.
type Meter struct {
	// Dir and PID identify the server. Root is the host's root file system.
	Dir     string
	PID     int
	Root    fs.FS
	Now     func() time.Time
	Effects effect.Runner

	// State of the current span.
	began, sampled   time.Time
	commands, errors int64
	errorCounts      map[string]int64
	pings, fsyncs    []time.Duration

	disk prober
	last *fleet.Measurements
}

// Sample samples a server that has just returned info. It returns the measurements of the last
// complete span, or nil before the first.
func (m *Meter) Sample(ctx context.Context, info *redis.Info, ping func(context.Context) error) *fleet.Measurements {
	now := m.Now()
	if m.began.IsZero() || info.Commands < m.commands { // CONFIG RESETSTAT
		m.begin(now, info)
	}
	if now.Sub(m.sampled) >= gap {
		m.sampled = now
		_ = ping(ctx) // an unanswered ping counts with its timeout
		m.pings = append(m.pings, m.Now().Sub(now))
		if took, known := m.disk.sample(ctx, m); known {
			m.fsyncs = append(m.fsyncs, took)
		}
	}
	if now.Sub(m.began) >= span && len(m.fsyncs) >= minSamples {
		m.last = m.measurements(info)
		m.begin(now, info)
	}
	if m.last == nil {
		return nil
	}
	measured := *m.last
	measured.Saving = info.Snapshot || info.AOFRewrite
	return &measured
}

func (m *Meter) begin(now time.Time, info *redis.Info) {
	m.began = now
	m.commands = info.Commands
	m.errors, m.errorCounts = info.Errors, info.ErrorCounts
	m.pings = nil
	m.fsyncs = nil
}

func (m *Meter) measurements(info *redis.Info) *fleet.Measurements {
	measured := &fleet.Measurements{Used: coarse(info.UsedMemory), Unknown: map[fleet.Gate]string{}, Performance: fleet.Performance{
		Errors:  percent(info.Errors-m.errors, info.Commands-m.commands),
		Latency: median(m.pings, fleet.QuickAnswer), Fsync: median(m.fsyncs, fleet.QuickFsync),
	}}
	if measured.Errors > 0 {
		measured.CommonError = commonError(m.errorCounts, info.ErrorCounts)
	}
	memory, memoryErr := kernel.FreeMemory(m.Root, m.PID)
	disk, diskErr := osdep.FreeDisk(m.Dir)
	measured.FreeMemory, measured.FreeDisk = coarse(memory), coarse(disk)
	for gate, err := range map[fleet.Gate]error{fleet.GateMemory: memoryErr, fleet.GateDisk: diskErr, fleet.GateFsync: m.disk.failed} {
		if err != nil {
			words := []rune(err.Error())
			measured.Unknown[gate] = string(words[max(0, len(words)-maxErrorRunes):]) // the cause is at the end
		}
	}
	return measured
}

// errorCode matches the codes of engines and modules. A script can use any text as one, including data.
var errorCode = regexp.MustCompile(`^[A-Z]{2,20}$`)

// commonError returns the code whose count has risen most, or "" if that is not an ordinary code.
func commonError(before, after map[string]int64) (common string) {
	var most int64
	for _, code := range slices.Sorted(maps.Keys(after)) {
		if n := after[code] - before[code]; n > most {
			common, most = code, n
		}
	}
	return errorCode.FindString(common)
}

// percent returns the error rate. errors can exceed commands, which excludes rejected commands.
func percent(errors, commands int64) int {
	if errors < fewErrors {
		return 0
	}
	return int(100 * errors / max(commands, errors))
}

// median returns the median rounded up to quick times a power of two, or 0 if it is at most quick.
func median(samples []time.Duration, quick time.Duration) fleet.Duration {
	m := slices.Sorted(slices.Values(samples))[(len(samples)-1)/2]
	if m <= quick {
		return 0
	}
	return fleet.Duration(quick << bits.Len64(uint64((m-1)/quick)))
}

// coarse rounds bytes down to whole MiB and four significant bits.
func coarse(bytes int64) int64 {
	const kept, mib = 4, 20
	bytes = max(0, bytes)
	drop := max(mib, bits.Len64(uint64(bytes))-kept)
	return bytes >> drop << drop
}
