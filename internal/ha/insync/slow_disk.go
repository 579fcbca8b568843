package insync

import (
	"cmp"
	"slices"
	"time"
)

const (
	// SlowFsync is the limit for a master's fsyncs. Its disk is slow once all of them have exceeded it for
	// slowDiskAfter, and take slowerBy times as long as a replica's.
	SlowFsync, slowDiskAfter, slowerBy = 500 * time.Millisecond, 20 * time.Second, 10
	// minSlowFsyncs and maxIdle keep a few separate stalls from counting as one slow period.
	minSlowFsyncs, maxIdle = 4, 10 * time.Second
	// keptFsyncs is the number of recent samples that are compared.
	keptFsyncs = 16
)

// An agent sets LatencyMonitor to LatencyThreshold (in milliseconds) while it measures fsyncs, unless the monitor is
// already on. The value is under a tenth of SlowFsync, and unlikely to be mistaken for an operator's.
const (
	LatencyMonitor   = "latency-monitor-threshold"
	LatencyThreshold = "49"
)

// DiskReading is what a server with appendfsync always reports about its own fsyncs.
type DiskReading struct {
	RunID string
	// At is the time on the server's clock. AOFSize changes with every fsync.
	At      time.Time
	AOFSize int64
	// Saving is set during an AOF rewrite or a snapshot, which compete for the disk.
	Saving bool
	// Threshold is the shortest fsync that the server records, or 0 if it records none.
	Threshold time.Duration
	// Longest is the longest fsync in the second that began at LongestAt, the last in which one was recorded.
	Longest   time.Duration
	LongestAt time.Time
}

// fsyncs estimates the durations of one server's fsyncs from successive readings.
type fsyncs struct {
	last    DiskReading
	samples []time.Duration
}

// add takes the next reading, and returns the longest recorded fsync since the last one, or 0. ok is false if an fsync
// was too short to be recorded, or if the two readings cannot be compared.
func (f *fsyncs) add(r DiskReading) (took time.Duration, ok bool) {
	last := f.last
	f.last = r
	switch {
	case r.RunID != last.RunID || r.Threshold == 0 || last.Threshold == 0:
		f.samples = nil
		return 0, false
	case r.AOFSize == last.AOFSize:
		return 0, true
	}
	if !r.LongestAt.Before(last.At.Truncate(time.Second)) {
		took = min(r.Longest, r.At.Sub(last.At)) // the longest of that second may have come before the last reading
	}
	f.samples = append(f.samples[max(0, len(f.samples)-keptFsyncs+1):], cmp.Or(took, r.Threshold))
	return took, took > 0
}

func (f *fsyncs) percentile(p int) time.Duration {
	return slices.Sorted(slices.Values(f.samples))[len(f.samples)*p/100]
}

// DiskComparison compares a master's fsyncs with those of one replica. The zero value is ready to use.
type DiskComparison struct {
	master, replica fsyncs
	// Every fsync of the master from slowFrom to slowUntil was slow.
	slowFrom, slowUntil time.Time
}

// Add takes a reading of each server. It returns the typical duration of the master's fsyncs if its disk is slow, or
// 0.
func (c *DiskComparison) Add(master, replica DiskReading) time.Duration {
	wasSaving := c.master.last.Saving
	c.replica.add(replica)
	took, ok := c.master.add(master)
	fast := took != 0 && took <= SlowFsync
	idle := !c.slowFrom.IsZero() && master.At.Sub(c.slowUntil)-took > maxIdle
	switch {
	case !ok || fast || idle || master.Saving || wasSaving:
		c.master.samples, c.replica.samples, c.slowFrom = nil, nil, time.Time{}
	case took != 0 && c.slowFrom.IsZero():
		c.slowFrom, c.slowUntil = master.At.Add(-took), master.At
	case took != 0:
		c.slowUntil = master.At
	}
	persistent := len(c.master.samples) >= minSlowFsyncs && c.slowUntil.Sub(c.slowFrom) >= slowDiskAfter
	// The replica may stall once, but must have been fast for most of the same period.
	if !persistent || len(c.replica.samples) == 0 || c.master.percentile(50) < slowerBy*c.replica.percentile(75) {
		return 0
	}
	return c.master.percentile(50)
}
