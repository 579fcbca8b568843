package metrics

import (
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	// hostInterval is how often the free disk space and memory are read.
	hostInterval = 3 * time.Second
	// figuresInterval is how often the figures of a lasting shortage change, since each change rewrites the report.
	figuresInterval = 10 * time.Second
	// evictingFor is how long an eviction is reported.
	evictingFor = time.Minute

	// aofGrowth is the size to which even a small AOF grows before its next rewrite.
	aofGrowth = 64 << 20
	// A disk keeps 1/reserveShare of its size free, up to maxReserve, so that an operator has time if something else fills it.
	reserveShare, maxReserve = 20, 1 << 30

	// Memory is high and nearly full from these percentages of maxmemory, until it is percentMargin lower.
	highPercent, nearlyFullPercent, percentMargin = 80, 95, 5
)

// Host is what a server's node has left, in bytes. A size of 0 means that the resource could not be measured.
type Host struct {
	FreeDisk, DiskSize     int64
	FreeMemory, MemorySize int64
}

// CapacityMeter finds what one server is running out of. It is not safe for concurrent use.
type CapacityMeter struct {
	last fleet.Capacity
	// measuredAt is when the host was last read, and changedAt when last was replaced.
	measuredAt, changedAt time.Time
	// evicted is the server's count of evicted keys, which last rose at evictedAt.
	evicted   int64
	evictedAt time.Time
}

// Sample returns the capacity of a server that has just returned info.
func (m *CapacityMeter) Sample(now time.Time, info *redis.Info, measure func() Host) fleet.Capacity {
	if info.Loading { // its size is not known yet
		return m.last
	}
	if info.Evicted > m.evicted && !m.measuredAt.IsZero() {
		m.evictedAt = now
	}
	m.evicted = info.Evicted

	next := m.last
	next.Evicting = !m.evictedAt.IsZero() && now.Sub(m.evictedAt) < evictingFor
	percent := unevictablePercent(info)
	next.MemoryPercent, next.NearlyFull = 0, reaches(percent, nearlyFullPercent, m.last.NearlyFull)
	if reaches(percent, highPercent, m.last.MemoryPercent > 0) {
		next.MemoryPercent = percent
	}
	if now.Sub(m.measuredAt) >= hostInterval {
		m.measuredAt = now
		next.Disk, next.Fork = shortages(info, measure(), m.last)
	}
	if conditions(next) != conditions(m.last) || next != m.last && now.Sub(m.changedAt) >= figuresInterval {
		m.last, m.changedAt = next, now
	}
	return m.last
}

// conditions returns c without its figures.
func conditions(c fleet.Capacity) [5]bool {
	return [...]bool{c.Disk.IsShort(), c.Fork.IsShort(), c.MemoryPercent > 0, c.NearlyFull, c.Evicting}
}

func reaches(percent, threshold int, reachedBefore bool) bool {
	if reachedBefore {
		threshold -= percentMargin
	}
	return percent >= threshold
}

// unevictablePercent returns how much of the room for data a server cannot free. It leaves out the replication backlog,
// which the agent enlarges together with maxmemory.
func unevictablePercent(info *redis.Info) int {
	if info.MaxMemory <= 0 || strings.HasPrefix(info.Policy, "allkeys-") {
		return 0
	}
	used := float64(info.UsedMemory - info.Uncounted - info.Backlog)
	if strings.HasPrefix(info.Policy, "volatile-") && info.Keys > 0 { // this assumes keys of equal size
		used *= 1 - float64(info.Expiring)/float64(info.Keys)
	}
	return int(min(100, 100*used/float64(max(1, info.MaxMemory-info.Backlog))))
}

// shortages compares a host's free resources with what a server's next fork needs. A running fork or sync is using that
// room, so it neither begins nor ends a shortage, unless the disk is about to fill up.
func shortages(info *redis.Info, h Host, was fleet.Capacity) (disk, fork fleet.Shortage) {
	disk, fork = was.Disk, was.Fork
	busy := info.Snapshot || info.AOFRewrite || info.SyncInProgress
	if h.DiskSize > 0 && (!busy || h.FreeDisk < aofGrowth) {
		disk = shortage(h.FreeDisk, max(info.UsedMemory+aofGrowth, min(h.DiskSize/reserveShare, maxReserve)), was.Disk)
	}
	if h.MemorySize > 0 && !busy {
		fork = shortage(h.FreeMemory, fleet.ForkMemory(info.UsedMemory, h.MemorySize), was.Fork)
	}
	return disk, fork
}

// shortage returns a shortage if less than needed is free. One that has begun ends only with a tenth to spare.
func shortage(free, needed int64, was fleet.Shortage) fleet.Shortage {
	if was.IsShort() {
		needed += needed / 10
	}
	if free >= needed {
		return fleet.Shortage{}
	}
	return fleet.Shortage{Free: max(0, free), Needed: needed}
}
