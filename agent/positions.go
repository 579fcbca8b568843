package agent

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
)

// tracker is a running positions.Tracker.
type tracker struct {
	*positions.Tracker
	stop context.CancelFunc
}

// addCopies adds the trackers' results to the facts about running replicas. A result is outdated once the server has
// received anything.
func (a *agent) addCopies(seen map[fleet.InstanceID]observe.Seen, facts converge.Facts) {
	for id, s := range seen {
		t := a.instances.Of(id).tracker
		if t == nil || s.Info == nil {
			continue
		}
		if r := t.Result(); r != nil && r.Copies.Own().Running && r.ReplID == s.Info.ReplID && r.Offset == s.Info.Offset {
			s.Facts.Copies = r.Copies
			seen[id], facts.Instances[id] = s, s.Facts
		}
	}
}

// trackPositions starts, updates and stops the trackers.
func (a *agent) trackPositions(ctx context.Context, seen map[fleet.InstanceID]observe.Seen, out converge.Outcome) {
	for _, id := range slices.Sorted(maps.Keys(a.instances)) {
		in := a.instances[id]
		input, wanted := a.trackerInput(id, seen, out)
		switch {
		case wanted && in.tracker != nil:
			in.tracker.Update(input)
		case wanted:
			t := &positions.Tracker{DataDir: a.cfg.DataDir, Store: a.store, Effects: a.effects, Log: a.log.WithField("instance", id),
				Disk: a.observer.Disk, Bar: a.bar, Demote: a.demote, Report: a.pub.RecordEvent, Changed: a.wakeUp,
				Covered: a.isCovered}
			ctx, stop := context.WithCancel(ctx)
			in.tracker = &tracker{t, stop}
			t.Update(input)
			a.background.Go(func() { t.Run(ctx) })
		case in.tracker != nil:
			in.tracker.stop()
			in.tracker = nil
		}
	}
}

// trackerInput returns the input for an instance's tracker, and whether it needs one.
func (a *agent) trackerInput(id fleet.InstanceID, seen map[fleet.InstanceID]observe.Seen, out converge.Outcome) (positions.Input, bool) {
	g, assigned := a.instanceGoal(id)
	_, hasServer := g.Server(a.cfg.Node)
	facts, secret := seen[id].Facts, a.secrets.Of(g)
	besideServer := g.Kind == fleet.KindSentinel && hasServer
	if a.outside.NoTracking || !assigned || secret.Version == 0 || !positions.Applies(&g, facts) || besideServer {
		return positions.Input{}, false
	}
	in := positions.Input{Goal: g, Via: a.observer.Via(g), Password: secret.Shown, Facts: facts}
	in.Blocked = facts.Problem != "" || a.instances.Of(id).failure.kind == converge.StartRedis || converge.CannotStart(out.Rules[id])
	s := a.localSentinel(g, seen)
	in.Named, in.Epoch, in.Disputed = s.Report.Master, s.Report.ConfigEpoch, s.Master.Down()
	return in, true
}

// bar makes a running replica ineligible for promotion. Trackers call it outside the main loop.
func (a *agent) bar(ctx context.Context, g fleet.InstanceGoal, server *redis.Server) error {
	defer a.wakeUp()
	applier := apply.Applier{Store: a.store, Effects: a.effects}
	step := converge.Step{Kind: converge.LowerPriority, Instance: g.ID, Elections: g.Cluster != nil}
	return applier.Do(ctx, step, apply.Target{Goal: g, Redis: server})
}

// demote makes a running master an ineligible replica. Trackers call it outside the main loop.
func (a *agent) demote(ctx context.Context, g fleet.InstanceGoal, server *redis.Server, master fleet.Addr) error {
	if err := a.effects.Do(ctx, LabelDepose, a.owner(g.ID).Guard(roles.NewestCopy, func(ctx context.Context) error {
		return server.ReplicaOf(ctx, master)
	})); err != nil {
		return err
	}
	barred := a.bar(ctx, g, server)
	return errors.Join(barred, a.effects.Do(ctx, LabelDepose, func(ctx context.Context) error {
		return errors.Join(server.EndClients(ctx), server.Unpause(ctx))
	}))
}
