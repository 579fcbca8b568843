package apply

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

var errWriteTaken = errors.New("the replica accepted a write instead of refusing it with READONLY")

// runOnLiveInstance executes the steps that need a running instance.
func (a *Applier) runOnLiveInstance(ctx context.Context, s converge.Step, t Target) error {
	if t.Redis == nil && t.Sentinel == nil {
		return nil // exited since planning
	}
	key := t.Goal.ProbeKey()
	switch s.Kind {
	case converge.TryRewrite:
		return a.Effects.Do(ctx, LabelRewrite, func(ctx context.Context) error { return a.rewrite(ctx, t) })
	case converge.SetConfig:
		return a.setConfig(ctx, s, t)
	case converge.OverrideUnsafe:
		return a.overrideLive(ctx, s, t)
	case converge.WriteProbe:
		return a.Effects.Do(ctx, LabelProbe, func(ctx context.Context) error {
			return t.Redis.Set(ctx, key, t.Goal.Seed.Probe)
		})
	case converge.TryWrite:
		return a.Effects.Do(ctx, LabelTryWrite, func(ctx context.Context) error { return tryWrite(ctx, t, key) })
	case converge.ClearProbe:
		return a.Effects.Do(ctx, LabelClear, func(ctx context.Context) error { return t.Redis.Del(ctx, key) })
	case converge.RaisePriority:
		if err := a.allowElections(ctx, s, t); err != nil {
			return err
		}
		return a.raisePriority(ctx, t)
	case converge.LowerPriority:
		if err := a.barElections(ctx, s, t); err != nil {
			return err
		}
		return a.lowerPriority(ctx, t)
	case converge.Elect:
		return a.elect(ctx, s, t)
	case converge.Prefer:
		return a.prefer(ctx, s, t)
	case converge.Unprefer:
		return a.unprefer(ctx, s, t)
	case converge.EnableAOF:
		return a.restoreAppendOnly(ctx, t, "yes")
	case converge.DisableAOF:
		return a.restoreAppendOnly(ctx, t, "no")
	case converge.RenewAOF:
		return a.renewAOF(ctx, t)
	case converge.RewriteAOF:
		return a.Effects.Do(ctx, LabelAOF, t.Redis.RewriteAOF)
	case converge.Introduce:
		return a.introduce(ctx, s, t)
	case converge.SetQuorum:
		return a.setQuorum(ctx, t)
	case converge.SetMonitor:
		return a.setMonitor(ctx, t)
	case converge.SetPassive:
		return a.setPassive(ctx, s, t)
	case converge.Forget:
		return a.resetSentinel(ctx, s, t)
	}
	return fmt.Errorf("unknown step %q", s.Kind)
}

func tryWrite(ctx context.Context, t Target, key string) error {
	switch err := t.Redis.Set(ctx, key, "refuse-me"); {
	case errors.Is(err, redis.ErrReadOnly), errors.Is(err, redis.ErrMoved):
		return nil
	case err != nil:
		return err
	}
	return errWriteTaken
}

func (a *Applier) raisePriority(ctx context.Context, t Target) error {
	err := a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error {
		if err := t.Redis.ConfigSet(ctx, "replica-priority", "100"); err != nil {
			return err
		}
		return a.rewrite(ctx, t, "replica-priority")
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.RaisePriority = false })
}

// lowerPriority sets replica-priority to 0, after recording that it must be restored.
func (a *Applier) lowerPriority(ctx context.Context, t Target) error {
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.RaisePriority = true }); err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelPriority, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, "replica-priority", "0") })
}

// elect makes a replica promotable before it has caught up. The priority is not saved, and a restart resets it.
func (a *Applier) elect(ctx context.Context, s converge.Step, t Target) error {
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.RaisePriority = true }); err != nil {
		return err
	}
	if err := a.allowElections(ctx, s, t); err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelPriority, t.owner(s.Site).Guard(roles.NewestCopy, func(ctx context.Context) error {
		err := t.Redis.ConfigSet(ctx, replicaPriority, strconv.Itoa(s.Priority))
		switch {
		case err != nil, s.Master == fleet.Addr{}:
			return err
		case s.Takeover: // the coordinator's repair then assigns the slots
			return t.Redis.TakeOver(ctx, nil, nil)
		case t.Goal.Cluster != nil:
			return t.Redis.Promote(ctx, redis.Forced)
		}
		return t.Redis.ResetLinkDowntime(ctx, s.Master)
	}))
}

// introduce sends a peer's hello to the local sentinel. With epochs of 0, it conveys only the
// peer's identity.
func (a *Applier) introduce(ctx context.Context, s converge.Step, t Target) error {
	hello := redis.Hello{
		Addr: s.Peer.Addr, MyID: s.Peer.ID,
		MasterName: t.Goal.Monitor.MasterName, Master: s.Master,
	}
	return a.Effects.Do(ctx, LabelIntroduce, func(ctx context.Context) error { return t.Sentinel.Hello(ctx, hello) })
}

// LabelSyncLoop labels stopping a replica that keeps requesting full syncs.
const LabelSyncLoop effect.Label = "agent: stop a replica in a sync loop"

// endSyncLoop records the loop first, so that the fence holds the replica once it has stopped. The replica
// stops without a last snapshot: its master has the data, and it would refuse to stop if its disk is the cause (hazard D2).
func (a *Applier) endSyncLoop(ctx context.Context, s converge.Step, t Target) error {
	if t.Redis == nil {
		return nil // exited since planning
	}
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.SyncLoop = s.SyncLoop }); err != nil {
		return err
	}
	if err := a.Effects.Do(ctx, LabelSyncLoop, func(ctx context.Context) error { return t.Redis.ConfigSet(ctx, "save", "") }); err != nil {
		return err
	}
	return a.stopForRestart(ctx, LabelSyncLoop, t)
}
