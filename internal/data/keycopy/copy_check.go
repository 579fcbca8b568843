package keycopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/text"
)

// Check returns an error if the target lacks a database, function support or format that the source
// needs, or ErrTooLarge. It changes nothing.
func Check(ctx context.Context, from, to *Side) error {
	sizes, err := check(ctx, from, to, false)
	switch {
	case err != nil:
	case !slices.Equal(from.Engines(), to.Engines()), !to.hasModulesOf(from): // engines with the same format can differ in their types
		_, err = checkTypes(ctx, from, to, sizes, func(int64) {})
	case sizes != nil:
		err = runBatches(ctx, from.walkAll, sizes.measure)
	}
	return cmp.Or(err, to.sizeCheck(ctx).result())
}

// CheckLive is Check for a source that redfleet did not start, which can run any engine and any modules. It also checks
// the type of each key and the target's memory. If the target rejects the source's format but reads each type in use,
// later copies between these sides convert the payloads. It returns the keys that were streams. progress may be called
// concurrently.
func CheckLive(ctx context.Context, from, to *Side, progress func(keys int64)) (streams []Key, err error) {
	for _, sh := range from.shards {
		sh.mayHaveExpiries.Store(true) // the proxy of a managed service can make up its counts
	}
	if err := from.each(ctx, func(ctx context.Context, sh *shard) error { return sh.countsKeys(ctx) }); err != nil {
		return nil, err
	}
	sizes, err := check(ctx, from, to, true)
	if err != nil {
		return nil, err
	}
	if streams, err = checkTypes(ctx, from, to, sizes, progress); err != nil {
		return nil, err
	}
	return streams, checkMemory(ctx, from, to)
}

// check runs the checks that need no scan. It returns the target's check of value sizes, or nil if the source is
// too small to need it.
func check(ctx context.Context, from, to *Side, convert bool) (*sizeCheck, error) {
	var used int64
	for _, source := range from.shards {
		now, err := source.info(ctx)
		if err != nil {
			return nil, err
		}
		used = max(used, now.number("used_memory"))
		version, err := source.format(ctx)
		if err != nil {
			return nil, err
		}
		err = to.each(ctx, func(ctx context.Context, target *shard) error {
			if from.selection.Pattern == "" { // a Survey checks only the databases that have selected keys
				if err := target.hasDatabases(ctx, now.count()); err != nil {
					return err
				}
			}
			err := target.checkReadsVersion(ctx, source, version)
			// An empty source does not show its format yet.
			if convert && (errors.Is(err, ErrNewer) || version == 0 && now.engine() != target.began.engine()) {
				target.converts[source], err = true, nil
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	sizes := to.sizeCheck(ctx)
	if used < sizes.longest()/2 {
		sizes = nil
	}
	return sizes, checkFunctions(ctx, from, to)
}

// countsKeys fails if INFO reports no keys although there are some, as behind the proxy of a managed service. A copy
// finds the databases with INFO, so it would copy nothing and succeed.
func (sh *shard) countsKeys(ctx context.Context) error {
	before, err := sh.info(ctx)
	if err != nil || before.count().Keys > 0 {
		return err
	}
	names, _, err := sh.client(0).Scan(ctx, 0, "", batchKeys).Result()
	if err != nil {
		return sh.wrapError(ctx, "SCAN", err)
	}
	const writes = "rdb_changes_since_last_save"
	after, err := sh.info(ctx)
	if err == nil && len(names) > 0 && after.count().Keys == 0 && after[writes] == before[writes] {
		return fmt.Errorf("%s has keys that INFO does not report, so a copy cannot be verified: "+
			"export an RDB file, and run: redfleet restore GROUP --from FILE", sh.server)
	}
	return err
}

// DataBytes estimates the size of the data from the memory that the side's servers use for it.
func (s *Side) DataBytes(ctx context.Context) (total int64, _ error) {
	for _, sh := range s.shards {
		now, err := sh.info(ctx)
		if err != nil {
			return 0, err
		}
		total += now.dataBytes()
	}
	return total, nil
}

func checkMemory(ctx context.Context, from, to *Side) error {
	total, err := from.DataBytes(ctx)
	if err != nil {
		return err
	}
	if to.CheckCapacity(ctx, slices.Repeat([]int64{total}, len(to.shards))) == nil && to.raiseTo == 0 {
		return nil // it fits however the keys are distributed
	}
	shares, err := Shares(ctx, from, to)
	if err != nil {
		return err
	}
	needs := make([]int64, len(shares))
	for i, share := range shares {
		needs[i] = int64(share * float64(total))
	}
	return to.CheckCapacity(ctx, needs)
}

// dataBytes is the server's memory without its buffers and caches.
func (i info) dataBytes() int64 {
	n := i.number("used_memory") - max(i.number("mem_total_replication_buffers"),
		i.number("mem_replication_backlog")+i.number("mem_clients_slaves"))
	for _, field := range []string{
		"used_memory_startup", "used_memory_scripts", "mem_clients_normal", "mem_cluster_links", "mem_aof_buffer",
	} {
		n -= i.number(field)
	}
	return max(n, 0)
}

// checkFreeMemory fails if a master has less free memory than it needs plus 5%. The margin covers
// differences in memory use between servers.
func (s *Side) checkFreeMemory(needs []int64) error {
	s.raiseTo = 0
	for i, capacity := range s.Capacities() {
		need := needs[i] + needs[i]/20
		if need <= capacity.Bytes || s.mayRaise(s.shards[i].began, need-capacity.Bytes) {
			continue
		}
		limit, advice := "host memory", "use larger nodes or more shards"
		if s.chosen != nil { // it could be raised to the node's memory
			capacity.Bytes += s.chosen.Most - s.shards[i].began.number("maxmemory")
		} else if capacity.Limited {
			limit = "maxmemory"
			advice = "raise it in the spec, even for a cache, where you can lower it again afterwards"
		}
		return fmt.Errorf("%s would need about %d MiB, but its %s leaves only %d MiB: %s",
			capacity.Master, need>>20+1, limit, max(capacity.Bytes, 0)>>20, advice)
	}
	return nil
}

func (sh *shard) hasDatabases(ctx context.Context, c Count) error {
	highest := 0
	for db := range c.Databases {
		highest = max(highest, db)
	}
	err := sh.client(highest).Ping(ctx).Err()
	keys := text.Count(int(c.Databases[highest]), "key")
	switch {
	case err == nil:
		return nil
	case highest == 0 || !isReply(err):
		return sh.wrapError(ctx, "PING", err)
	case sh.began["cluster_enabled"] == "1":
		return fmt.Errorf("database %d has %s, and the target is a cluster, which has only database 0: "+
			"choose a Sentinel group as the target", highest, keys)
	}
	return fmt.Errorf("database %d has %s, and %s has no such database: "+
		"set `databases` to %d or more in the target's config", highest, keys, sh.server, highest+1)
}
