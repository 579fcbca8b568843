package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Effect labels of a failover on evidence, in order. Package publish labels the claim.
const (
	LabelGiveUp effect.Label = "agent: give the master's role up"
	LabelAsking effect.Label = "agent: note which sentinel is asked"
	LabelAsk    effect.Label = "agent: ask a sentinel for a failover"
	LabelTakeUp effect.Label = "agent: take the master's role up again"
)

const (
	// claimPatience is the timeout for Consul, and askPatience for the sentinel. Both are well
	// within evidence.Patience and the remainder of down-after.
	claimPatience = time.Second
	askPatience   = 500 * time.Millisecond
	// lookAgain is the poll interval for a request's preconditions.
	lookAgain = 20 * time.Millisecond
)

// succession is one attempt to trigger an immediate failover.
type succession struct {
	a        *agent
	g        fleet.InstanceGoal
	r        reign
	password secret.Password
	via      redis.Network
	claim    fleet.Claim
	marker   converge.GaveUp
	// held is the error from the last attempt to pause writes during a shutdown.
	held error
}

// succeed implements "Failover on evidence" in docs/internals/failover.md. On any error, it leaves
// the failover to the sentinels.
func (a *agent) succeed(ctx context.Context, g fleet.InstanceGoal, r reign, s observe.Seen) {
	password, err := a.password(ctx, g)
	if err != nil {
		return
	}
	x := &succession{a: a, g: g, r: r, password: password, via: a.observer.Via(g)}
	found := evidence.Case{Sentinels: s.Facts.Sentinels, Servers: s.Facts.Servers, Listening: s.Facts.PortOwner != "" || s.Facts.WrongAddress != ""}
	if r.ending { // the observer queries peers only if the server is down
		found = x.look(ctx)
	}
	err = x.run(ctx, found)
	var left *leftError
	switch {
	case err == nil, ctx.Err() != nil:
	case errors.As(err, &left):
		a.log.WithField("instance", g.ID).Infof("not requesting a failover (%s): %s", left.rule, left.reason)
	default:
		a.log.WithField("instance", g.ID).WithError(err).Warn("not requesting a failover")
	}
}

// leftError explains why a failover is left to the sentinels.
type leftError struct{ rule, reason string }

func (l *leftError) Error() string { return l.rule + ": " + l.reason }

func (x *succession) run(ctx context.Context, seen evidence.Case) error {
	d, err := x.await(ctx, seen)
	if err != nil {
		return err
	}
	if err := x.giveUp(ctx, d); err != nil {
		return err
	}
	if err := x.ask(ctx); err != nil {
		return errors.Join(err, x.takeUp(ctx))
	}
	if x.r.ending {
		x.a.claims.work.Go(func() { _ = x.take(ctx) }) // only to notify the other agents
		x.a.claims.work.Go(func() { x.holdOn(ctx) })
	}
	x.spread(ctx)
	return nil
}

// await polls until the decision is Ask, or returns a leftError if it is Leave.
func (x *succession) await(ctx context.Context, seen evidence.Case) (evidence.Decision, error) {
	for {
		d := x.decide(seen)
		switch d.Verdict {
		case evidence.Ask:
			return d, nil
		case evidence.Leave:
			return d, &leftError{d.Rule, d.Reason}
		}
		if ctxtime.Sleep(ctx, lookAgain) != nil {
			return d, ctx.Err()
		}
		x.a.notify.Alive()
		seen = x.look(ctx)
	}
}

func (x *succession) decide(seen evidence.Case) evidence.Decision {
	seen.Node, seen.Self, seen.Last = x.a.cfg.Node, x.g.Addr, x.r.last
	seen.Monitor, seen.SinceEnd, seen.Claimed = sentinel.Quickest(*x.g.Monitor, seen.Sentinels), x.a.now().Sub(x.r.ended), x.claim.Sentinel
	return evidence.Decide(seen)
}

func (x *succession) look(ctx context.Context) evidence.Case {
	back := x.back(ctx) // first: replicas must reach the master's latest offset
	sentinels, servers := x.a.observer.Group(ctx, x.g, x.password)
	return evidence.Case{Sentinels: sentinels, Servers: servers, Listening: back}
}

// giveUp writes the GaveUp marker, after which the instance starts only as a replica. It fails if a
// start was allowed since the exit was observed (hazard S20).
func (x *succession) giveUp(ctx context.Context, d evidence.Decision) error {
	id, err := ulid.New(ulid.Timestamp(x.a.now()), x.a.outside.Random)
	if err != nil {
		return err
	}
	x.claim = fleet.Claim{
		Format: fleet.Format, Group: x.g.Group, GroupID: x.g.GroupID, ID: id.String(), Node: x.a.cfg.Node,
		Master: x.g.Addr, Sentinel: d.Sentinel, At: x.a.now(),
	}
	x.marker = converge.GaveUp{Claim: x.claim.ID}
	if x.r.ending { // no claim precedes the request
		x.marker.Sentinel = d.Sentinel
	}
	return x.mark(ctx, LabelGiveUp, converge.GaveUp{}, x.marker)
}

