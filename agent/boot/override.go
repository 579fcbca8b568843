package boot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Override is a start despite one rule of the fence, which an operator has yet to confirm.
type Override struct {
	// Instance is the goal of the server or sentinel, and Start how it would start now.
	Instance fleet.InstanceGoal
	Start    Start
	// Discards is set for the rule await-newest, and describes the writes that are given up. Running is set if the server
	// is already running as a replica, and is promoted instead of started.
	Discards string
	Running  bool
	// Paused is set if the server is a cut-off master, which accepts writes again instead of being started.
	Paused bool

	via      redis.Network
	password secret.Password
	rule     string
	store    *state.Store
	effects  effect.Runner
}

const labelOverride effect.Label = "fence: set or remove an operator's override"

// PlanOverride checks that the rule is what holds the instance, and that it would start without it. It changes nothing.
// The error is a *Held if another rule holds the instance.
func PlanOverride(ctx context.Context, o Options, rule string) (Override, error) {
	n, err := loadState(ctx, o)
	if err != nil {
		return Override{}, err
	}
	observer := n.newObserver(o)
	defer observer.Close()
	id := n.instance.ID
	in := observer.Observe(ctx, n.instance, n.password).Facts
	in.DownSince = time.Now().AddDate(0, 0, -1) // skip time-limited rules; the actual start enforces them
	decide := func(override converge.Override) converge.Outcome {
		in.Memory.Override = override
		return converge.Plan(n.goal, converge.Facts{Now: time.Now(), Instances: map[fleet.InstanceID]converge.Instance{id: in}})
	}
	plan := Override{Instance: n.instance, rule: rule, store: n.store, effects: effect.New(o.Hook)}
	if rule == fence.RuleAwaitNewest && n.instance.Synchronous > 0 {
		err := n.planLastResort(ctx, observer, &plan)
		return plan, err
	}
	if rule == fence.RuleAwaitNewest {
		if err := n.planContinuation(observer, in, &plan); err != nil || plan.Running {
			return plan, err
		}
	}
	if rule == fence.RuleNoMajority && in.PortOwner != "" && in.Memory.Isolation == converge.IsolationPaused {
		plan.Paused, plan.Start.Reason = true, "an operator chose to accept writes without confirmation by the other nodes"
		return plan, nil
	}
	if in.PortOwner != "" {
		return Override{}, fmt.Errorf("%s is running, or its port is in use (%s); nothing was changed", id, in.PortOwner)
	}
	now := decide(converge.Override{})
	hidden := rule == fence.RuleNoMajority && now.Rules[id] == fence.RuleNoData // which is then reported as the next rule
	if now.Rules[id] != rule && !hidden && plan.Discards == "" {
		return Override{}, fmt.Errorf("%s is not blocked by the rule %s, so nothing was changed: %s", id, rule, now.Reasons[id])
	}
	if rule == fence.RuleNoData { // the agent passes the override on to the coordinator, because all nodes must start
		plan.Start.Reason = "an operator chose to start the group without its missing data"
		return plan, nil
	}
	out := decide(converge.Override{Rule: rule, At: time.Now().UnixMilli()})
	for _, s := range out.Steps {
		if s.Kind == converge.StartRedis || s.Kind == converge.StartSentinel {
			plan.Start = Start{Follow: s.Follow, Rule: out.Rules[id], Reason: s.Reason}
			return plan, nil
		}
	}
	return Override{}, &Held{Instance: id, Rule: out.Rules[id], Reason: out.Reasons[id]}
}

// planContinuation checks that the group is waiting, and that this node has the newest copy that is available.
func (n nodeState) planContinuation(observer *observe.Observer, in converge.Instance, plan *Override) error {
	g := &n.instance
	plan.Running = in.PortOwner != ""
	if plan.Running && !in.Copies.Own().Running {
		return fmt.Errorf("%s is running, but no agent reports its position, so nothing was changed: "+
			"check that redfleet-agent is running this release", g.ID)
	}
	wait := in.Copies.Wait()
	if wait == nil {
		return notTheNewest(g)
	}
	plan.Discards = wait.Discards(n.config.Node)
	plan.Start.Reason = "an operator chose to continue without " + wait.For + ", which discards " + plan.Discards
	plan.via, plan.password = observer.Via(*g), n.password
	return nil
}

// planLastResort checks that a synchronous group is waiting because its copies are outdated, and that this is the best one.
func (n nodeState) planLastResort(ctx context.Context, observer *observe.Observer, plan *Override) error {
	g := &n.instance
	plan.via, plan.password, plan.Running = observer.Via(*g), n.password, true
	server := plan.via.Server(g.Addr, n.password.Reveal())
	defer func() { _ = server.Close() }()
	self, err := server.InSync(ctx)
	if err != nil {
		return fmt.Errorf("%s does not respond, so nothing was changed: %w", g.ID, err)
	}
	if !self.Note.LastResort || self.Note.Copy == nil {
		return notTheNewest(g)
	}
	plan.Discards = self.Note.Copy.Lacks()
	plan.Start.Reason = "an operator chose to continue from an outdated copy, which discards " + plan.Discards
	return nil
}

func notTheNewest(g *fleet.InstanceGoal) error {
	return fmt.Errorf("%s is not the newest available copy of a group that is waiting, so nothing was changed: "+
		"redfleet status %s names the node on which to run this command", g.ID, g.Group)
}

// promoted reports whether the running server has become the master.
func (o Override) promoted(ctx context.Context) bool {
	server := o.via.Server(o.Instance.Addr, o.password.Reveal())
	defer func() { _ = server.Close() }()
	role, _ := server.Role(ctx)
	return role.Role == fleet.RoleMaster
}

// startsAlone reports whether the server starts as master without a majority, in which case it must not be paused.
func (o Override) startsAlone() bool {
	return o.rule == fence.RuleNoMajority && !o.Paused && o.Instance.Kind == fleet.KindRedis && o.Start.Follow == fleet.Addr{}
}

// done reports whether the override has taken effect.
func (o Override) done(ctx context.Context, before, now converge.Memory) bool {
	switch {
	case o.Paused:
		return now.Isolation != converge.IsolationPaused
	case o.Running:
		return o.promoted(ctx)
	}
	return now.Tries != before.Tries
}

// Apply lets the agent or the boot fence start the instance once, and waits for that start. They
// reevaluate the rules with fresh observations. The override is removed when Apply returns.
func (o Override) Apply(ctx context.Context) (err error) {
	id := o.Instance.ID
	set := func(override converge.Override) (stored converge.Memory, _ error) {
		err := o.effects.Do(context.WithoutCancel(ctx), labelOverride, func(context.Context) (err error) {
			stored, err = state.UpdateInstance(o.store, id, func(m *converge.Memory) {
				m.Override = override
				if override.Rule != "" && o.startsAlone() {
					m.Isolation = converge.IsolationOverridden
				}
			})
			return err
		})
		return stored, err
	}
	before, err := set(converge.Override{Rule: o.rule, At: time.Now().UnixMilli()})
	if err != nil {
		return err
	}
	defer func() {
		_, failed := set(converge.Override{})
		err = errors.Join(err, failed)
	}()
	expired := time.After(converge.OverrideFor)
	for {
		var now converge.Memory
		if _, err := o.store.Instance(id, &now); err != nil || o.done(ctx, before, now) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-expired:
			return &Held{Instance: id, Rule: notReady, Reason: fmt.Sprintf("nothing has changed within %s, and the override has expired; "+
				"check that redfleet-agent is running this release, and see the instance's journal for the rule that blocks it", converge.OverrideFor)}
		case <-time.After(pollInterval):
		}
	}
}
