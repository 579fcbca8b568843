package agent

import (
	"cmp"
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
	// claimTimeout is the timeout for Consul, and queryTimeout for the sentinel. Both are well
	// within evidence.Patience and the remainder of down-after.
	claimTimeout = time.Second
	queryTimeout = 500 * time.Millisecond
	// pollPreconditions is the poll interval for a request's preconditions.
	pollPreconditions = 20 * time.Millisecond
)

// failoverAttempt is one attempt to trigger an immediate failover.
type failoverAttempt struct {
	a        *agent
	g        fleet.InstanceGoal
	term     masterTerm
	password secret.Password
	via      redis.Network
	claim    fleet.Claim
	marker   converge.GaveUp
	// lost is the master's node if the attempt is a deputy's. g then omits the members on that node.
	lost string
	// pauseErr is the error from the last attempt to pause writes during a shutdown.
	pauseErr error
}

// attemptFailover implements "Failover on evidence" in docs/internals/failover.md. On any error, it leaves
// the failover to the sentinels.
func (a *agent) attemptFailover(ctx context.Context, g fleet.InstanceGoal, r masterTerm, s observe.Seen) {
	password, err := a.password(ctx, g)
	if err != nil {
		return
	}
	x := &failoverAttempt{a: a, g: g, term: r, password: password, via: a.observer.Via(g)}
	found := evidence.Case{Sentinels: s.Facts.Sentinels, Servers: s.Facts.Servers,
		Listening: s.Facts.PortOwner != "" || s.Facts.WrongAddress != ""}
	if r.shuttingDown { // the observer queries peers only if the server is down
		found = x.observeGroup(ctx)
	}
	err = x.run(ctx, found)
	var left *declinedError
	switch {
	case err == nil, ctx.Err() != nil:
	case errors.As(err, &left):
		a.log.WithField("instance", g.ID).Infof("not requesting a failover (%s): %s", left.rule, left.reason)
	default:
		a.log.WithField("instance", g.ID).WithError(err).Warn("not requesting a failover")
	}
}

// declinedError explains why a failover is left to the sentinels.
type declinedError struct{ rule, reason string }

func (l *declinedError) Error() string { return l.rule + ": " + l.reason }

func (x *failoverAttempt) run(ctx context.Context, seen evidence.Case) error {
	d, err := x.awaitDecision(ctx, seen)
	if err != nil {
		return err
	}
	if err := x.giveUpRole(ctx, d); err != nil {
		return err
	}
	if err := x.requestFailover(ctx); err != nil {
		return errors.Join(err, x.clearMarker(ctx))
	}
	if x.term.shuttingDown {
		x.a.claims.work.Go(func() { _ = x.acquireClaim(ctx) }) // only to notify the other agents
		x.a.claims.work.Go(func() { x.keepWritesPaused(ctx) })
	}
	x.announcePromotion(ctx)
	return nil
}

// awaitDecision polls until the decision is Ask, or returns a declinedError if it is Leave.
func (x *failoverAttempt) awaitDecision(ctx context.Context, seen evidence.Case) (evidence.Decision, error) {
	for {
		d := x.decide(seen)
		switch d.Verdict {
		case evidence.Ask:
			return d, nil
		case evidence.Leave:
			return d, &declinedError{d.Rule, d.Reason}
		}
		if ctxtime.Sleep(ctx, pollPreconditions) != nil {
			return d, ctx.Err()
		}
		x.a.notify.Alive()
		seen = x.observeGroup(ctx)
	}
}

func (x *failoverAttempt) decide(seen evidence.Case) evidence.Decision {
	seen.Node, seen.Self, seen.Last = x.a.cfg.Node, x.g.Addr, x.term.last
	seen.Monitor = sentinel.WithLowestThresholds(*x.g.Monitor, seen.Sentinels)
	seen.SinceEnd, seen.Claimed = x.a.now().Sub(x.term.endedAt), x.claim.Sentinel
	return evidence.Decide(seen)
}

func (x *failoverAttempt) observeGroup(ctx context.Context) evidence.Case {
	back := x.masterIsBack(ctx) // first: replicas must reach the master's latest offset
	sentinels, servers := x.a.observer.Group(ctx, x.g, x.password)
	return evidence.Case{Sentinels: sentinels, Servers: servers, Listening: back}
}

// giveUpRole writes the GaveUp marker, after which the instance starts only as a replica. It fails if a
// start was allowed since the exit was observed (hazard S20).
func (x *failoverAttempt) giveUpRole(ctx context.Context, d evidence.Decision) error {
	id, err := ulid.New(ulid.Timestamp(x.a.now()), x.a.outside.Random)
	if err != nil {
		return err
	}
	x.claim = fleet.Claim{
		Format: fleet.Format, Group: x.g.Group, GroupID: x.g.GroupID, ID: id.String(), Node: x.a.cfg.Node,
		Master: x.g.Addr, Sentinel: d.Sentinel, At: x.a.now(),
	}
	x.marker = converge.GaveUp{Claim: x.claim.ID}
	if x.term.shuttingDown { // no claim precedes the request
		x.marker.Sentinel = d.Sentinel
	}
	return x.swapMarker(ctx, LabelGiveUp, converge.GaveUp{}, x.marker)
}

