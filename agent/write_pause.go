package agent

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/evidence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// The agent renews a short pause and lets it expire, because CLIENT UNPAUSE would also end the pause of a switchover.
	// minPause lets a master resume before the sentinels miss it. After down-after, a pause of up to maxPause also outlasts
	// a delay of the agent.
	minPause, maxPause = 500 * time.Millisecond, 2 * time.Second
	renewPauseEvery    = 100 * time.Millisecond
	// exitPause is the last pause of an agent that exits. It lasts until a restarted agent has taken over.
	exitPause = 5 * time.Second
)

// writePause keeps a local master paused while it may have been replaced. It has its own goroutine, so that a busy
// server delays no query to the other nodes. It is safe for concurrent use.
type writePause struct {
	a *agent
	// access is replaced by the main loop, as passwords and TLS change.
	access atomic.Pointer[groupAccess]
	// lapsed is set while the lease of lost_after has lapsed, and isolated while the master is cut off.
	lapsed, isolated atomic.Bool
	// overridden is set while an operator lets the master write regardless.
	overridden atomic.Bool
	changed    chan struct{}
	stop       context.CancelFunc
}

// startWritePause returns a pause without a cause, which runs until it is stopped or the agent exits.
func (a *agent) startWritePause(agentCtx context.Context, access *groupAccess) *writePause {
	ctx, stop := context.WithCancel(agentCtx)
	p := &writePause{a: a, changed: make(chan struct{}, 1), stop: stop}
	p.access.Store(access)
	a.background.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-p.changed:
				p.hold(ctx, agentCtx)
			}
		}
	})
	return p
}

// set sets or clears one of the pause's flags.
func (p *writePause) set(flag *atomic.Bool, value bool) {
	if flag.Swap(value) != value {
		wakeup.Send(p.changed)
		p.a.wakeUp()
	}
}

func (p *writePause) wanted() bool {
	return (p.lapsed.Load() || p.isolated.Load()) && !p.overridden.Load()
}

// hold renews the pause for as long as it is wanted.
func (p *writePause) hold(ctx, agentCtx context.Context) {
	var server reconnecting[*redis.Server]
	defer server.close()
	pause := func(ctx context.Context, d time.Duration) (paused bool, err error) {
		c := p.access.Load()
		s := server.get(c, func() *redis.Server { return c.via.Server(c.g.Addr, c.password.Reveal()) })
		if role, err := s.Role(ctx); err != nil || role.Role != fleet.RoleMaster {
			return false, err
		}
		err = p.a.effects.Do(ctx, LabelHold, func(ctx context.Context) error { return s.PauseWrites(ctx, d) })
		return err == nil, err
	}
	report := pauseReport{p: p}
	for began := p.a.now(); p.wanted(); {
		length, downAfter := minPause, p.access.Load().g.Monitor.DownAfter.Std()
		if p.a.now().Sub(began) > downAfter {
			length = min(max(minPause, downAfter/3), maxPause)
		}
		switch paused, err := pause(ctx, length); {
		case paused:
			report.paused()
		case err != nil && ctx.Err() == nil:
			report.failed(err)
		}
		if ctxtime.Sleep(ctx, renewPauseEvery) != nil {
			if agentCtx.Err() != nil {
				_, _ = pause(context.WithoutCancel(ctx), exitPause)
			}
			return
		}
	}
	report.ended()
}

// pauseReport reports each stage of one pause once.
type pauseReport struct {
	p              *writePause
	began, advised bool
	failures       int
}

func (r *pauseReport) paused() {
	a, g := r.p.a, &r.p.access.Load().g
	log := a.log.WithField("instance", g.ID)
	isolated := r.p.isolated.Load() || g.Synchronous > 0 || !g.Monitor.DetectsLoss() // the flag may just have been cleared
	if !r.began {
		why := "too few sentinels on other nodes confirm its heartbeats, so it may be replaced (lost_after)"
		if isolated {
			why = "the other nodes have not confirmed it as master for " + evidence.IsolatedAfter.String() +
				", so they may replace it"
		}
		log.Warn("pausing writes: " + why)
		a.pub.RecordEvent(fleet.Event{Group: g.Group, What: "paused writes to the master on " + a.cfg.Node, Why: why})
	}
	if isolated && !r.advised {
		text := "writes stay paused until the other nodes confirm or replace this master. "
		if converge.ReplicasNeeded(g) > 0 {
			text += "Its durability level also requires a replica, which no override changes. "
		}
		log.Warn(text + fence.HowToWriteAlone(a.cfg.Node, g.ID))
	}
	r.began, r.advised = true, r.advised || isolated
}

func (r *pauseReport) failed(err error) {
	if r.failures++; r.failures == 2 { // a demotion closes the connection, which is no failure
		r.p.a.log.WithField("instance", r.p.access.Load().g.ID).WithError(err).
			Warn("cannot pause the master, so it may accept writes after it is replaced; retrying")
	}
}

func (r *pauseReport) ended() {
	if !r.began {
		return
	}
	a, g := r.p.a, &r.p.access.Load().g
	why := "the other nodes confirm it as master again, or can no longer replace it"
	switch {
	case r.p.overridden.Load():
		why = "an operator overrode the rule " + fence.RuleNoMajority
	case !r.advised:
		why = "no early failover has replaced it (lost_after)"
	}
	a.log.WithField("instance", g.ID).Info("resuming writes: " + why)
	a.pub.RecordEvent(fleet.Event{Group: g.Group, What: "resumed writes to the master on " + a.cfg.Node, Why: why})
}

// reconnecting holds a client until the group's password or TLS stage changes. The zero value holds none.
type reconnecting[C interface{ Close() error }] struct {
	client C
	login  string
}

func (r *reconnecting[C]) get(c *groupAccess, dial func() C) C {
	if login := c.login(); login != r.login {
		r.close()
		r.client, r.login = dial(), login
	}
	return r.client
}

func (r *reconnecting[C]) close() {
	if r.login != "" {
		_ = r.client.Close()
	}
	r.login = ""
}
