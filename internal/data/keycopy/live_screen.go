package keycopy

import (
	"context"
	"slices"
)

// maxScreened keeps a batch of the first pass within batchBytes.
const maxScreened = batchBytes / batchKeys

// screen counts the small keys that are the same on all servers, and returns the other keys. It leaves errors to
// confirm, which finds their cause. Only the master measures the keys, so the replicas' replies have a limit.
func (w *walker) screen(ctx context.Context, b batch) (doubtful []string, _ error) {
	measured, _ := b.measure(ctx)
	sizes, bytes := make([]int64, len(b.names)), int64(0)
	for i, r := range measured {
		if size := sizeOf(r); size <= maxScreened {
			sizes[i], bytes = size, bytes+size
		}
	}
	ours, replicas := b.readSmall(ctx, sizes), w.working()
	equal := make([]bool, len(b.names))
	for i, v := range ours {
		equal[i] = !v.missing()
	}
	for _, r := range replicas {
		for i, v := range (batch{r.limited, b.db, b.names}).readSmall(ctx, sizes) {
			equal[i] = equal[i] && sameBytes(ours[i], v) && w.sameExpiry(ours[i].expires, v.expires)
		}
	}
	for i, name := range b.names {
		if !equal[i] {
			doubtful = append(doubtful, name)
		}
	}
	w.countEqual(replicas, len(b.names)-len(doubtful), len(b.names))
	return doubtful, w.pace(ctx, max(bytes/bytesPerKey-int64(len(b.names)), 0))
}

// readSmall returns the values of the keys that have a size. The other values are zero, and so are all after an error.
func (b batch) readSmall(ctx context.Context, sizes []int64) []value {
	values, err := b.readSmallStrings(ctx, sizes)
	b.from.refusesMGET.Store(false) // it was probably a redirect, and all servers must read strings the same way
	if err == nil {
		others, at := b.where(func(i int) bool { return sizes[i] > 0 && !values[i].plain })
		var dumped []value
		dumped, err = others.read(ctx)
		for n, v := range dumped {
			values[at[n]] = v
		}
	}
	if err != nil {
		return make([]value, len(b.names))
	}
	return values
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
