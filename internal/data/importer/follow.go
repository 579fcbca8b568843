package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/text"
)

// copyChanged recopies the changed keys in every database, since invalidations do not name one. If
// streams is true, it also copies all streams, because consumer group changes are not tracked.
func (a *attempt) copyChanged(ctx context.Context, streams bool) (changed int, _ error) {
	names := make([][]string, len(a.sources))
	for i, s := range a.sources {
		if err := s.sync(ctx); err != nil {
			return 0, err
		}
		names[i] = s.takeChanged()
		changed += len(names[i])
	}
	if _, err := a.count(ctx); err != nil {
		return 0, err
	}
	var keys []keycopy.Key
	for i, s := range a.sources {
		for db := range a.databases {
			for some := range slices.Chunk(names[i], 1000) {
				if err := a.noteStreams(ctx, s, db, some); err != nil {
					return 0, err
				}
			}
			for _, name := range names[i] {
				keys = append(keys, keycopy.Key{DB: db, Name: name})
			}
		}
	}
	if streams {
		keys = slices.AppendSeq(keys, maps.Keys(a.streams))
	}
	done, err := keycopy.CopyKeys(ctx, a.from, a.to, keys)
	a.result.Again += done.Keys
	return changed, err
}

// noteStreams records which of names are streams on s.
func (a *attempt) noteStreams(ctx context.Context, s *source, db int, names []string) error {
	for _, name := range names {
		delete(a.streams, keycopy.Key{DB: db, Name: name})
	}
	streams, err := s.server.Streams(ctx, db, names)
	for _, name := range streams {
		a.streams[keycopy.Key{DB: db, Name: name}] = true
	}
	return err
}

// The times between two rounds, and between two messages about them.
const roundInterval, followProgressInterval = 100 * time.Millisecond, time.Minute

// follow keeps the group in sync until a requested cut-over completes.
func (a *attempt) follow(ctx context.Context) error {
	a.inbox.inSync.Store(true)
	a.Step("copying the keys that have changed meanwhile")
	var notifiedAt time.Time
	for {
		began := time.Now()
		changed, err := a.copyChanged(ctx, false)
		if err == nil {
			err = a.checkUnchanged(ctx)
		}
		if err != nil {
			return err
		}
		if time.Since(notifiedAt) >= followProgressInterval {
			notifiedAt = time.Now()
			a.Progress(fmt.Sprintf("in sync: copied %s in %s; waiting for the cutover",
				text.Count(changed, "changed key"), time.Since(began).Round(time.Millisecond)))
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-a.inbox.ended:
			return fmt.Errorf("%w: the connection to %s was closed", redis.ErrUnreachable, a.targets[0].Master)
		case asked := <-a.inbox.requests:
			err := a.cutOver(ctx, asked.CutOver)
			a.inbox.reply(ctx, asked, a.result, describe(err))
			if !errors.Is(err, errRefused) {
				return err
			}
			a.Progress(err.Error())
		case <-time.After(roundInterval):
		}
	}
}

// checkUnchanged fails if tracking may have missed changes on any source master.
func (a *attempt) checkUnchanged(ctx context.Context) error {
	for _, s := range a.sources {
		if err := s.checkUnchanged(ctx); err != nil {
			return err
		}
	}
	return nil
}
