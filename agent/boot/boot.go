// Package boot implements the boot fence, which systemd runs before each server start to decide
// whether it may start, and in which role.
//
// The fence applies the agent's rules (packages converge and fence) in a separate process, so a
// node recovers without Consul or the agent (promise fail-static). It reads the agent's state from
// disk, queries the group, and writes the role to redis.conf. Under systemd, nothing else writes a
// role.
//
// An interrupted fence starts nothing, and the next run decides again (promise resumable).
//
// If the agent wrote the role, it could race with an automatic restart. The fence also implements the
// backoff for crash loops, because RestartSteps requires systemd 254.
package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/platform"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// pollInterval is the fence's poll interval, the same as the agent's for a stopped instance.
const pollInterval = 200 * time.Millisecond

// Options configures the fence.
type Options struct {
	Config specfile.AgentConfig
	// Instance is the instance to start.
	Instance fleet.InstanceID
	// Wait is how long to retry a blocked start. Zero means one attempt.
	Wait time.Duration
	// Stops tells Yield that the server gets SIGTERM as soon as it returns.
	Stops bool
	// OnHeld is called with each new reason why the instance stays down.
	OnHeld func(Held)
	// Hook is called at each labelled effect. It is nil in production.
	Hook effect.Hook
	// The simulation replaces these. Nil means the host's network, engine.Find and the kernel
	// clock.
	Network    observe.Network
	FindEngine engine.Finder
	Clock      state.Clock
}

// Held is the error for a start blocked by a rule in docs/internals/failover.md ("The fence"). A
// stopped server loses no data, whereas a second master does.
type Held struct {
	Instance fleet.InstanceID
	// Rule names the rule, or is "not-ready" if none was evaluated.
	Rule   string
	Reason string
}

// Error names the rule and the reason.
func (h *Held) Error() string {
	return fmt.Sprintf("%s is blocked by the rule %s: %s", h.Instance, h.Rule, h.Reason)
}

// Start describes an allowed start, whose role is already in redis.conf.
type Start struct {
	// Follow is the master to replicate from, or zero to start as master.
	Follow fleet.Addr
	Rule   string
	Reason string
}

// String returns a line for the journal.
func (s Start) String() string {
	role := "as the master"
	if s.Follow != (fleet.Addr{}) {
		role = "as a replica of " + s.Follow.String()
	}
	if s.Follow == site.Nowhere() {
		role = "as a detached replica"
	}
	return fmt.Sprintf("starts %s, by the rule %s: %s", role, s.Rule, s.Reason)
}

// Fence polls the group until the instance may start, and then writes its role. A round takes tens
// of milliseconds, or 0.4 s if a peer is unresponsive. After o.Wait, Fence returns a *Held. Other
// errors describe a local problem and its fix, and also block the start.
func Fence(ctx context.Context, o Options) (Start, error) {
	n, err := loadServerState(ctx, o)
	if err != nil {
		return Start{}, err
	}
	effects := effect.New(o.Hook)
	observer := n.newObserver(o)
	defer observer.Close()
	deadline := time.Now().Add(o.Wait)
	var last Held
	var ready *converge.Step // the start already prepared on disk
	replayed, source := false, ""
	for {
		if changed, _ := n.readPasswords(); changed { // on error, keep the previous passwords
			ready = nil
		}
		step, held := n.decide(ctx, observer)
		if step.Kind == converge.Promote {
			// A refused promotion is retried, and the hold's reason explains the wait.
			a := apply.Applier{Effects: effects}
			_ = a.Do(ctx, step.Step, apply.Target{Goal: n.instance, Password: n.password, Network: observer.Via(n.instance)})
			observer.RecordTakeoverRequest(o.Instance)
		}
		if held == nil && step.Replay.Wanted && !replayed {
			began := time.Now()
			replayed, source = true, n.replay(ctx, o, effects, step.Step)
			if ctx.Err() != nil {
				return Start{}, context.Cause(ctx)
			}
			// It can take minutes even to find that there is nothing to replay, and the next fence would begin again.
			took := time.Since(began)
			deadline = deadline.Add(took)
			if source != "" || took > pollInterval {
				continue // the decision is old by now
			}
		}
		if held == nil {
			if ready == nil || !ready.SameStart(step.Step) {
				err := n.prepare(ctx, effects, step.Step)
				if (errors.Is(err, apply.ErrOutdated) || errors.Is(err, apply.ErrFilled)) && ctx.Err() == nil {
					continue
				}
				if err != nil {
					return Start{}, err
				}
				ready = &step.Step
			}
			if !step.Stale(time.Now()) {
				return Start{Follow: step.Follow, Rule: step.rule, Reason: step.Reason + source}, nil
			}
			held = &Held{Instance: o.Instance, Rule: ruleStale, Reason: "the decision to start as the master is several seconds old " +
				"because this node or its disk stalled; checking again"}
		} else {
			ready = nil
		}
		if *held != last && o.OnHeld != nil {
			o.OnHeld(*held)
		}
		last = *held
		if ready == nil && held.Rule != ruleRunning { // otherwise the start is already recorded
			if err := n.noteDown(ctx, effects); err != nil {
				return Start{}, errors.Join(held, err)
			}
		}
		if !time.Now().Add(pollInterval).Before(deadline) {
			return Start{}, held
		}
		if ctxtime.Sleep(ctx, pollInterval) != nil {
			return Start{}, errors.Join(held, context.Cause(ctx))
		}
	}
}

