package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// errRefused means that the source still accepts writes and the import can continue.
var errRefused = errors.New("cutover refused")

const stopWriters = "stop the source's writers, and cut over with --writers-stopped"

const (
	// maxRounds limits the catch-up rounds before writes are paused.
	maxRounds = 20
	// quietPeriod is how long the source must receive no writes with --writers-stopped.
	quietPeriod = time.Second
)

// cutOver completes the import. If it is interrupted, either the source still accepts writes or the
// group has them all.
func (p *attempt) cutOver(ctx context.Context, how CutOver) (err error) {
	switch err = p.catchUp(ctx, how.Pause/4); {
	case err != nil:
	case how.WritersStopped:
		err = p.cutOverWithoutPause(ctx)
	default:
		err = p.cutOverWithPause(ctx, how.Pause)
	}
	if err != nil {
		return err
	}
	// From here on, no error may restart the import.
	p.result.Warnings = append(p.result.Warnings, p.leftBehind(context.WithoutCancel(ctx))...)
	if err := p.to.Mark(context.WithoutCancel(ctx), ""); err != nil {
		p.result.Warnings = append(p.result.Warnings, "could not delete the key redfleet:copy:unfinished from the group; delete it manually: "+err.Error())
	}
	return nil
}

func (p *attempt) cutOverWithPause(ctx context.Context, pause time.Duration) error {
	was := make([]map[string]string, len(p.sources))
	for i, s := range p.sources {
		var err error
		if was[i], err = s.checkFence(ctx); err != nil {
			return err
		}
	}
	began := time.Now()
	err := p.pauseAndFence(ctx, pause, was)
	// Unpause even if ctx is canceled, because clients are waiting.
	_ = p.effects.Do(context.WithoutCancel(ctx), LabelResume, func(ctx context.Context) error {
		for _, s := range p.sources {
			_ = s.server.Unpause(ctx) // the pause expires anyway
		}
		return nil
	})
	if p.result.PausedMS = time.Since(began).Milliseconds(); err == nil {
		p.fenceReplicas(ctx)
	}
	return err
}

// catchUp checks that neither side's masters have changed, and copies changes until a round takes less
// than short.
func (p *attempt) catchUp(ctx context.Context, short time.Duration) error {
	found, err := p.known.Find(ctx)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(found, p.sources, func(now shards.Shard, s *source) bool {
		return now.Master == s.Master && slices.Equal(now.Slots, s.Slots) && len(now.Moving) == 0
	}) {
		return fmt.Errorf("%w: the source's masters or slots have changed", errRestart)
	}
	for range maxRounds {
		began := time.Now()
		if _, err := p.copyChanged(ctx, false); err != nil {
			return err
		}
		if err := p.to.AwaitReplicas(ctx); err != nil || time.Since(began) < short {
			return err
		}
	}
	return nil
}