// swapMarker swaps the marker on disk from was to now. It fails if the marker changed or a start was
// allowed meanwhile.
func (x *failoverAttempt) swapMarker(ctx context.Context, label effect.Label, was, now converge.GaveUp) error {
	return x.a.effects.Do(ctx, label, func(context.Context) error {
		swapped := false
		_, err := state.UpdateInstance(x.a.store, x.g.ID, func(m *converge.Memory) {
			if swapped = m.Starts == x.term.starts && m.GaveUp == was; swapped {
				m.GaveUp = now
			}
		})
		switch {
		case err != nil:
			return err
		case !swapped:
			return &declinedError{"started-again", "the server was allowed to restart in the meantime"}
		}
		return x.a.store.SyncInstances()
	})
}

// requestFailover rechecks the group, records the chosen sentinel and requests the failover. It returns an
// error only if no failover can result.
func (x *failoverAttempt) requestFailover(ctx context.Context) error {
	d, err := x.guardAndRecheck(ctx)
	if err != nil {
		return err
	}
	if asking := (converge.GaveUp{Claim: x.claim.ID, Sentinel: d.Sentinel}); asking != x.marker {
		if err := x.swapMarker(ctx, LabelAsking, x.marker, asking); err != nil {
			return err
		}
		x.marker = asking
	}
	return x.sendFailover(ctx, d)
}

// guardAndRecheck guards the master role and rechecks the group. If the master has exited, it acquires the
// claim. If the master is shutting down, it pauses writes instead, as in a switchover
// (docs/internals/failover.md).
func (x *failoverAttempt) guardAndRecheck(ctx context.Context) (evidence.Decision, error) {
	for {
		ending := x.term.shuttingDown
		if !ending {
			if err := x.acquireClaim(ctx); err != nil {
				return evidence.Decision{}, err
			}
		}
		d, err := x.awaitDecision(ctx, x.observeGroup(ctx))
		switch {
		case err != nil:
			return d, err
		case x.term.shuttingDown != ending: // the master exited meanwhile
		case ending && x.pauseErr != nil:
			return d, &declinedError{"not-held",
				"the server could accept writes again while another is promoted: " + x.pauseErr.Error()}
		default:
			return d, nil
		}
	}
}

// acquireClaim acquires the group's claim, which also makes the other agents poll faster.
func (x *failoverAttempt) acquireClaim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	err := x.a.pub.Claim(ctx, x.claim)
	if errors.Is(err, publish.ErrNoClaim) {
		return &declinedError{"no-claim", err.Error()}
	}
	return err
}

// sendFailover sends SENTINEL FAILOVER once. A refusal is an error. A lost reply is not, because a
// failover may still follow and the marker must stay.
func (x *failoverAttempt) sendFailover(ctx context.Context, d evidence.Decision) error {
	sentinel, ok := x.g.SentinelOn(d.Sentinel)
	if !ok {
		return &declinedError{"no-sentinel", d.Sentinel + " runs no sentinel of the group"}
	}
	asked := fleet.TraceEvent{At: x.a.now(), Word: fleet.MarkAsked, Of: cmp.Or(x.lost, x.a.cfg.Node), To: d.Sentinel}
	err := x.a.effects.Do(ctx, LabelAsk, func(ctx context.Context) error {
		// Check as late as possible: if the node froze since the last poll, the sentinels may have
		// begun their own failover (hazard S18).
		if since := x.a.now().Sub(x.term.endedAt); since > evidence.Patience(*x.g.Monitor) || ctx.Err() != nil {
			return &declinedError{"too-late", fmt.Sprintf("the failure was detected %s ago", since.Round(time.Millisecond))}
		}
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		return x.via.AskFailover(ctx, sentinel.Addr, x.g.SentinelPassword(x.password.Reveal()), x.g.Monitor.MasterName)
	})
	var left *declinedError
	switch {
	case errors.As(err, &left):
		return left
	case redis.Refused(err):
		return &declinedError{"refused", err.Error()}
	}
	x.a.traceAction(x.g, asked)
	why := d.Reason
	if err != nil {
		why += "; its reply was lost: " + err.Error()
	}
	x.a.log.WithField("instance", x.g.ID).Infof("asked the sentinel on %s for a failover, %s after detecting the failure", d.Sentinel, x.a.now().Sub(x.term.endedAt).Round(time.Millisecond))
	x.a.pub.Tell(fleet.Event{Group: x.g.Group, What: "the sentinel on " + d.Sentinel + " was asked for a failover",
		Why: why})
	return nil
}

// clearMarker clears the marker of a request that was refused or never sent.
func (x *failoverAttempt) clearMarker(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil // shutting down; the marker stays on disk
	}
	return x.swapMarker(ctx, LabelTakeUp, x.marker, converge.GaveUp{})
}
