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
	"github.com/redfleet/redfleet/internal/ha/roles"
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
	by       roles.Mechanism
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
func (a *agent) attemptFailover(ctx context.Context, g fleet.InstanceGoal, t masterTerm, s observe.Seen) {
	password, err := a.secrets.Password(ctx, g)
	if err != nil {
		return
	}
	attempt := &failoverAttempt{a: a, by: roles.Evidence, g: g, term: t, password: password, via: a.observer.Via(g)}
	found := evidence.Case{Sentinels: s.Facts.Sentinels, Servers: s.Facts.Servers,
		Listening: s.Facts.PortOwner != "" || s.Facts.WrongAddress != ""}
	if t.shuttingDown { // the observer queries peers only if the server is down
		found = attempt.observeGroup(ctx)
	}
	err = attempt.run(ctx, found)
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

func (e *declinedError) Error() string { return e.rule + ": " + e.reason }

func (a *failoverAttempt) run(ctx context.Context, seen evidence.Case) error {
	d, err := a.awaitDecision(ctx, seen)
	if err != nil {
		return err
	}
	if err := a.giveUpRole(ctx, d); err != nil {
		return err
	}
	if err := a.requestFailover(ctx); err != nil {
		return errors.Join(err, a.clearMarker(ctx))
	}
	if a.term.shuttingDown {
		a.a.background.Go(func() { _ = a.acquireClaim(ctx) }) // only to notify the other agents
		a.a.background.Go(func() { a.keepWritesPaused(ctx) })
	}
	a.announcePromotion(ctx)
	return nil
}

// awaitDecision polls until the decision is Ask, or returns a declinedError if it is Leave.
func (a *failoverAttempt) awaitDecision(ctx context.Context, seen evidence.Case) (evidence.Decision, error) {
	for {
		d := a.decide(seen)
		switch d.Verdict {
		case evidence.Ask:
			return d, nil
		case evidence.Leave:
			return d, &declinedError{d.Rule, d.Reason}
		}
		if ctxtime.Sleep(ctx, pollPreconditions) != nil {
			return d, ctx.Err()
		}
		a.a.notify.Alive()
		seen = a.observeGroup(ctx)
	}
}

func (a *failoverAttempt) decide(seen evidence.Case) evidence.Decision {
	seen.Node, seen.Self, seen.Last = a.a.cfg.Node, a.g.Addr, a.term.last
	seen.Monitor = sentinel.WithLowestThresholds(*a.g.Monitor, seen.Sentinels)
	seen.SinceEnd, seen.Claimed = a.a.now().Sub(a.term.endedAt), a.claim.Sentinel
	return evidence.Decide(seen)
}

func (a *failoverAttempt) observeGroup(ctx context.Context) evidence.Case {
	back := a.masterIsBack(ctx) // first: replicas must reach the master's latest offset
	sentinels, servers := a.a.observer.Group(ctx, a.g, a.password)
	return evidence.Case{Sentinels: sentinels, Servers: servers, Listening: back}
}

// giveUpRole writes the GaveUp marker, after which the instance starts only as a replica. It fails if a
// start was allowed since the exit was observed (hazard S20).
func (a *failoverAttempt) giveUpRole(ctx context.Context, d evidence.Decision) error {
	id, err := ulid.New(ulid.Timestamp(a.a.now()), a.a.outside.Random)
	if err != nil {
		return err
	}
	a.claim = fleet.Claim{
		Format: fleet.Format, Group: a.g.Group, GroupID: a.g.GroupID, ID: id.String(), Node: a.a.cfg.Node,
		Master: a.g.Addr, Sentinel: d.Sentinel, At: a.a.now(),
	}
	a.marker = converge.GaveUp{Claim: a.claim.ID}
	if a.term.shuttingDown { // no claim precedes the request
		a.marker.Sentinel = d.Sentinel
	}
	return a.swapMarker(ctx, LabelGiveUp, converge.GaveUp{}, a.marker)
}

// swapMarker swaps the marker on disk from was to now. It fails if the marker changed or a start was
// allowed meanwhile.
func (a *failoverAttempt) swapMarker(ctx context.Context, label effect.Label, was, now converge.GaveUp) error {
	return a.a.effects.Do(ctx, label, func(context.Context) error {
		swapped := false
		_, err := state.UpdateInstance(a.a.store, a.g.ID, func(m *converge.Memory) {
			if swapped = m.Starts == a.term.starts && m.GaveUp == was; swapped {
				m.GaveUp = now
			}
		})
		switch {
		case err != nil:
			return err
		case !swapped:
			return &declinedError{"started-again", "the server was allowed to restart in the meantime"}
		}
		return a.a.store.SyncInstances()
	})
}

// requestFailover rechecks the group, records the chosen sentinel and requests the failover. It returns an
// error only if no failover can result.
func (a *failoverAttempt) requestFailover(ctx context.Context) error {
	d, err := a.guardAndRecheck(ctx)
	if err != nil {
		return err
	}
	if asking := (converge.GaveUp{Claim: a.claim.ID, Sentinel: d.Sentinel}); asking != a.marker {
		if err := a.swapMarker(ctx, LabelAsking, a.marker, asking); err != nil {
			return err
		}
		a.marker = asking
	}
	return a.sendFailover(ctx, d)
}

// guardAndRecheck guards the master role and rechecks the group. If the master has exited, it acquires the
// claim. If the master is shutting down, it pauses writes instead, as in a switchover
// (docs/internals/failover.md).
func (a *failoverAttempt) guardAndRecheck(ctx context.Context) (evidence.Decision, error) {
	for {
		ending := a.term.shuttingDown
		if !ending {
			if err := a.acquireClaim(ctx); err != nil {
				return evidence.Decision{}, err
			}
		}
		d, err := a.awaitDecision(ctx, a.observeGroup(ctx))
		switch {
		case err != nil:
			return d, err
		case a.term.shuttingDown != ending: // the master exited meanwhile
		case ending && a.pauseErr != nil:
			return d, &declinedError{"not-held",
				"the server could accept writes again while another is promoted: " + a.pauseErr.Error()}
		default:
			return d, nil
		}
	}
}

// acquireClaim acquires the group's claim, which also makes the other agents poll faster.
func (a *failoverAttempt) acquireClaim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	err := a.a.pub.Claim(ctx, a.claim)
	if errors.Is(err, publish.ErrNoClaim) {
		return &declinedError{"no-claim", err.Error()}
	}
	return err
}

