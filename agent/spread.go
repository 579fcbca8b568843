package agent

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/herald"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/switchover"
)

// The labels of what follows a failover on evidence.
const (
	LabelFollow effect.Label = "agent: have the other replicas follow the promoted one"
	LabelTell   effect.Label = "agent: tell the other sentinels of the promotion"
)

// spreadIn bounds for how long after its request an agent spreads the word of the
// promotion. By then the sentinel that was asked has seen it itself, and no other one has
// counted the old master as down and begins a failover of its own: each had more than
// that left of down-after when the agent decided (package evidence).
const spreadIn = time.Second

// lookSoon is between two looks at a replica that is about to be promoted: clients wait for it.
const lookSoon = 5 * time.Millisecond

// openGroup gives the connections to an instance's whole group.
func openGroup(via redis.Network, g fleet.InstanceGoal, password secret.Password) *herald.Group {
	return herald.Open(via, herald.Target{
		Servers: g.Servers, Sentinels: g.Sentinels, MasterName: g.Monitor.MasterName, Open: g.Monitor.Open,
	}, password)
}

// spread has the group hear of the promotion at once, beside the agent's loop: another
// group's master may have crashed with this one. Wherever it ends, the sentinels go on by
// themselves.
func (x *succession) spread(ctx context.Context) {
	of, ok := x.g.SentinelOn(x.marker.Sentinel)
	if !ok {
		return
	}
	asked := switchover.Asked{Old: x.g.Addr, Of: of}
	x.a.claims.work.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, spreadIn)
		defer cancel()
		g := openGroup(x.via, x.g, x.password)
		defer g.Close()
		why := x.tellAll(ctx, g, asked)
		x.a.log.WithField("instance", x.g.ID).Infof("leaves the rest of the failover to the sentinels: %s", why)
	})
}

// tellAll looks and does what the word is, until there is none any more or ctx ends.
func (x *succession) tellAll(ctx context.Context, g *herald.Group, asked switchover.Asked) (why string) {
	for done := switchover.Wait; ; {
		servers, sentinels := g.Look(ctx)
		w := g.Decide(ctx, asked, servers, sentinels)
		var err error
		switch w.Do {
		case switchover.Over:
			return w.Why
		case switchover.Follow:
			err = x.a.effects.Do(ctx, LabelFollow, func(ctx context.Context) error { return g.Repoint(ctx, w) })
		case switchover.Tell:
			err = x.a.effects.Do(ctx, LabelTell, func(ctx context.Context) error { return g.TellSentinels(ctx, asked, w) })
		}
		if err != nil {
			w.Why = err.Error()
		} else if w.Do != done { // one step leads to the next
			done = w.Do
			continue
		}
		rest := lookAgain
		if w.Soon {
			rest = lookSoon
		}
		select {
		case <-ctx.Done():
			return w.Why
		case <-time.After(rest):
		}
	}
}
