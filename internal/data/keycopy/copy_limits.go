package keycopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ErrTooLarge means that a value exceeds a setting of the target. Each value is sent in one command.
var ErrTooLarge = errors.New("too large for the group's settings")

const (
	// defaultMaxBulkLen is the default proto-max-bulk-len.
	defaultMaxBulkLen = 512 << 20
	// loadRate is how much of a value a server is assumed to load or dump per second. It answers nothing meanwhile.
	loadRate = 32 << 20
)

// limit is a setting that restricts single values.
type limit struct {
	// line sets it in the spec, with a number of units.
	line        string
	bytes, unit int64
}

// sizeCheck has the limits of a target, and the largest values that it is to receive.
type sizeCheck struct {
	limits []limit

	mu sync.Mutex
	// key has the longest payload. work is the largest size, as a payload or in memory.
	key           Key
	payload, work int64
}

// SetDownAfter tells a new target how long its masters may be blocked before they are replaced. The default is any time.
func (s *Side) SetDownAfter(d time.Duration) {
	for _, sh := range s.shards {
		sh.downAfter = d
	}
}

// sizeCheck returns the side's check, and first reads its limits if necessary.
func (s *Side) sizeCheck(ctx context.Context) *sizeCheck {
	if s.sizes != nil {
		return s.sizes
	}
	s.sizes = &sizeCheck{}
	add := func(line string, bytes, unit int64) {
		if bytes > 0 {
			s.sizes.limits = append(s.sizes.limits, limit{line, bytes, unit})
		}
	}
	for _, sh := range s.shards {
		add(`[group.config]: proto-max-bulk-len = "%dmb"`, sh.setting(ctx, "proto-max-bulk-len", ""), 1<<20)
		add(`[group.config]: client-query-buffer-limit = "%dmb"`, sh.setting(ctx, "client-query-buffer-limit", ""), 1<<20)
		add(`[group.config]: maxmemory-clients = "%dmb"`, sh.setting(ctx, "maxmemory-clients", "")/2, 1<<19) // it holds two copies
		add(sh.timeoutKey(ctx)+` = "%ds"`, int64(sh.downAfter.Seconds()*loadRate), loadRate)
		if len(sh.replicas) > 0 {
			add(`[group.config]: client-output-buffer-limit = "replica %dmb 0 0"`, sh.replicaBufferLimit(ctx), 1<<20)
		}
		if sh.setting(ctx, "min-replicas-to-write", "") > 0 {
			add(`[[group]]: max_lag = "%ds"`, sh.setting(ctx, "min-replicas-max-lag", "")*loadRate, loadRate)
		}
	}
	return s.sizes
}

// setting returns the number that follows after in a setting's value, or 0 if the setting is unknown.
func (sh *shard) setting(ctx context.Context, name, after string) int64 {
	reply, _ := sh.do(ctx, "CONFIG", "GET", name)
	_, rest, _ := strings.Cut(strings.ReplaceAll(replyText(fields(reply)[name]), "slave", "replica"), after)
	number, _, _ := strings.Cut(rest, " ")
	n, _ := strconv.ParseInt(number, 10, 64)
	return n
}

// timeoutKey returns the key of the spec that limits how long the master may be blocked.
func (sh *shard) timeoutKey(ctx context.Context) string {
	if sh.began["cluster_enabled"] == "1" {
		return "[group.cluster]: node_timeout"
	}
	const marker = "proc-title-template"
	if reply, _ := sh.do(ctx, "CONFIG", "GET", marker); (fleet.Directives{marker: {replyText(fields(reply)[marker])}}).Synchronous() {
		return "[group.sentinel]: lost_after"
	}
	return "[group.sentinel]: down_after"
}

// replicaBufferLimit returns the hard limit of a replica's output buffer, or 0.
func (sh *shard) replicaBufferLimit(ctx context.Context) int64 {
	return sh.setting(ctx, "client-output-buffer-limit", "replica ")
}

// longest returns the size up to which a value exceeds no limit.
func (c *sizeCheck) longest() int64 {
	lowest := int64(defaultMaxBulkLen)
	for _, l := range c.limits {
		lowest = min(lowest, l.bytes)
	}
	return lowest
}

// measure notes the batch's large values, unless c is nil. It fetches only those, or all if MEMORY USAGE is blocked.
func (c *sizeCheck) measure(ctx context.Context, b batch) error {
	if c == nil {
		return nil
	}
	sizes, err := b.sizes(ctx)
	if err != nil {
		return err
	}
	large, threshold := batch{from: b.from, db: b.db}, c.longest()/2
	for i, size := range sizes {
		if size >= threshold || size == unknownSize {
			large.names = append(large.names, b.names[i])
		}
	}
	return large.readParts(ctx, func(l loaded) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for i, v := range l.values {
			n := int64(len(v.payload))
			c.work = max(c.work, n, sizes[slices.Index(b.names, l.names[i])])
			if n > c.payload {
				c.key, c.payload = Key{l.db, strings.Clone(l.names[i])}, n
			}
		}
		return nil
	})
}

// result returns ErrTooLarge with every setting that is too low, and values that are enough for all keys.
func (c *sizeCheck) result() error {
	var lines []string
	for _, l := range c.limits {
		need, margin := c.payload, c.payload/4
		if l.unit == loadRate { // a busy host can take several times as long
			need, margin = c.work, 3*c.work
		}
		if line := fmt.Sprintf(l.line, (need+margin)/l.unit+1); need > l.bytes && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("the value of %s has %d bytes, which is %w. Apply these first, and revert them afterwards:\n  under %s",
		c.key, c.payload, ErrTooLarge, strings.Join(lines, "\n  under "))
}

// CheckCapacity fails if the shards lack the memory that each needs, or if Check has seen a value that is too large.
func (s *Side) CheckCapacity(ctx context.Context, needs []int64) error {
	c := s.sizeCheck(ctx)
	if needs = slices.Clone(needs); c.payload > batchBytes { // its server buffers it twice
		needs[slices.Index(s.shards, s.shardOf(c.key.Name))] += c.payload
	}
	return errors.Join(s.checkFreeMemory(needs), c.result())
}
