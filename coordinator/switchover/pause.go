package switchover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis/announce"
)

// firstPause pauses the old master's writes. A slow master answers only after the fsync of the writes that came with
// the command, when little of the pause may be left. The pause is then repeated, until the master answers promptly.
func (r *run) firstPause(ctx context.Context) error {
	for length := switchover.Pause(r.params.DownAfter); ; {
		r.first = time.Now()
		r.until = r.first.Add(length)
		err := r.o.Effects.Do(ctx, LabelPause, func(ctx context.Context) error {
			return r.patient.PauseWrites(ctx, length)
		})
		if err != nil || !r.wasSlow(r.first) {
			return err
		}
		if since(r.out.HeldAt) > 2*r.patience {
			return fmt.Errorf("the server on %s stays slow although its writes are paused", r.o.Master.Node)
		}
		length = max(length, since(r.first)+time.Second)
	}
}

// pause renews the old master's write pause.
func (r *run) pause(ctx context.Context) error {
	length := switchover.Pause(r.params.DownAfter)
	sent := time.Now()
	err := r.o.Effects.Do(ctx, LabelPause, func(ctx context.Context) error { return r.old.PauseWrites(ctx, length) })
	if err != nil {
		return err
	}
	// The new pause began before its reply, and the previous one no earlier than its request. If
	// that has expired, there may have been a gap.
	if r.pauseRemaining() <= 0 {
		r.seen.Late()
	}
	r.until = sent.Add(length)
	return nil
}

// renewPause renews the pause with a poll's timeout, leaving the rest of the pause for demoting an
// unresponsive server.
func (r *run) renewPause(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, announce.PollTimeout)
	defer cancel()
	return r.pause(ctx)
}

// pauseRemaining returns the minimum remaining pause.
func (r *run) pauseRemaining() time.Duration { return remaining(r.until, time.Now(), time.Now()) }

// remaining returns the time remaining by the monotonic clock (now) or the wall clock, whichever is
// less. The monotonic clock stops during a suspend.
func remaining(until, now, wall time.Time) time.Duration {
	return min(until.Sub(now), until.Round(0).Sub(wall.Round(0)))
}

// since returns the time since t, by whichever clock shows more.
func since(t time.Time) time.Duration { return -remaining(t, time.Now(), time.Now()) }

// unpause unpauses writes. If it fails, the pause still expires.
func (r *run) unpause(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, unpauseTimeout+r.patience)
	defer cancel()
	err := r.o.Effects.Do(ctx, LabelUnpause, r.old.Unpause)
	if err != nil {
		return fmt.Errorf("%w; writes resume within %s", err, switchover.Pause(r.params.DownAfter))
	}
	return nil
}

// demote makes the paused old master a replica, so that it rejects the pending writes. Sentinel
// would do so about 10 s later (hazard S12). The agent normally persists the role, excluding manual
// CONFIG SET changes. An adopted server that has not moved gets no agent commands, so demote
// rewrites its configuration.
func (r *run) demote(ctx context.Context, to fleet.Addr) error {
	if err := r.o.Effects.Do(ctx, LabelDemote, func(ctx context.Context) error { return r.old.ReplicaOf(ctx, to) }); err != nil {
		return err
	}
	r.seen.Demote(r.pauseRemaining())
	if !slices.Contains(r.o.Target.Unmoved, r.o.Master.Node) {
		return nil
	}
	if err := r.o.Effects.Do(ctx, LabelKeep, r.old.ConfigRewrite); err != nil {
		r.out.Warnings = append(r.out.Warnings, err.Error()) // Sentinel demotes it again after a restart
	}
	return nil
}

// finish unpauses the demoted master, disconnects its clients and waits until it replicates from
// the new master.
func (r *run) finish(ctx context.Context) error {
	if r.out.slow { // it is about to sync the new master's writes
		r.old = r.patient
	}
	if err := r.unpause(ctx); err != nil {
		r.out.Warnings = append(r.out.Warnings, err.Error())
	}
	if err := r.o.Effects.Do(ctx, LabelClients, r.old.EndClients); err != nil {
		r.out.Warnings = append(r.out.Warnings, err.Error())
	}
	r.recordOnce(r.lapsed()) // the old master can take longer to sync than the agent waits
	if why := r.awaitOldMasterSync(ctx); why != "" {
		r.out.Warnings = append(r.out.Warnings, why)
	}
	return r.lapsed()
}

// lapsed returns ErrLapsed if the old master may have accepted writes that are lost.
func (r *run) lapsed() error {
	if r.seen.Lapsed {
		return fmt.Errorf("%w: any writes it acknowledged in that time are lost", ErrLapsed)
	}
	return nil
}

// awaitOldMasterSync waits for the old master to sync with the new one, or returns a warning. The new one may itself be
// replaced meanwhile, also by the old master.
func (r *run) awaitOldMasterSync(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for {
		old := announce.QueryServer(ctx, r.o.Master, r.old)
		switch {
		case old.LinkUp, old.Role == fleet.RoleMaster && old.ReplID != r.params.ReplID:
			return ""
		case old.Gone:
			return fmt.Sprintf("the server on %s exited before it caught up with the master on %s", r.o.Master.Node, r.out.To.Node)
		}
		if ctx.Err() != nil {
			return fmt.Sprintf("the server on %s is not replicating from %s yet", r.o.Master.Node, r.out.To.Node)
		}
		time.Sleep(pollInterval)
	}
}