// pauseAndFence pauses the source's writes, copies the last changes and fences the source.
func (p *attempt) pauseAndFence(ctx context.Context, pause time.Duration, was []map[string]string) error {
	end := time.Now().Add(pause)
	err := p.effects.Do(ctx, LabelPause, func(ctx context.Context) error {
		for _, s := range p.sources {
			if err := s.server.PauseWrites(ctx, pause); err != nil && !isTransient(err) {
				return fmt.Errorf("%w: cannot pause writes on the source (%v); %s", errRefused, err, stopWriters) //nolint:errorlint // must match errRefused only
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = p.effects.Do(ctx, LabelLast, p.copyLastChanges)
	}
	late := fmt.Errorf("%w: copying the last changes took longer than the write pause of %s; try again at a quieter time, or with a longer --pause", errRefused, pause)
	if time.Now().After(end) && (err == nil || errors.Is(err, errCounts)) {
		return late
	}
	if err != nil {
		return err
	}
	return p.effects.Do(ctx, LabelFence, func(ctx context.Context) (err error) {
		for _, s := range p.sources {
			err = errors.Join(err, refuseWrites(ctx, s.server))
		}
		if err == nil && time.Now().After(end) { // the pause expired, so a write may have been missed
			err = late
		}
		for i, s := range p.sources {
			if err == nil {
				p.result.Fenced = append(p.result.Fenced, s.Master.String())
				continue
			}
			for name, value := range was[i] {
				if stays := s.server.ConfigSet(context.WithoutCancel(ctx), name, value); stays != nil {
					p.Progress(fmt.Sprintf("warning: %s may refuse writes until you run CONFIG SET %s %s: %v", s.Master, name, value, stays))
				}
			}
		}
		return err
	})
}

func refuseWrites(ctx context.Context, s redis.Source) error {
	if err := s.ConfigSet(ctx, replicasLag, "10"); err != nil { // 0 would disable min-replicas-to-write
		return err
	}
	return s.ConfigSet(ctx, wantsReplicas, tooMany)
}

// fenceReplicas keeps the source read-only after a failover there.
func (p *attempt) fenceReplicas(ctx context.Context) {
	for _, s := range p.sources {
		for _, addr := range s.Replicas {
			replica := p.known.Network.Source(addr, p.known.Password)
			if err := refuseWrites(ctx, replica); err != nil {
				p.result.Warnings = append(p.result.Warnings,
					fmt.Sprintf("%s would accept writes if it became master: %v", addr, describe(err)))
			} else {
				p.result.Fenced = append(p.result.Fenced, addr.String())
			}
			_ = replica.Close()
		}
	}
}

// cutOverWithoutPause cuts over without pausing or fencing the source.
func (p *attempt) cutOverWithoutPause(ctx context.Context) error {
	err := p.withoutWrites(ctx, func() error { return p.effects.Do(ctx, LabelLast, p.copyLastChanges) })
	if err == nil {
		p.result.Warnings = append(p.result.Warnings,
			"the source still accepts writes, but they are no longer imported")
	}
	return err
}

// withoutWrites waits for a moment, calls do, and fails if the source has counted a write in all that time.
func (p *attempt) withoutWrites(ctx context.Context, do func() error) error {
	before, err := p.writeCounts(ctx)
	if err == nil && ctxtime.Sleep(ctx, quietPeriod) != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return err
	}
	result := do()
	if after, err := p.writeCounts(ctx); err != nil {
		return err
	} else if !slices.Equal(before, after) && !errors.Is(result, errUntrackedWrites) {
		return fmt.Errorf("%w: the source is still receiving writes; stop all its writers first", errRefused)
	}
	return result
}

// errUntrackedWrites ends the import: a retry would not copy the keys again.
var errUntrackedWrites = errors.New("the source or the group was written to during the copy; stop all writers first")

// compareUntracked compares every key if a master does not report its changes. Its write counter is not enough: a
// snapshot resets it, and a managed service may not have one.
func (p *attempt) compareUntracked(ctx context.Context) error {
	if !slices.ContainsFunc(p.sources, func(s *source) bool { return s.tracker == nil }) {
		return nil
	}
	p.Progress("comparing all keys, because the source does not allow CLIENT TRACKING")
	diff, err := keycopy.Compare(ctx, p.from, p.to)
	if err == nil && diff.Differing() > 0 {
		return fmt.Errorf("%w (%s)", errUntrackedWrites, diff)
	}
	if err == nil && diff.Uncompared > 0 {
		p.Progress("warning: " + diff.String())
	}
	return err
}

func (p *attempt) writeCounts(ctx context.Context) (all []string, _ error) {
	for _, s := range p.sources {
		own, err := s.writeCount(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, own)
	}
	return all, nil
}

// errCounts means that the key counts differ although the source is idle.
var errCounts = errors.New("another client has written to the group")

// copyLastChanges copies the final changes from an idle source and waits for the group's replicas.
func (p *attempt) copyLastChanges(ctx context.Context) error {
	if _, err := p.copyChanged(ctx, true); err != nil {
		return err
	}
	if err := keycopy.SyncFunctions(ctx, p.from, p.to); isTransient(err) {
		return err
	} else if err != nil { // the import can continue while the operator fixes the libraries
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	if err := p.compareUntracked(ctx); err != nil {
		return err
	}
	if err := errors.Join(p.checkUnchanged(ctx), p.to.AwaitReplicas(ctx)); err != nil {
		return err
	}
	there, err := p.from.Count(ctx)
	if err != nil {
		return err
	}
	here, err := p.to.Count(ctx)
	here.Keys-- // the marker key
	// A key that has expired is counted until its server removes it.
	if want, has := there.Keys-there.Expiring, here.Keys-here.Expiring; err == nil && want != has {
		return fmt.Errorf("%w: it has %d keys without an expiry, but the source has %d; keep clients off the group until the cutover", errCounts, has, want)
	}
	p.result.Keys = here.Keys
	return err
}
