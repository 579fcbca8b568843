package audit

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// batchDelay is the pause after each pass, which batches bursts. Events are retained much longer.
const batchDelay = time.Second

// Maintain copies submitted entries to the log and trims it until ctx is done. Every coordinator can
// run it, since writes are create-only.
func Maintain(ctx context.Context, c *consul.Client, keys fleet.Keys, log logrus.FieldLogger) {
	copied, warned := map[string]fleet.Audit{}, false
	_ = c.WatchPrefix(ctx, keys.Events(), func(events []consul.Entry) { // fails only when ctx is done
		now := submittedEntries(events)
		fresh := maps.Clone(now)
		maps.DeleteFunc(fresh, func(id string, _ fleet.Audit) bool { return copied[id].ID != "" })
		for err := addMissing(ctx, c, keys, fresh); ctx.Err() == nil; err = addMissing(ctx, c, keys, fresh) {
			if errors.Is(err, consul.ErrDenied) && !warned {
				warned = true
				log.WithError(err).Warn("cannot write the audit log, so it only covers recent events; `redfleet init --consul ADDRESS` " +
					"prints how to update the policies")
			}
			_ = ctxtime.Sleep(ctx, batchDelay) // the loop ends with the context
			if !errors.Is(err, consul.ErrUnavailable) && !errors.Is(err, consul.ErrConflict) {
				break
			}
		}
		copied = now
	})
}

// addMissing writes the missing entries. ErrConflict means a race with another coordinator.
func addMissing(ctx context.Context, c *consul.Client, keys fleet.Keys, entries map[string]fleet.Audit) error {
	if len(entries) == 0 {
		return nil
	}
	has, err := c.Keys(ctx, keys.Audit())
	if err != nil {
		return err
	}
	var ops []consul.Op
	for _, id := range slices.Sorted(maps.Keys(entries)) {
		if slices.ContainsFunc(has, func(key string) bool { return fleet.Base(key) == id }) {
			continue
		}
		value, err := records.Encode(entries[id])
		if err != nil {
			return err
		}
		key := keys.Audit() + submittedPrefix + id
		if entries[id].Read {
			key = keys.Audit() + submittedReadsPrefix + id
		}
		ops, has = append(ops, consul.Create(key, value)), append(has, key)
	}
	err = commitAll(ctx, c, ops)
	for _, prefix := range []string{witnessedPrefix, witnessedReadsPrefix, submittedPrefix, submittedReadsPrefix} {
		err = errors.Join(err, trim(ctx, c, keys.Audit()+prefix, has))
	}
	return err
}

// trim deletes the oldest entries by arrival, not by their claimed time. Of reads, it first deletes those that the same
// caller has repeated most often since. It lists a prefix only once per 100 entries.
func trim(ctx context.Context, c *consul.Client, prefix string, has []string) error {
	if len(slices.DeleteFunc(slices.Clone(has), func(key string) bool { return !strings.HasPrefix(key, prefix) })) <= MaxEntries+100 {
		return nil
	}
	entries, err := c.List(ctx, prefix)
	if err != nil {
		return err
	}
	slices.SortStableFunc(entries, func(a, b consul.Entry) int { return cmp.Compare(a.Index, b.Index) })
	repeats := laterRepeats(entries)
	slices.SortStableFunc(entries, func(a, b consul.Entry) int { return cmp.Compare(repeats[b.Key], repeats[a.Key]) })
	var ops []consul.Op
	for _, e := range entries[:max(0, len(entries)-MaxEntries)] {
		ops = append(ops, consul.Delete(e.Key))
	}
	return commitAll(ctx, c, ops)
}

func commitAll(ctx context.Context, c *consul.Client, ops []consul.Op) error {
	for some := range slices.Chunk(ops, consul.MaxTxnBytes/(2*maxEntrySize)) {
		if _, err := c.Txn(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}