// sendFailover sends SENTINEL FAILOVER once. A refusal is an error. A lost reply is not, because a
// failover may still follow and the marker must stay.
func (a *failoverAttempt) sendFailover(ctx context.Context, d evidence.Decision) error {
	sentinel, ok := a.g.SentinelOn(d.Sentinel)
	if !ok {
		return &declinedError{"no-sentinel", d.Sentinel + " runs no sentinel of the group"}
	}
	asked := fleet.TraceEvent{At: a.a.now(), Word: fleet.MarkAsked, Of: cmp.Or(a.lost, a.a.cfg.Node), To: d.Sentinel}
	err := a.a.effects.Do(ctx, LabelAsk, a.a.owner(a.g.ID).Guard(a.by, func(ctx context.Context) error {
		// Check as late as possible: if the node froze since the last poll, the sentinels may have
		// begun their own failover (hazard S18).
		if since := a.a.now().Sub(a.term.endedAt); since > evidence.RequestDeadline(*a.g.Monitor) || ctx.Err() != nil {
			return &declinedError{"too-late", fmt.Sprintf("the failure was detected %s ago", since.Round(time.Millisecond))}
		}
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		return a.via.AskFailover(ctx, sentinel.Addr, a.g.SentinelPassword(a.password.Reveal()), a.g.Monitor.MasterName)
	}))
	var left *declinedError
	switch {
	case errors.As(err, &left):
		return left
	case redis.Refused(err), errors.Is(err, roles.ErrRefused):
		return &declinedError{"refused", err.Error()}
	}
	a.a.trace.Action(a.g, asked)
	why := d.Reason
	if err != nil {
		why += "; its reply was lost: " + err.Error()
	}
	a.a.log.WithField("instance", a.g.ID).Infof("asked the sentinel on %s for a failover, %s after detecting the failure", d.Sentinel, a.a.now().Sub(a.term.endedAt).Round(time.Millisecond))
	a.a.pub.RecordEvent(fleet.Event{Group: a.g.Group, What: "the sentinel on " + d.Sentinel + " was asked for a failover",
		Why: why})
	return nil
}

// clearMarker clears the marker of a request that was refused or never sent.
func (a *failoverAttempt) clearMarker(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil // shutting down; the marker stays on disk
	}
	return a.swapMarker(ctx, LabelTakeUp, a.marker, converge.GaveUp{})
}
