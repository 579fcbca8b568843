package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// MaxSlack is how late the masters may report their offsets for a second to be restorable.
const MaxSlack = 100 * time.Millisecond

// FollowOptions configures Follow. Only Spool is required.
type FollowOptions struct {
	// Spool is a local directory, as for Take. Room limits the bytes buffered there while the store
	// is unavailable (default 1 GiB). At the limit, reading stops until the store returns.
	Spool string
	Room  int64
	// Every is the upload interval, in whole seconds (default 5 s).
	Every time.Duration
	// State is called on each change, never concurrently. It must not block.
	State func(LogState)
}

// LogState is the log's status.
type LogState struct {
	// Until is the last second that this run uploaded.
	Until time.Time
	// Problem is the current error from the group or the store, if any.
	Problem string
	// NeedsBase is when the log restarted without a base backup, or zero. The log is usable only
	// from a backup with a later At. Taking that backup does not reset the field.
	NeedsBase time.Time
}

// Follow records the replication stream until ctx is done, retrying failures. It resumes from the
// end of the stored log or the newest backup, if a backlog reaches back that far, and never makes a
// server fork. It calls servers again after each failure, since members and passwords change.
// Concurrent followers are safe.
func (r *Repo) Follow(ctx context.Context, servers func(context.Context) (shards.Servers, error), o FollowOptions) error {
	s, err := r.openSpool(ctx, o.Spool, logDir, func() {})
	if err != nil {
		return err
	}
	defer s.close()
	if err := r.Effects.Do(ctx, LabelClear, s.clear); err != nil {
		return err
	}
	f := &follower{Repo: r, o: o, spool: s, outbox: outbox{wake: make(chan struct{}, 1)}}
	var stopSampler func()
	f.sampler, stopSampler = startSampler(ctx)
	defer stopSampler()
	sending, stop := context.WithCancel(context.WithoutCancel(ctx))
	var sender sync.WaitGroup
	sender.Go(func() { f.send(sending) })
	for wait := minBackoff; ctx.Err() == nil; wait = min(2*wait, maxBackoff) {
		began := time.Now()
		if err := f.session(ctx, servers); ctx.Err() == nil {
			f.updateState(func() { f.groupProblem = err })
		}
		if time.Since(began) > maxBackoff+maxLag {
			wait = minBackoff
		}
		_ = ctxtime.Sleep(ctx, wait) // the loop ends with the context
	}
	// The next run reads anything unsent from a backlog.
	giveUp := time.AfterFunc(2*time.Second, stop)
	close(f.outbox.wake)
	sender.Wait()
	giveUp.Stop()
	stop()
	_ = r.Effects.Do(ctx, LabelClear, s.clear) // the next run retries
	return ctx.Err()
}

// Retry backoff limits.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = time.Second
)

type follower struct {
	*Repo
	o       FollowOptions
	spool   *spool
	outbox  outbox
	sampler *sampler
	// starts are the possible resume points, best first; nil until the store is read.
	starts   []resumePoint
	sessions int
	// rereads counts temporary failures to read the end of the log.
	rereads int

	mu                         sync.Mutex
	state                      LogState
	groupProblem, storeProblem error
}

// maxRereads bounds follower.rereads, so that one object that stays unreadable does not stop the log.
const maxRereads = 6

// resumePoint is a resume point; based is set if a backup reaches it.
type resumePoint struct {
	point
	based bool
}

func (f *follower) updateState(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.state
	change()
	f.state.Problem = ""
	for _, err := range []error{f.groupProblem, f.storeProblem} {
		if err != nil {
			f.state.Problem = err.Error()
		}
	}
	if f.state != before && f.o.State != nil {
		f.o.State(f.state)
	}
}