// newObserver returns an observer that assumes the instance is down, and always uses n's current
// credentials.
func (n *nodeState) newObserver(o Options) *observe.Observer {
	observer := observe.New(o.Config.DataDir, n.store, downUnits{}, time.Now)
	observer.DownSince, observer.Patient = n.downSince, true
	observer.Address = o.Config.Address
	observer.Hostname = o.Config.AnnounceHostname
	observer.Bind = o.Config.Bind
	observer.Network = o.network()
	observer.OwnUsers = func(fleet.InstanceGoal) fleet.OwnUsers { return n.rotated.Own }
	observer.Issuer = func(fleet.InstanceGoal) *pki.Issuer { return n.issuer }
	return observer
}

// ruledStep is a step with the rule that allowed it.
type ruledStep struct {
	converge.Step
	rule string
}

// decide observes and plans once. With a *Held, it may also return a cluster Promote step.
func (n nodeState) decide(ctx context.Context, observer *observe.Observer) (ruledStep, *Held) {
	if n.instance.Assigned != fleet.Running {
		return ruledStep{}, &Held{Instance: n.instance.ID, Rule: ruleRetired,
			Reason: "this node left the group " + n.instance.Group +
				"; its files are kept, and the agent disables the unit"}
	}
	seen := observer.Observe(ctx, n.instance, n.password)
	seen.Facts.NoAgent = seen.Facts.Memory.Final != converge.FinalState{} && !agentRuns(ctx, observer.Network, n.config.HTTP)
	id := n.instance.ID
	if seen.Facts.PortOwner != "" {
		if process := observer.RunningServer(n.instance); process != "" {
			return ruledStep{}, &Held{Instance: id, Rule: ruleRunning, Reason: "its server is already running as " + process}
		}
	}
	out := converge.Plan(n.goal, converge.Facts{
		Now: time.Now(), Instances: map[fleet.InstanceID]converge.Instance{id: seen.Facts},
	})
	for _, s := range out.Steps {
		if s.Kind == converge.StartRedis {
			return ruledStep{s, out.Rules[id]}, nil
		}
	}
	held := &Held{Instance: id, Rule: out.Rules[id], Reason: out.Reasons[id]}
	if slices.ContainsFunc(out.Steps, func(s converge.Step) bool { return s.Kind == converge.Install }) { // left to the agent, which knows the owner
		held.Reason = fmt.Sprintf("its directory %s is missing; the agent creates it: systemctl start redfleet-agent",
			apply.Dir(n.config.DataDir, id))
	}
	held.Rule = cmp.Or(held.Rule, notReady)
	if i := slices.IndexFunc(out.Steps, func(s converge.Step) bool { return s.Kind == converge.Promote }); i >= 0 {
		return ruledStep{Step: out.Steps[i]}, held
	}
	return ruledStep{}, held
}

// ruleRetired blocks an instance whose node left the group.
const ruleRetired = "retired"

// ruleRunning blocks a second start of a server, as when an operator runs the fence.
const ruleRunning = "already-running"

// ruleStale blocks a start whose observations are too old.
const ruleStale = "stale-answers"

// notReady is reported if no rule was evaluated.
const notReady = "not-ready"

// replay runs the apply.Replay that a start needs, if any, and returns its outcome as a further clause for the journal.
func (n nodeState) replay(ctx context.Context, o Options, effects effect.Runner, s converge.Step) string {
	a, err := n.applier(ctx, effects)
	if err != nil || platform.For(n.config).ConfigureApplier(a) != nil {
		return "" // the start fails too, and says why
	}
	replay := a.ReplayFor(s, n.instance)
	if replay == nil {
		return ""
	}
	done := make(chan fleet.Event, 1)
	go func() { done <- replay.Run(ctx) }()
	for slow := time.After(time.Second); ; {
		select {
		case <-slow:
			if o.OnHeld != nil {
				o.OnHeld(Held{Instance: o.Instance, Rule: converge.RuleReplaying, Reason: converge.ReasonReplaying})
			}
		case e := <-done:
			if e.What == "" {
				return ""
			}
			return "; " + e.What + ": " + e.Why
		}
	}
}

// prepare writes the role. It first clears the downtime record, which would otherwise make the next
// fence assume a long outage.
func (n nodeState) prepare(ctx context.Context, effects effect.Runner, s converge.Step) error {
	err := effects.Do(ctx, LabelClear, func(context.Context) error { return n.store.ClearDown(n.instance.ID) })
	if err != nil {
		return err
	}
	a, err := n.applier(ctx, effects)
	if err != nil {
		return err
	}
	// Set the owner for backups placed by root. If the user is missing, the unit cannot start anyway.
	_ = platform.For(n.config).ConfigureApplier(a)
	return a.Prepare(ctx, s, apply.Target{Goal: n.instance, Password: n.password, Rotated: n.rotated, Issuer: n.issuer})
}

func (n nodeState) noteDown(ctx context.Context, effects effect.Runner) error {
	return effects.Do(ctx, LabelDown, func(context.Context) error { return n.store.NoteDown(n.instance.ID) })
}

// The fence's effect labels, in addition to those of package apply.
const (
	LabelDown  effect.Label = "fence: note since when an instance is down"
	LabelClear effect.Label = "fence: forget since when it was down"
)

// Labels returns the effect labels common to all fences, which excludes the chown under systemd.
func Labels() []effect.Label {
	return []effect.Label{LabelDown, LabelClear, apply.LabelBegin, apply.LabelHold, apply.LabelRedis, apply.LabelRemember}
}

// downUnits stands in for systemd, which runs the fence only while the server is down. A manual run
// detects a running server by its port.
type downUnits struct{}

// Status always reports an inactive unit.
func (downUnits) Status(context.Context, fleet.InstanceID) (fleet.UnitStatus, error) {
	return fleet.UnitStatus{State: fleet.UnitInactive}, nil
}
