package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/witness"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// hearAgain is the minimum interval between subscriptions to a sentinel.
const hearAgain = time.Second

// ears subscribes to the local sentinels in the background and buffers their events for `redfleet
// replay`. No decision depends on it.
type ears struct {
	work sync.WaitGroup

	mu   sync.Mutex
	tape *witness.Tape
	of   map[fleet.InstanceID]*ear
}

// ear is a subscription to one sentinel.
type ear struct {
	goal  fleet.InstanceGoal
	since time.Time
	// stop is nil once the connection is closed.
	stop context.CancelFunc
}

func newEars(node string) *ears {
	return &ears{tape: witness.New(node), of: map[fleet.InstanceID]*ear{}}
}

// witness records an observation for replay, and subscribes to a sentinel that has just accepted
// password.
func (a *agent) witness(ctx context.Context, g fleet.InstanceGoal, password secret.Password, began time.Time, s observe.Seen) {
	a.ears.mu.Lock()
	defer a.ears.mu.Unlock()
	switch {
	case s.Sentinel != nil:
		m := s.Sentinel.Master
		a.ears.tape.SeePings(g.ID, witness.Pings{Began: began, Ended: a.now(), Master: m.Addr, Answer: m.LastAnswer, Pending: m.PingPending})
		a.listen(ctx, g, password)
	case g.Kind == fleet.KindRedis && s.Facts.Unit.State != "" && ctx.Err() == nil:
		a.ears.tape.See(&g, lookOf(began, a.now(), s))
	}
}

func lookOf(began, ended time.Time, s observe.Seen) witness.Look {
	l := witness.Look{Began: began, Ended: ended, Gone: s.Facts.Unit.State != fleet.UnitActive}
	if l.Gone {
		l.Exit = s.Facts.Unit.Exit
	}
	if i := s.Info; i != nil {
		l.Role, l.Offset, l.Inherited, l.Master, l.LinkUp = i.Role, i.Offset, max(0, i.SecondOffset-1), i.Master, i.LinkUp
		l.Ending, l.Refuses, l.Needs = i.Ending, i.Loading || i.RefusesWrites() || s.Cluster != nil && !s.Cluster.OK, i.MinReplicas
	}
	if s.Facts.Cluster != nil && s.Cluster != nil {
		l.Cluster = s.Facts.Cluster.View
	}
	return l
}

// listen subscribes to a sentinel if necessary. The caller must hold a.ears.mu.
func (a *agent) listen(ctx context.Context, g fleet.InstanceGoal, password secret.Password) {
	if e := a.ears.of[g.ID]; e != nil && (e.stop != nil || a.now().Sub(e.since) < hearAgain) {
		e.goal = g
		return
	}
	ctx, stop := context.WithCancel(ctx)
	e := &ear{goal: g, since: a.now(), stop: stop}
	a.ears.of[g.ID] = e
	via := a.observer.Via(g)
	a.ears.work.Go(func() {
		defer stop()
		err := via.Hear(ctx, g.Addr, g.SentinelPassword(password.Reveal()), witness.Words(), func(word, text string) {
			now := a.now()
			a.ears.mu.Lock()
			defer a.ears.mu.Unlock()
			a.ears.tape.Hear(&e.goal, now, word, text)
		})
		a.log.WithField("instance", g.ID).WithError(err).Debug("the subscription to Sentinel events was closed")
		a.ears.mu.Lock()
		defer a.ears.mu.Unlock()
		e.stop = nil
	})
}

// mark records one of the agent's own failover actions for replay.
func (a *agent) mark(g fleet.InstanceGoal, m fleet.Mark) {
	a.ears.mu.Lock()
	defer a.ears.mu.Unlock()
	a.ears.tape.Add(&g, a.now(), m)
}

// followedBy returns a local server's last master, named as in replay events.
func (a *agent) followedBy(g fleet.InstanceGoal) string {
	a.ears.mu.Lock()
	defer a.ears.mu.Unlock()
	return a.ears.tape.Followed(&g)
}

// tellMarks publishes completed bursts of replay events, and unsubscribes from sentinels no longer
// in the goal.
func (a *agent) tellMarks() {
	a.ears.mu.Lock()
	defer a.ears.mu.Unlock()
	for id, e := range a.ears.of {
		if !slices.ContainsFunc(a.goal.Instances, func(g fleet.InstanceGoal) bool { return g.ID == id && g.Addr == e.goal.Addr }) {
			if delete(a.ears.of, id); e.stop != nil {
				e.stop()
			}
		}
	}
	a.ears.tape.Only(a.goal.Instances)
	for _, e := range a.ears.tape.Due(a.now()) {
		a.pub.Chat(e)
	}
}
