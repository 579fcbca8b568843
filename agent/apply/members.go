package apply

import (
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/redis"
)

// retire stops an instance whose node left the group, and keeps its directory (promise data-wins).
// It records completion last, since repeating it is harmless.
func (a *Applier) retire(ctx context.Context, t Target) error {
	empty := false
	err := a.Effects.Do(ctx, LabelRetire, func(ctx context.Context) error {
		empty = t.Goal.Removed && t.Redis != nil && a.lastKeys(ctx, t) == 0
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		return a.Starter.Retire(ctx, t.Goal.ID)
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Retired, m.EndedEmpty = true, empty })
}

// setQuorum updates the local sentinel's quorum, and is idempotent. SENTINEL SET does not propagate
// (hazard S7), so every agent runs it.
func (a *Applier) setQuorum(ctx context.Context, t Target) error {
	err := a.Effects.Do(ctx, LabelQuorum, func(ctx context.Context) error {
		return t.Sentinel.SetQuorum(ctx, t.Goal.Monitor.MasterName, t.Goal.Monitor.Quorum)
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Change = t.Goal.Change })
}

// setMonitor is like setQuorum, but for all monitor settings.
func (a *Applier) setMonitor(ctx context.Context, t Target) error {
	err := a.Effects.Do(ctx, LabelMonitor, func(ctx context.Context) error { return t.Sentinel.SetMonitor(ctx, *t.Goal.Monitor) })
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Change = t.Goal.Change })
}

// resetSentinel resets the sentinel's replicas and peers, and then reintroduces s.Peers. It records the
// token first, so that an interruption never causes a second reset (hazard S5). The coordinator
// detects a missed reset and issues a new token when that is safe.
func (a *Applier) resetSentinel(ctx context.Context, s converge.Step, t Target) error {
	master := t.Goal.Monitor.MasterName
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Forgot = t.Goal.Forget }); err != nil {
		return err
	}
	err := a.Effects.Do(ctx, LabelForget, func(ctx context.Context) error { return t.Sentinel.Reset(ctx, master) })
	if err != nil {
		return err
	}
	for _, peer := range s.Peers {
		hello := redis.Hello{Addr: peer.Addr, MyID: peer.ID, MasterName: master, Master: s.Master}
		err := a.Effects.Do(ctx, LabelIntroduce, func(ctx context.Context) error { return t.Sentinel.Hello(ctx, hello) })
		if err != nil {
			return err
		}
	}
	return nil
}
