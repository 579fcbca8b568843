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
	"github.com/redfleet/redfleet/internal/text"
)

// errRefused means that the source still accepts writes and the import can continue.
var errRefused = errors.New("cannot cut over")

const stopWriters = "stop the source's writers, and cut over with --writers-stopped"

const (
	// maxRounds limits the catch-up rounds before writes are paused.
	maxRounds = 20
	// quietPeriod is how long the source must receive no writes with --writers-stopped.
	quietPeriod = time.Second
)

// cutOver completes the import. If it is interrupted, either the source still accepts writes or the
// group has them all.
func (a *attempt) cutOver(ctx context.Context, how CutOver) (err error) {
	a.Step("copying the last changes, and waiting for the replicas")
	// Ask first: the cutover of a group of the fleet closes all connections to it.
	leftBehind := a.leftBehind(ctx)
	switch err = a.catchUp(ctx, how.Pause/4); {
	case err != nil:
	case how.WritersStopped:
		err = a.cutOverWithoutPause(ctx)
	case a.Closure != nil:
		err = a.cutOverGroup(ctx, how.Pause)
	default:
		err = a.cutOverWithPause(ctx, how.Pause)
	}
	if err != nil {
		return err
	}
	// From here on, no error may restart the import.
	a.result.Warnings = append(a.result.Warnings, leftBehind...)
	if err := a.to.Mark(context.WithoutCancel(ctx), ""); err != nil {
		a.result.Warnings = append(a.result.Warnings, "could not delete the key redfleet:copy:unfinished from the group; delete it manually: "+err.Error())
	}
	return nil
}

func (a *attempt) cutOverWithPause(ctx context.Context, pause time.Duration) error {
	was, err := a.checkFences(ctx)
	if err == nil {
		err = a.pauseAndResume(ctx, pause, was)
	}
	if err == nil {
		a.fenceReplicas(ctx)
	}
	return err
}

// checkFences checks that the masters can be fenced, and returns the settings that fencing would replace on each.
func (a *attempt) checkFences(ctx context.Context) (was []map[string]string, err error) {
	was = make([]map[string]string, len(a.sources))
	for i, s := range a.sources {
		if was[i], err = s.checkFence(ctx); err != nil {
			return nil, err
		}
	}
	return was, nil
}

// pauseAndResume calls pauseAndFence, and then ends the pause.
func (a *attempt) pauseAndResume(ctx context.Context, pause time.Duration, was []map[string]string) error {
	began := time.Now()
	err := a.pauseAndFence(ctx, pause, was)
	// Unpause even if ctx is canceled, because clients are waiting.
	_ = a.effects.Do(context.WithoutCancel(ctx), LabelResume, func(ctx context.Context) error {
		for _, s := range a.sources {
			_ = s.server.Unpause(ctx) // the pause expires anyway
		}
		return nil
	})
	a.result.PausedMS = time.Since(began).Milliseconds()
	return err
}

// catchUp checks that neither side's masters have changed, and copies changes until a round takes less
// than short.
func (a *attempt) catchUp(ctx context.Context, short time.Duration) error {
	found, err := a.known.Find(ctx)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(found, a.sources, func(now shards.Shard, s *source) bool {
		return now.Master == s.Master && slices.Equal(now.Slots, s.Slots) && len(now.Moving) == 0
	}) {
		return fmt.Errorf("%w: the source's masters or slots have changed", errRestart)
	}
	for range maxRounds {
		began := time.Now()
		if _, err := a.copyChanged(ctx, false); err != nil {
			return err
		}
		if err := a.to.AwaitReplicas(ctx); err != nil || time.Since(began) < short {
			return err
		}
	}
	return nil
}

