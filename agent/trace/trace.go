// Package trace collects what `redfleet replay` shows: the events of the local sentinels, and the agent's own polls and
// actions. An event can trigger a pass, but no decision depends on it.
//
// Buffer batches these entries (marks) into events. It performs no I/O and emits nothing in a steady state.
package trace

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// resubscribeInterval is the minimum interval between subscriptions to a sentinel.
const resubscribeInterval = time.Second

// switchMasterDelay is the time from a sentinel's change of master to an extra pass. A coordinator demotes the old
// master within it. If the coordinator has died, the pass must do so before the write pause expires.
const switchMasterDelay = 200 * time.Millisecond

// Recorder subscribes to the local sentinels in the background, and buffers the entries.
type Recorder struct {
	Observer *observe.Observer
	Log      logrus.FieldLogger
	Now      func() time.Time
	// Publish receives each completed burst of entries.
	Publish func(fleet.Event)
	// Wake triggers a pass.
	Wake func()
	// Buffer belongs to the Recorder, which guards it with mu.
	Buffer *Buffer

	work          sync.WaitGroup
	mu            sync.Mutex
	subscriptions map[fleet.InstanceID]*subscription
}

// subscription is a subscription to one sentinel.
type subscription struct {
	goal  fleet.InstanceGoal
	since time.Time
	// stop is nil once the connection is closed.
	stop context.CancelFunc
}

// Observe records an observation for replay, and subscribes to a sentinel that has just accepted
// password.
func (r *Recorder) Observe(
	ctx context.Context, g fleet.InstanceGoal, password secret.Password, began time.Time, s observe.Seen,
) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case s.Sentinel != nil:
		m := s.Sentinel.Master
		r.Buffer.SeePings(g.ID,
			pingTimes{Began: began, Ended: r.Now(), Master: m.Addr, Answer: m.LastAnswer, Pending: m.PingPending})
		r.subscribe(ctx, g, password)
	case g.Kind == fleet.KindRedis && s.Facts.Unit.State != "" && ctx.Err() == nil:
		r.Buffer.See(&g, pollOf(began, r.Now(), s))
	}
}

func pollOf(began, ended time.Time, s observe.Seen) serverPoll {
	p := serverPoll{Began: began, Ended: ended, Gone: s.Facts.Unit.State != fleet.UnitActive}
	if p.Gone {
		p.Exit = s.Facts.Unit.Exit
	}
	if i := s.Info; i != nil {
		p.Role = i.Role
		p.Offset = i.Offset
		p.Inherited = max(0, i.SecondOffset-1)
		p.Master = i.Master
		p.LinkUp = i.LinkUp
		p.Ending, p.Needs = i.Ending, i.MinReplicas
		p.Refuses = i.Loading || i.RefusesWrites() || s.Cluster != nil && !s.Cluster.OK
	}
	if s.Facts.Cluster != nil && s.Cluster != nil {
		p.Cluster = s.Facts.Cluster.View
	}
	return p
}

// subscribe subscribes to a sentinel if necessary. The caller must hold r.mu.
func (r *Recorder) subscribe(ctx context.Context, g fleet.InstanceGoal, password secret.Password) {
	if e := r.subscriptions[g.ID]; e != nil && (e.stop != nil || r.Now().Sub(e.since) < resubscribeInterval) {
		e.goal = g
		return
	}
	ctx, stop := context.WithCancel(ctx)
	e := &subscription{goal: g, since: r.Now(), stop: stop}
	if r.subscriptions == nil {
		r.subscriptions = map[fleet.InstanceID]*subscription{}
	}
	r.subscriptions[g.ID] = e
	via := r.Observer.Via(g)
	r.work.Go(func() {
		defer stop()
		err := via.SubscribeSentinel(ctx, g.Addr, g.SentinelPassword(password.Reveal()), sentinelChannels(), func(channel, text string) {
			if channel == "+switch-master" {
				time.AfterFunc(switchMasterDelay, r.Wake)
			}
			now := r.Now()
			r.mu.Lock()
			defer r.mu.Unlock()
			r.Buffer.Record(&e.goal, now, channel, text)
		})
		r.Log.WithField("instance", g.ID).WithError(err).Debug("the subscription to Sentinel events was closed")
		r.mu.Lock()
		defer r.mu.Unlock()
		e.stop = nil
	})
}

// Action records one of the agent's own failover actions for replay.
func (r *Recorder) Action(g fleet.InstanceGoal, e fleet.TraceEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Buffer.Add(&g, r.Now(), e)
}

// LastMaster returns a local server's last master, named as in replay events.
func (r *Recorder) LastMaster(g fleet.InstanceGoal) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Buffer.Followed(&g)
}

// Flush publishes completed bursts of replay events, and unsubscribes from sentinels no longer
// in the goal.
func (r *Recorder) Flush(goal *fleet.Goal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.subscriptions {
		if !slices.ContainsFunc(goal.Instances, func(g fleet.InstanceGoal) bool {
			return g.ID == id && g.Addr == e.goal.Addr
		}) {
			delete(r.subscriptions, id)
			if e.stop != nil {
				e.stop()
			}
		}
	}
	r.Buffer.Only(goal.Instances)
	for _, e := range r.Buffer.Due(r.Now()) {
		r.Publish(e)
	}
}

// Wait waits for the subscriptions, whose context must be canceled.
func (r *Recorder) Wait() { r.work.Wait() }