// mark swaps the marker on disk from was to now. It fails if the marker changed or a start was
// allowed meanwhile.
func (x *succession) mark(ctx context.Context, label effect.Label, was, now converge.GaveUp) error {
	return x.a.effects.Do(ctx, label, func(context.Context) error {
		swapped := false
		_, err := state.UpdateInstance(x.a.store, x.g.ID, func(m *converge.Memory) {
			if swapped = m.Starts == x.r.starts && m.GaveUp == was; swapped {
				m.GaveUp = now
			}
		})
		switch {
		case err != nil:
			return err
		case !swapped:
			return &leftError{"started-again", "the server was allowed to restart in the meantime"}
		}
		return x.a.store.SyncInstances()
	})
}

// ask rechecks the group, records the chosen sentinel and requests the failover. It returns an
// error only if no failover can result.
func (x *succession) ask(ctx context.Context) error {
	d, err := x.secure(ctx)
	if err != nil {
		return err
	}
	if asking := (converge.GaveUp{Claim: x.claim.ID, Sentinel: d.Sentinel}); asking != x.marker {
		if err := x.mark(ctx, LabelAsking, x.marker, asking); err != nil {
			return err
		}
		x.marker = asking
	}
	return x.request(ctx, d)
}

// secure guards the master role and rechecks the group. If the master has exited, it acquires the
// claim. If the master is shutting down, it pauses writes instead, as in a switchover
// (docs/internals/failover.md).
func (x *succession) secure(ctx context.Context) (evidence.Decision, error) {
	for {
		ending := x.r.ending
		if !ending {
			if err := x.take(ctx); err != nil {
				return evidence.Decision{}, err
			}
		}
		d, err := x.await(ctx, x.look(ctx))
		switch {
		case err != nil:
			return d, err
		case x.r.ending != ending: // the master exited meanwhile
		case ending && x.held != nil:
			return d, &leftError{"not-held", "the server could accept writes again while another is promoted: " + x.held.Error()}
		default:
			return d, nil
		}
	}
}

// take acquires the group's claim, which also makes the other agents poll faster.
func (x *succession) take(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimPatience)
	defer cancel()
	err := x.a.pub.Claim(ctx, x.claim)
	if errors.Is(err, publish.ErrNoClaim) {
		return &leftError{"no-claim", err.Error()}
	}
	return err
}

// request sends SENTINEL FAILOVER once. A refusal is an error. A lost reply is not, because a
// failover may still follow and the marker must stay.
func (x *succession) request(ctx context.Context, d evidence.Decision) error {
	sentinel, ok := x.g.SentinelOn(d.Sentinel)
	if !ok {
		return &leftError{"no-sentinel", d.Sentinel + " runs no sentinel of the group"}
	}
	asked := fleet.Mark{At: x.a.now(), Word: fleet.MarkAsked, Of: x.a.cfg.Node, To: d.Sentinel}
	err := x.a.effects.Do(ctx, LabelAsk, func(ctx context.Context) error {
		// Check as late as possible: if the node froze since the last poll, the sentinels may have
		// begun their own failover (hazard S18).
		if since := x.a.now().Sub(x.r.ended); since > evidence.Patience(*x.g.Monitor) {
			return &leftError{"too-late", fmt.Sprintf("the process exited %s ago", since.Round(time.Millisecond))}
		}
		ctx, cancel := context.WithTimeout(ctx, askPatience)
		defer cancel()
		return x.via.AskFailover(ctx, sentinel.Addr, x.g.SentinelPassword(x.password.Reveal()), x.g.Monitor.MasterName)
	})
	var left *leftError
	switch {
	case errors.As(err, &left):
		return left
	case redis.Refused(err):
		return &leftError{"refused", err.Error()}
	}
	x.a.mark(x.g, asked)
	why := d.Reason
	if err != nil {
		why += "; its reply was lost: " + err.Error()
	}
	x.a.log.WithField("instance", x.g.ID).Infof("asked the sentinel on %s for a failover, %s after detecting the process exit", d.Sentinel, x.a.now().Sub(x.r.ended).Round(time.Millisecond))
	x.a.pub.Tell(fleet.Event{Group: x.g.Group, What: "the sentinel on " + d.Sentinel + " was asked for a failover", Why: why})
	return nil
}

// takeUp clears the marker of a request that was refused or never sent.
func (x *succession) takeUp(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil // shutting down; the marker stays on disk
	}
	return x.mark(ctx, LabelTakeUp, x.marker, converge.GaveUp{})
}
