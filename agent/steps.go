package agent

import (
	"context"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/trace"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// executeStep executes a step, and passes the results that apply to the running process to the observer.
func (a *agent) executeStep(ctx context.Context, s converge.Step) error {
	g, ok := a.instanceGoal(s.Instance)
	if !ok {
		return nil
	}
	password, err := a.secrets.Password(ctx, g)
	if err != nil && !g.Removed {
		return err
	}
	t := apply.Target{Goal: g, Password: password, Rotated: a.secrets.Credentials(g), Issuer: a.secrets.Of(g).Issuer}
	if s.Kind == converge.StartRedis && s.Fenced && a.aboveRestartLimit(g) {
		t.Goal.Restart = *a.cfg.RestartLimit // a start after a crash does not count as the replacement
	}
	t.Redis, t.Sentinel = a.observer.Connections(g.ID)
	t.Network = a.observer.Via(g)
	if s.Kind == converge.SetBack {
		return a.settings.Revert(ctx, s, t)
	}
	switch s.Kind {
	case converge.StartRedis, converge.StartSentinel, converge.RaisePriority, converge.LowerPriority, converge.Elect, converge.Prefer,
		converge.Unprefer, converge.EnableAOF, converge.RenewAOF, converge.EndStranded, converge.EndSyncLoop,
		converge.Restart, converge.Retire, converge.Release, converge.SetConfig, converge.SetQuorum,
		converge.Promote, converge.Meet, converge.ForgetNode, converge.Replicate, converge.ResetReplica,
		converge.SetTLS, converge.EndClear, converge.SetMonitor, converge.Renumber, converge.Repoint, converge.Forget,
		converge.SetPasswords, converge.AddPassword, converge.GiveWay, converge.Move, converge.MaskOrigin:
		a.log.WithField("instance", s.Instance).Infof("%s: %s", s.Kind, s.Reason)
	}
	if s.Kind == converge.StartRedis && !s.Empty && !a.applier.UnitsFence { // a unit's fence detects the engine itself
		a.engines.Recheck(ctx) // the engine determines which files are readable
	}
	began := a.now()
	err = explainReadOnly(a.applier.Do(ctx, s, t), a.cfg.DataDir)
	if err == nil {
		a.events.ReportStep(g, s)
	}
	if err == nil && s.Kind == converge.SetPasswords && s.Again {
		a.users.ReportReverted(g, s.Reason)
	}
	if err == nil && s.Kind == converge.ForSite {
		a.observer.ResetDrift(g.ID)
		a.log.WithField("instance", g.ID).Infof("site: %s: %s", s.Site.Do, s.Reason)
	}
	switch s.Kind {
	case converge.TryRewrite:
		a.observer.Rewrote(s.Instance, err)
		return nil // reported as a check of its own
	case converge.Promote:
		a.observer.RecordTakeoverRequest(s.Instance)
		if err == nil && !s.Again && g.Cluster != nil {
			a.trace.Action(g, trace.TakeoverRequested(&g, s.Master, began))
		}
	case converge.RaisePriority, converge.LowerPriority:
		if err == nil {
			a.announcePriority(ctx, t)
		}
	case converge.Elect:
		a.observer.RecordTakeoverRequest(s.Instance)
	case converge.TryWrite:
		a.observer.TriedWrite(s.Instance, err == nil)
	}
	return err
}

// LabelPriority is the effect label of announcePriority.
const LabelPriority effect.Label = "agent: make the sentinels read a replica's new priority"

// announcePriority makes the group's sentinels notice a server's new priority. If that fails, they do at their next poll.
func (a *agent) announcePriority(ctx context.Context, t apply.Target) {
	for _, m := range t.Goal.Sentinels {
		a.background.Go(func() {
			client := t.Network.Sentinel(m.Addr, t.Goal.SentinelPassword(t.Password.Reveal()))
			defer client.Close()
			_ = a.effects.Do(ctx, LabelPriority, client.PollSoon)
		})
	}
}
