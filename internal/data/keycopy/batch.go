package keycopy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"
)

// batch holds key names from one shard and database.
type batch struct {
	from  *shard
	db    int
	names []string
}

// walk calls take for each batch, stopping at the first error.
type walk func(ctx context.Context, take func(batch) error) error

// walkAll walks the keyspace with SCAN. A key that exists throughout is visited at least once.
func (s *Side) walkAll(ctx context.Context, take func(batch) error) error {
	return s.each(ctx, func(ctx context.Context, sh *shard) error {
		now, err := sh.info(ctx)
		if err != nil {
			return err
		}
		for _, db := range now.databases() {
			if s.selection.skipsDB(db) {
				continue
			}
			var selected []string
			for cursor := ""; cursor != "0"; {
				var names []string
				if names, cursor, err = sh.scan(ctx, db, cmp.Or(cursor, "0"), batchKeys, ""); err != nil {
					return err
				}
				if s.selection.Pattern != "" { // a page may have few matches, so collect a full batch
					selected = append(selected, slices.DeleteFunc(names, s.selection.skipsName)...)
					if len(selected) == 0 || len(selected) < batchKeys && cursor != "0" {
						continue
					}
					names, selected = selected, nil
				}
				if err := take(batch{sh, db, names}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// scan visits about count keys, and returns their names and the next cursor. It omits redfleet's own keys and, if kind
// is set, keys of other types.
func (sh *shard) scan(ctx context.Context, db int, cursor string, count int, kind string,
) (names []string, next string, _ error) {
	args := []string{cursor, "COUNT", strconv.Itoa(count)}
	if kind != "" {
		args = append(args, "TYPE", kind)
	}
	var r request
	r.add("SCAN", args...)
	replies, err := sh.exchange(ctx, db, r)
	if err != nil {
		return nil, "", err
	}
	page := replies[0].items
	if err := replies[0].err(); err != nil {
		return nil, "", sh.wrapError(ctx, "SCAN", err)
	} else if len(page) != 2 || page[0].text == "" {
		return nil, "", fmt.Errorf("SCAN on %s: unexpected reply", sh.server)
	}
	names = make([]string, 0, len(page[1].items))
	for _, name := range page[1].items {
		if !IsOwnKey(name.text) {
			names = append(names, name.text)
		}
	}
	return names, page[0].text, nil
}

// walkKeys returns a walk over keys, without duplicates.
func (s *Side) walkKeys(keys []Key) walk {
	return func(_ context.Context, take func(batch) error) error {
		type place struct {
			sh *shard
			db int
		}
		names := map[place][]string{}
		for _, k := range keys {
			p := place{s.shardOf(k.Name), k.DB}
			if p.sh == nil {
				return fmt.Errorf("%w: no source server owns the slot of %s", ErrChanged, k)
			}
			if !IsOwnKey(k.Name) {
				names[p] = append(names[p], k.Name)
			}
		}
		for p, all := range names {
			slices.Sort(all)
			for some := range slices.Chunk(slices.Compact(all), batchKeys) {
				if err := take(batch{p.sh, p.db, some}); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// runBatches processes the batches of w concurrently.
func runBatches(ctx context.Context, w walk, work func(context.Context, batch) error) error {
	g, ctx := errgroup.WithContext(ctx)
	batches := make(chan batch, workers)
	g.Go(func() error {
		defer close(batches)
		return w(ctx, func(b batch) error {
			select {
			case batches <- b:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	})
	for range workers {
		g.Go(func() error {
			for b := range batches {
				if err := work(ctx, b); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// where returns the keys that keep selects, with their positions in b.
func (b batch) where(keep func(i int) bool) (some batch, at []int) {
	some = batch{from: b.from, db: b.db}
	for i, name := range b.names {
		if !keep(i) {
			continue
		}
		if at == nil {
			some.names, at = make([]string, 0, len(b.names)-i), make([]int, 0, len(b.names)-i)
		}
		some.names, at = append(some.names, name), append(at, i)
	}
	return some, at
}
