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
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/topology/sentinel"
)

// The labels of a failover on evidence, in their order; the claim is publish's.
const (
	LabelGiveUp effect.Label = "agent: give the master's role up"
	LabelAsking effect.Label = "agent: note which sentinel is asked"
	LabelAsk    effect.Label = "agent: ask a sentinel for a failover"
	LabelTakeUp effect.Label = "agent: take the master's role up again"
)

const (
	// claimPatience bounds the wait for Consul, askPatience that for the sentinel:
	// both lie well within evidence.Patience and what a sentinel has left of down-after.
	claimPatience = time.Second
	askPatience   = 500 * time.Millisecond
	// lookAgain is between two looks at what is missing for a request.
	lookAgain = 20 * time.Millisecond
)

// succession is one attempt to have a failover at once.
type succession struct {
	a        *agent
	g        fleet.InstanceGoal
	r        reign
	password secret.Password
	via      redis.Network
	claim    fleet.Claim
	marker   converge.GaveUp
	// held is why the writes of a master that is ending could not be held when it was last looked at.
	held error
}

// succeed goes through the steps of docs/internals/failover.md, "Failover on evidence". Whatever
// stops it leaves the failover to the sentinels.
func (a *agent) succeed(ctx context.Context, g fleet.InstanceGoal, r reign, s observe.Seen) {
	password, err := a.password(ctx, g)
	if err != nil {
		return
	}
	x := &succession{a: a, g: g, r: r, password: password, via: a.observer.Via(g)}
	found := evidence.Case{Sentinels: s.Facts.Sentinels, Servers: s.Facts.Servers, Listening: s.Facts.PortOwner != "" || s.Facts.WrongAddress != ""}
	if r.ending { // the others are asked only about a server that is down
		found = x.look(ctx)
	}
	err = x.run(ctx, found)
	var left *leftError
	switch {
	case err == nil, ctx.Err() != nil:
	case errors.As(err, &left):
		a.log.WithField("instance", g.ID).Infof("asks nobody for a failover (%s): %s", left.rule, left.reason)
	default:
		a.log.WithField("instance", g.ID).WithError(err).Warn("asks nobody for a failover")
	}
}

// leftError: the failover is left to the sentinels.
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
		x.a.claims.work.Go(func() { _ = x.take(ctx) }) // for the other agents' sake alone
		x.a.claims.work.Go(func() { x.holdOn(ctx) })
	}
	x.spread(ctx)
	return nil
}

// await looks until the verdict is Ask, or an error that says why it never is.
func (x *succession) await(ctx context.Context, seen evidence.Case) (evidence.Decision, error) {
	for {
		d := x.decide(seen)
		switch d.Verdict {
		case evidence.Ask:
			return d, nil
		case evidence.Leave:
			return d, &leftError{d.Rule, d.Reason}
		}
		select {
		case <-ctx.Done():
			return d, ctx.Err()
		case <-time.After(lookAgain):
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
	back := x.back(ctx) // before the others: what it said last is what they are held to
	sentinels, servers := x.a.observer.Group(ctx, x.g, x.password)
	return evidence.Case{Sentinels: sentinels, Servers: servers, Listening: back}
}

// giveUp writes the marker: from here on this instance starts only as a replica,
// unless it was let start since its end was seen (hazard S20).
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
	if x.r.ending { // there is no claim to wait for before it is asked
		x.marker.Sentinel = d.Sentinel
	}
	return x.mark(ctx, LabelGiveUp, converge.GaveUp{}, x.marker)
}

// mark replaces the marker on disk, where it is still the one that was, and no start
// was let happen meanwhile.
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
			return &leftError{"started-again", "it was let start again meanwhile"}
		}
		return x.a.store.SyncInstances()
	})
}

// ask looks once more, notes whom it asks, and asks. An error means that no failover comes of
// it; one that may come of it is none.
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

// secure keeps others from the master's role, and looks once more. A master whose process has
// ended is claimed. One that is ending is there, as in a planned failover, which takes no claim
// either (docs/internals/failover.md): its writes are held.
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
		case x.r.ending != ending: // it has ended meanwhile
		case ending && x.held != nil:
			return d, &leftError{"not-held", "it could take writes again while another one is promoted: " + x.held.Error()}
		default:
			return d, nil
		}
	}
}

// take is the claim on the group. Other agents hear of it, and look often.
func (x *succession) take(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimPatience)
	defer cancel()
	err := x.a.pub.Claim(ctx, x.claim)
	if errors.Is(err, publish.ErrNoClaim) {
		return &leftError{"no-claim", err.Error()}
	}
	return err
}

// request is the one request. The sentinel's refusal is an error; whatever else
// becomes of it may end in a failover, and the marker stays.
func (x *succession) request(ctx context.Context, d evidence.Decision) error {
	sentinel, ok := x.g.SentinelOn(d.Sentinel)
	if !ok {
		return &leftError{"no-sentinel", d.Sentinel + " runs no sentinel of the group"}
	}
	asked := fleet.Mark{At: x.a.now(), Word: fleet.MarkAsked, Of: x.a.cfg.Node, To: d.Sentinel}
	err := x.a.effects.Do(ctx, LabelAsk, func(ctx context.Context) error {
		// As late as can be: a machine that stood still since the last look may find the
		// sentinels at a failover of their own (hazard S18).
		if since := x.a.now().Sub(x.r.ended); since > evidence.Patience(*x.g.Monitor) {
			return &leftError{"too-late", fmt.Sprintf("the process ended %s ago", since.Round(time.Millisecond))}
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
		why += "; its answer was lost: " + err.Error()
	}
	x.a.log.WithField("instance", x.g.ID).Infof("asked the sentinel on %s for a failover, %s after the process was seen to end", d.Sentinel, x.a.now().Sub(x.r.ended).Round(time.Millisecond))
	x.a.pub.Tell(fleet.Event{Group: x.g.Group, What: "the sentinel on " + d.Sentinel + " was asked for a failover", Why: why})
	return nil
}

// takeUp removes the marker of a request that was never made, or was refused.
func (x *succession) takeUp(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil // the agent ends: what is on disk holds
	}
	return x.mark(ctx, LabelTakeUp, x.marker, converge.GaveUp{})
}
