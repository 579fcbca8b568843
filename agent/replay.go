package agent

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

// replayWait is how long a pass waits for a new replay, which usually finds nothing to do.
const replayWait = 100 * time.Millisecond

// replayJob is an apply.Replay that runs beside the main loop. done is closed when it has ended.
type replayJob struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// awaitReplays removes each start until its replay has ended. Under systemd, the boot fence runs the replay instead.
func (a *agent) awaitReplays(ctx context.Context, out *converge.Outcome) {
	for _, g := range a.goal.Instances {
		if job := a.instances.Of(g.ID).replay; job != nil && g.Assigned != fleet.Running {
			job.cancel()
			<-job.done // its directory may be about to move
			a.instances.Of(g.ID).replay = nil
		}
	}
	out.Steps = slices.DeleteFunc(out.Steps, func(s converge.Step) bool {
		if s.Kind != converge.StartRedis || a.applier.UnitsFence {
			return false
		}
		g, _ := a.instanceGoal(s.Instance)
		in, replay, wait := a.instances.Of(g.ID), a.applier.ReplayFor(s, g), time.Millisecond
		switch {
		case in.replay == nil && replay == nil:
			return false
		case in.replay == nil:
			in.replay, wait = a.startReplay(ctx, replay), replayWait
		case s.Synced && replay == nil: // a master has appeared, and will send its data
			in.replay.cancel()
		}
		select {
		case <-in.replay.done:
			in.replay = nil
			return false
		case <-time.After(wait):
			out.Rules[g.ID], out.Reasons[g.ID] = converge.RuleReplaying, converge.ReasonReplaying
			out.Codes[g.ID] = fleet.CodeReplaying
			return true
		}
	})
}

func (a *agent) startReplay(ctx context.Context, replay *apply.Replay) *replayJob {
	ctx, cancel := context.WithCancel(ctx)
	job := &replayJob{cancel: cancel, done: make(chan struct{})}
	a.background.Go(func() {
		defer a.wakeUp()
		defer close(job.done)
		defer cancel()
		if e := replay.Run(ctx); e.What != "" {
			a.log.Warn(e.What + ": " + e.Why)
			a.pub.RecordEvent(e)
		}
	})
	return job
}