// storedStarts returns the end of the stored log and the newest backup, the backup first if none
// reaches that end.
func (f *follower) storedStarts(ctx context.Context) ([]resumePoint, error) {
	backups, err := f.Backups(ctx)
	if err != nil {
		return nil, err
	}
	c, err := f.chain(ctx)
	if err != nil {
		return nil, err
	}
	backups = slices.DeleteFunc(backups, func(e Entry) bool { return !e.Restorable() || e.Foreign })
	starts := []resumePoint{}
	if len(backups) > 0 {
		starts = append(starts, resumePoint{backups[len(backups)-1].Manifest.point(), true})
	}
	var last *logPart
	var h *partHeader
	for _, last = range slices.Backward(c.parts) {
		if len(c.begins[last.to]) > 0 && last.to != last.from {
			continue
		}
		c.problem = nil
		if h, err = c.head(ctx, last); !errors.Is(c.problem, secret.ErrWrongKey) { // skip the end of another fleet's log
			break
		}
	}
	if h == nil && c.uncertain && f.rereads < maxRereads { // starting a new log would leave a gap
		f.rereads++
		return nil, c.problem
	}
	if h == nil {
		return starts, err
	}
	for _, e := range slices.Backward(backups) {
		found, err := c.reachableFrom(ctx, e.Manifest)
		if err != nil {
			return nil, err
		}
		if _, reached := found[last]; reached {
			return slices.Insert(starts, 0, resumePoint{h.To, true}), nil
		}
	}
	return append(starts, resumePoint{h.To, false}), nil
}

// session follows the group until a change or failure. The next session resumes from its last
// point.
func (f *follower) session(ctx context.Context, servers func(context.Context) (shards.Servers, error)) (err error) {
	if f.starts == nil {
		if f.starts, err = f.storedStarts(ctx); err != nil {
			return fmt.Errorf("finding the end of the backup log: %w", err)
		}
	}
	if f.outbox.full(f.o.Room) {
		return errFull
	}
	access, err := servers(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	g, err := connectGroup(ctx, access)
	if err != nil {
		return err
	}
	defer g.close()
	f.sampler.setGroup(g)
	from, chosen, err := f.chooseResumePoint(ctx, g, false)
	if err == nil && !f.continues(from) { // a replica that is a moment behind may have the longer backlog
		from, chosen, err = f.chooseResumePoint(ctx, g, true)
	}
	if err != nil {
		return err
	}
	f.sessions++
	s := &session{follower: f, group: g, began: began, head: partHeader{From: from.point, To: from.point}}
	defer s.close()
	if err := s.connect(ctx, chosen); err != nil {
		return err
	}
	f.updateState(func() {
		f.groupProblem = nil
		if from.based {
			f.state.NeedsBase = time.Time{}
		} else if !f.continues(from) || f.state.NeedsBase.IsZero() {
			f.state.NeedsBase = time.Now()
		}
	})
	f.starts = []resumePoint{from}
	return s.run(ctx)
}

func (f *follower) continues(from resumePoint) bool {
	return len(f.starts) > 0 && f.starts[0].id() == from.id()
}

// chooseResumePoint returns the first resume point that a replica of each shard can serve, falling back to the
// present.
//
// If thorough, it waits for every replica, and falls back to a master's backlog. That has the only
// copy of the last writes after a full sync of the replicas, as happens when the old master sends a
// PING during a switchover.
func (f *follower) chooseResumePoint(ctx context.Context, g *liveGroup, thorough bool) (resumePoint, []candidate, error) {
	sources, points, err := g.sources(ctx, sourceNeeds{each: thorough})
	if err != nil {
		return resumePoint{}, nil, err
	}
	now := g.point(time.Now().Unix(), points)
	for _, s := range append(slices.Clip(f.starts), resumePoint{point: now}) {
		if !s.sameSlots(now) {
			continue
		}
		var chosen []candidate
		for i, position := range s.Shards {
			if n := slices.IndexFunc(sources[i], func(c candidate) bool { return c.continues(position) }); n >= 0 {
				chosen = append(chosen, sources[i][n])
			} else if master := (candidate{g.shards[i].master, points[i]}); thorough && master.continues(position) {
				chosen = append(chosen, master)
			}
		}
		if len(chosen) == len(sources) {
			return s, chosen, nil
		}
	}
	return resumePoint{}, nil, errors.New("no replica's backlog is large enough to cover the latest writes; raise repl-backlog-size")
}

// continues reports whether c would accept a partial resync from p, as in
// masterTryPartialResynchronization (replication.c). A refused PSYNC would cause a fork. A master
// must have half of its backlog to spare, so that the result is still valid when the request
// arrives.
func (c candidate) continues(p Position) bool {
	if c.Role == fleet.RoleMaster && c.Offset-p.Offset > c.BacklogSize/2 {
		return false
	}
	return p.Offset <= c.shares(p.ReplID) && c.Oldest > 0 && p.Offset+1 >= c.Oldest
}

// shares returns the offset up to which c's stream matches replID, or a negative number.
func (c candidate) shares(replID string) int64 {
	switch replID {
	case c.ReplID:
		return c.Offset
	case c.ReplID2:
		return c.SecondOffset - 1
	}
	return -1
}