// pauseAndFence pauses the source's writes, copies the last changes and fences the source.
func (a *attempt) pauseAndFence(ctx context.Context, pause time.Duration, was []map[string]string) error {
	end := time.Now().Add(pause)
	err := a.effects.Do(ctx, LabelPause, func(ctx context.Context) error {
		for _, s := range a.sources {
			if err := s.server.PauseWrites(ctx, pause); err != nil && !isTransient(err) {
				return fmt.Errorf("%w: cannot pause writes on the source (%v); %s", errRefused, err, stopWriters) //nolint:errorlint // must match errRefused only
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = a.effects.Do(ctx, LabelLast, a.copyLastChanges)
	}
	late := fmt.Errorf("%w: copying the last changes took longer than the write pause of %s; try again at a quieter time, or with a longer --pause", errRefused, pause)
	if time.Now().After(end) && (err == nil || errors.Is(err, errCounts)) {
		return late
	}
	if err != nil {
		return err
	}
	return a.effects.Do(ctx, LabelFence, func(ctx context.Context) (err error) {
		for _, s := range a.sources {
			err = errors.Join(err, refuseWrites(ctx, s.server))
		}
		if err == nil && time.Now().After(end) { // the pause expired, so a write may have been missed
			err = late
		}
		if err != nil {
			a.unfence(context.WithoutCancel(ctx), was)
			return err
		}
		for _, s := range a.sources {
			a.result.Fenced = append(a.result.Fenced, s.Master.String())
		}
		return nil
	})
}

// unfence restores the masters' settings.
func (a *attempt) unfence(ctx context.Context, was []map[string]string) {
	for i, s := range a.sources {
		for name, value := range was[i] {
			if stays := s.server.ConfigSet(ctx, name, value); stays != nil {
				a.Progress(fmt.Sprintf("warning: %s may refuse writes until you run CONFIG SET %s %s: %v", s.Master, name, value, stays))
			}
		}
	}
}

func refuseWrites(ctx context.Context, s redis.Source) error {
	if err := s.ConfigSet(ctx, replicasLag, "10"); err != nil { // 0 would disable min-replicas-to-write
		return err
	}
	return s.ConfigSet(ctx, wantsReplicas, tooMany)
}

// fenceReplicas keeps the source read-only after a failover there.
func (a *attempt) fenceReplicas(ctx context.Context) {
	for _, s := range a.sources {
		for _, addr := range s.Replicas {
			replica := a.known.Network.Source(addr, a.known.Password)
			if err := refuseWrites(ctx, replica); err != nil {
				a.result.Warnings = append(a.result.Warnings,
					fmt.Sprintf("%s would accept writes if it became master: %v", addr, describe(err)))
			} else {
				a.result.Fenced = append(a.result.Fenced, addr.String())
			}
			_ = replica.Close()
		}
	}
}

// cutOverWithoutPause cuts over without pausing or fencing the source.
func (a *attempt) cutOverWithoutPause(ctx context.Context) error {
	err := a.withoutWrites(ctx, func() error { return a.effects.Do(ctx, LabelLast, a.copyLastChanges) })
	if err == nil {
		a.result.Warnings = append(a.result.Warnings,
			"the source still accepts writes, but they are no longer imported")
	}
	return err
}

// withoutWrites waits for a moment, calls do, and fails if the source has counted a write in all that time.
func (a *attempt) withoutWrites(ctx context.Context, do func() error) error {
	before, err := a.writeCounts(ctx)
	if err == nil && ctxtime.Sleep(ctx, quietPeriod) != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return err
	}
	result := do()
	if after, err := a.writeCounts(ctx); err != nil {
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
func (a *attempt) compareUntracked(ctx context.Context) error {
	if !slices.ContainsFunc(a.sources, func(s *source) bool { return s.tracker == nil }) {
		return nil
	}
	a.Progress("comparing all keys, because the source does not allow CLIENT TRACKING")
	a.Step("comparing")
	diff, err := keycopy.Compare(ctx, a.from, a.to)
	if err == nil && diff.Differing() > 0 {
		return fmt.Errorf("%w (%s)", errUntrackedWrites, diff)
	}
	if err == nil && diff.Uncompared > 0 {
		a.Progress("warning: " + diff.String())
	}
	return err
}

func (a *attempt) writeCounts(ctx context.Context) (all []string, _ error) {
	for _, s := range a.sources {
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
func (a *attempt) copyLastChanges(ctx context.Context) error {
	if _, err := a.copyChanged(ctx, true); err != nil {
		return err
	}
	if err := keycopy.SyncFunctions(ctx, a.from, a.to); isTransient(err) {
		return err
	} else if err != nil { // the import can continue while the operator fixes the libraries
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	if err := a.compareUntracked(ctx); err != nil {
		return err
	}
	if err := errors.Join(a.checkUnchanged(ctx), a.to.AwaitReplicas(ctx)); err != nil {
		return err
	}
	there, err := a.from.Count(ctx)
	if err != nil {
		return err
	}
	here, err := a.to.Count(ctx)
	here.Keys-- // the marker key
	// A key that has expired is counted until its server removes it.
	if want, has := there.Keys-there.Expiring, here.Keys-here.Expiring; err == nil && want != has {
		return fmt.Errorf("%w: it has %s without an expiry, but the source has %d; "+
			"keep clients off the group until the cutover", errCounts, text.Count(int(has), "key"), want)
	}
	a.result.Keys = here.Keys
	return err
}
