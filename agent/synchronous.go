package agent

import (
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/settings"
	"github.com/redfleet/redfleet/agent/synchronous"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// inSyncMember is a running member.Member.
type inSyncMember struct {
	*synchronous.Member
	stop context.CancelFunc
	// stayingAt is the last time at which no stop of the server was planned.
	stayingAt time.Time
}

// runMembers starts, updates and stops the members of synchronous groups. It postpones a planned restart until the server has
// left the in-sync set, so that clients do not wait for it.
func (a *agent) runMembers(ctx context.Context, seen map[fleet.InstanceID]observe.Seen, out *converge.Outcome) {
	for _, id := range slices.Sorted(maps.Keys(a.instances)) {
		in, s := a.instances[id], seen[id]
		g, assigned := a.instanceGoal(id)
		secret := a.secrets.Of(g)
		if !assigned || secret.Version == 0 || !a.needsMember(&g, in) {
			if in.member != nil {
				in.member.stop()
				in.member = nil
			}
			continue
		}
		if in.member == nil && s.Facts.Identity != g.GroupID && !a.isCovered(&g, &s.Facts) {
			continue
		}
		restarts := func(step converge.Step) bool { return step.Instance == id && step.Kind == converge.Restart }
		input := synchronous.Input{
			Goal: g, Owner: a.owner(id), Via: a.observer.Via(g), Password: secret.Shown, PID: s.Facts.Unit.PID,
			Stopping:  s.Facts.Unit.Stopping || slices.ContainsFunc(out.Steps, restarts),
			SaveStops: s.Info != nil && !s.Info.SaveOK && s.Info.SaveStops,
			Skipped:   s.Facts.Redis != nil && s.Facts.Redis.Skipped || settings.ReplicaHasAOFGap(s),
			Forced:    s.Facts.Memory.Override.Allows(fence.RuleAwaitNewest, a.now()),
		}
		if a.isCovered(&g, &s.Facts) { // it is no stored copy, and as master it must be replaced
			input.Skipped, input.SaveStops = true, true
		}
		if in.tracker != nil {
			input.Tracker = in.tracker.Tracker
		}
		if in.member == nil {
			in.member = a.startMember(ctx, input)
		}
		switch in.member.Update(input); {
		case !input.Stopping:
			in.member.stayingAt = a.now()
		case in.member.Status().Awaited && a.now().Sub(in.member.stayingAt) < insync.LeaveTimeout:
			out.Steps = slices.DeleteFunc(out.Steps, restarts)
		}
	}
}

// inSyncSetHas reports whether a local replica is a member of its group's in-sync set.
func (a *agent) inSyncSetHas(id fleet.InstanceID) bool {
	in := a.instances[id]
	if in == nil || in.member == nil {
		return false
	}
	status := in.member.Status()
	return status.Awaited && slices.Contains(status.Report.Members, a.cfg.Node)
}

// needsMember reports whether an instance is a server of a synchronous group, or has yet to clean up after being one.
func (a *agent) needsMember(g *fleet.InstanceGoal, in *instanceState) bool {
	switch {
	case g.Kind != fleet.KindRedis || g.Assigned != fleet.Running || g.Monitor == nil:
		return false
	case a.owner(g.ID).Allows(roles.Takeover):
		in.noRecord = false
		return true
	case in.member != nil:
		return !in.member.Status().Left
	}
	in.noRecord = in.noRecord || synchronous.Stored(apply.Dir(a.cfg.DataDir, g.ID)).GroupID != g.GroupID
	return !in.noRecord
}

func (a *agent) startMember(ctx context.Context, input synchronous.Input) *inSyncMember {
	g := &input.Goal
	m := &synchronous.Member{
		Node: a.cfg.Node, Dir: apply.Dir(a.cfg.DataDir, g.ID), Key: a.keys.InSync(g.Group), Consul: a.client,
		Effects: a.effects, Log: a.log.WithField("instance", g.ID), Report: a.pub.RecordEvent, Changed: a.wakeUp,
		Inspect: a.inspectProcess,
	}
	m.Update(input)
	ctx, stop := context.WithCancel(ctx)
	a.background.Go(func() { m.Run(ctx) })
	return &inSyncMember{Member: m, stop: stop}
}

// inspectProcess samples a server's process. The PIDs of a simulated supervisor are not of this host.
func (a *agent) inspectProcess(pid int) kernel.Activity {
	switch simulated := a.outside.Supervisor.(type) {
	case nil:
		return kernel.Inspect(os.DirFS("/"), pid)
	case interface{ Inspect(pid int) kernel.Activity }:
		return simulated.Inspect(pid)
	}
	return kernel.Activity{}
}
