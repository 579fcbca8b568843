package keycopy

import (
	"context"
	"maps"
	"slices"
	"time"
)

// smallKey is the size up to which a whole batch of keys is within batchBytes.
const smallKey = batchBytes / batchKeys

// screen counts the keys that are the same on all servers, and returns the other keys, and those that are too large to
// be read without coordination. It leaves errors to confirm, which finds their cause.
func (w *walker) screen(ctx context.Context, b batch) (doubtful []string, _ error) {
	measured, _ := b.measure(ctx)
	limit := min(max(w.MaxBytes, smallKey), maxPlainString)
	small, at := b.where(func(i int) bool { return measured != nil && measured[i].kind == ':' && measured[i].number <= limit })
	large, _ := b.where(func(i int) bool { _, screened := slices.BinarySearch(at, i); return !screened })
	doubtful = large.names
	w.countEqual(nil, 0, len(doubtful))
	sizes := make([]int64, len(at))
	for n, i := range at {
		sizes[n] = measured[i].number
	}
	for _, names := range splitBySize(small.names, sizes, w.partBytes()) {
		if err := w.pace(ctx, max(sum(sizes[:len(names)])/bytesPerKey-int64(len(names)), 0)); err != nil {
			return nil, err
		}
		doubtful, sizes = append(doubtful, w.unequal(ctx, batch{b.from, b.db, names})...), sizes[len(names):]
	}
	return doubtful, nil
}

// unequal reads keys from all servers, counts those that are equal, and returns the others. Only the master has
// measured them, so the replicas' replies have a limit.
func (w *walker) unequal(ctx context.Context, b batch) []string {
	ours, err := b.readPlain(ctx, func(int) bool { return true })
	replicas, unequal := w.working(), make([]bool, len(b.names))
	for i := 0; err == nil && i < len(replicas); i++ {
		var theirs []value
		theirs, err = batch{replicas[i].limited, b.db, b.names}.readPlain(ctx, func(i int) bool { return ours[i].plain })
		for i, v := range theirs {
			unequal[i] = unequal[i] || ours[i].missing() || !sameBytes(ours[i], v) || !w.sameExpiry(ours[i].expires, v.expires)
		}
	}
	others, _ := b.where(func(i int) bool { return err != nil || unequal[i] })
	w.countEqual(replicas, len(b.names)-len(others.names), len(b.names))
	return others.names
}

func sum(sizes []int64) (total int64) {
	for _, size := range sizes {
		total += size
	}
	return total
}

// mayHaveExtraKeys reports whether the keys of r have to be scanned. They do not if it has all of the master's keys, no
// more than that number, and nothing was written meanwhile. It returns at the first doubt, or after the master's walk.
func (c *comparison) mayHaveExtraKeys(ctx context.Context, r *replica, walked <-chan struct{}) bool {
	keys := c.master.began.count()
	if len(c.Types) > 0 || !maps.Equal(keys.Databases, r.began.count().Databases) {
		return true
	}
	for ended := false; !ended; {
		select {
		case <-walked:
			ended = true
		case <-time.After(100 * time.Millisecond):
		}
		if !c.master.unwritten(ctx) || !r.unwritten(ctx) {
			return true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return r.diff.Equal != keys.Keys || c.keys != keys.Keys
}

// absentFromMaster returns the keys of a replica that the master may lack.
func (w *walker) absentFromMaster(ctx context.Context, b batch) (doubtful []string, _ error) {
	var r request
	perCommand := w.master.keysPerCommand()
	for some := range slices.Chunk(b.names, perCommand) {
		r.add("EXISTS", some...)
	}
	replies, err := w.master.exchange(ctx, b.db, r)
	if err == nil && len(replies) < len(b.names) {
		if replies[0].number == int64(len(b.names)) {
			return nil, nil
		}
		replies, err = batch{w.master, b.db, b.names}.askEach(ctx, "EXISTS")
	}
	for i, r := range replies {
		if r.number != 1 {
			doubtful = append(doubtful, b.names[i])
		}
	}
	return doubtful, err
}
