// Package publish writes an agent's report and tagged services to Consul. The report is held by a
// session that reserves the node's name.
//
// Any Consul error is treated as an outage: the latest report is written once Consul is back, and
// nothing on the node changes (promise fail-static).
package publish

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// Labels for the publisher's side effects.
const (
	LabelSession    effect.Label = "agent: make a Consul session"
	LabelTakeOver   effect.Label = "agent: end the session of its own earlier run"
	LabelReport     effect.Label = "agent: write the report"
	LabelRegister   effect.Label = "agent: register a service"
	LabelDeregister effect.Label = "agent: deregister a service"
	LabelEvents     effect.Label = "agent: record events"
	LabelRecovery   effect.Label = "agent: offer what it keeps to an empty Consul"
	LabelClaim      effect.Label = "agent: claim a group for a failover"
	LabelRelease    effect.Label = "agent: give the claim on a group up"
)

// Labels returns the package's effect labels.
func Labels() []effect.Label {
	return []effect.Label{LabelSession, LabelTakeOver, LabelReport, LabelRegister, LabelDeregister, LabelEvents, LabelRecovery, LabelClaim, LabelRelease}
}

// These intervals keep an idle publisher below 0.05 requests per second.
const (
	sessionTTL     = 120 * time.Second
	renewEvery     = 60 * time.Second
	renewRetry     = 10 * time.Second
	heartbeatEvery = fleet.HeartbeatInterval
	compareEvery   = 300 * time.Second
	retryMin       = 100 * time.Millisecond
	// retryMax caps the backoff. With jitter, tags stay stale for at most 2 s after an outage.
	retryMax = time.Second
	// retryAnswered caps the backoff if the session expired or the report key is still locked. Both
	// clear quickly.
	retryAnswered = 250 * time.Millisecond
	// reportGap is the minimum interval between report writes.
	reportGap = 20 * time.Millisecond
)

// ErrNameTaken means another live agent uses this node's name (hazard M4).
var ErrNameTaken = errors.New("the node name is taken")

// Options configures a Publisher.
type Options struct {
	Client  *consul.Client
	Keys    fleet.Keys
	Fleet   string
	Node    string
	Address string
	Boot    string
	// Session is the session of the agent's previous run. Keep persists a new session.
	Session string
	Keep    func(session string) error
	Effects effect.Runner
	Log     logrus.FieldLogger
	Now     func() time.Time
	// Random provides entropy for event IDs. Jitter spreads periodic requests.
	Random io.Reader
	Jitter consul.Jitter
}

// Publisher owns one node's report and services in Consul.
type Publisher struct {
	Options
	// names generates event IDs. Only Run uses it.
	names ulid.MonotonicReader
	wake  chan struct{}
	// recheck requests an immediate session renewal.
	recheck chan struct{}
	// republish requests a full rewrite.
	republish chan struct{}

	mu          sync.Mutex
	report      *fleet.Report
	services    []Service
	events      []fleet.Event
	traceEvents []fleet.Event
	recovery    *fleet.Recovery
	// live is a copy of session for use outside Run.
	live string
	// failed is the time of the last Consul failure.
	failed time.Time

	// Owned by Run.
	session string
	index   uint64
	written *fleet.Report
	// holdsNews is set if the session also holds the news key.
	holdsNews bool
	// mute is when writing the news key was last denied.
	mute       time.Time
	offered    *fleet.Recovery
	registered map[string]consul.Service
	compared   time.Time
	// renewed is the time of the last outage, restore or session loss. Services registered earlier
	// may be missing from the catalog.
	renewed time.Time
}

// New returns a Publisher. It writes nothing until Run is called.
func New(o Options) *Publisher {
	return &Publisher{Options: o, wake: make(chan struct{}, 1), recheck: make(chan struct{}, 1),
		republish: make(chan struct{}, 1), names: ulid.Monotonic(o.Random, 0), session: o.Session, live: o.Session}
}

// Publish queues the report and services, replacing any not yet written.
func (p *Publisher) Publish(r fleet.Report, services []Service) {
	p.mu.Lock()
	known := p.report != nil && sameReport(*p.report, r) && reflect.DeepEqual(p.services, services) &&
		len(p.events)+len(p.traceEvents) == 0
	p.report, p.services = &r, services
	p.mu.Unlock()
	if known {
		return // the heartbeat has its own timer
	}
	p.wakeUp()
}

// wakeUp signals Run to write pending changes.
func (p *Publisher) wakeUp() { wakeup.Send(p.wake) }

// Recheck renews the session immediately. Call it when Consul may have lost the session; if so,
// everything is rewritten.
func (p *Publisher) Recheck() { wakeup.Send(p.recheck) }

// Out records a Consul failure, so that the services are registered again when Consul recovers.
func (p *Publisher) Out() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = p.Now()
}

// outageSinceRenewal reports whether Consul has failed since the services were last renewed.
func (p *Publisher) outageSinceRenewal() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.failed.IsZero() && !p.failed.Before(p.renewed)
}

// Republish forces a rewrite of the report, services and recovery offer. Call it after Consul was
// restored to an older state (hazard K5).
func (p *Publisher) Republish() { wakeup.Send(p.republish) }

// maxEvents limits the event queue. The oldest events are dropped.
const maxEvents = 50

// RecordEvent queues an event for the fleet's history.
func (p *Publisher) RecordEvent(e fleet.Event) {
	e.Who, e.Node = "agent "+p.Node, p.Node
	if e.At.IsZero() {
		e.At = p.Now()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
	p.events = p.events[max(0, len(p.events)-maxEvents):]
}

// Run publishes until ctx is done. It returns ErrNameTaken if another agent holds the name.
func (p *Publisher) Run(ctx context.Context) error {
	renew := time.NewTicker(renewEvery + p.Jitter("renew", renewEvery/20))
	defer renew.Stop()
	again := time.NewTimer(heartbeatEvery)
	defer again.Stop()
	wait, outage := retryMin, false
	report := consul.SuppressRepeats(p.logOutcome)
	for {
		ask, more := p.await(ctx, renew.C, again.C)
		if !more {
			return nil
		}
		if ask.renew { // check the session before writing under it
			next := renewRetry
			if p.renew(ctx) {
				// Consul is reachable, so flush pending writes.
				ask.news = ask.news || outage || p.session == "" || p.outageSinceRenewal()
				outage, next = false, renewEvery
			}
			renew.Reset(next + p.Jitter("renew", next/20))
		}
		if ask.republish {
			p.written, p.offered, p.registered, p.renewed = nil, nil, nil, p.Now()
		}
		// During an outage, new changes do not shorten the backoff.
		if due := ask.retry || ask.news && !outage; !due || !p.hasReport() {
			continue
		}
		switch err := p.write(ctx); {
		case errors.Is(err, ErrNameTaken):
			return err
		case ctx.Err() != nil:
			return nil
		case err != nil:
			report("reporting", err)
			outage = true
			if errors.Is(err, consul.ErrUnavailable) {
				p.Out()
			} else if !errors.Is(err, consul.ErrDenied) {
				wait = min(wait, retryAnswered)
			}
			again.Reset(wait + p.Jitter("report", wait))
			wait = min(2*wait, retryMax)
			continue
		}
		report("reporting", nil)
		wait, outage = retryMin, false
		again.Reset(heartbeatEvery)
		_ = ctxtime.Sleep(ctx, reportGap) // await notices the cancellation
	}
}

// pendingWork is Run's pending work: renew the session, rewrite everything, write changes, or retry.
type pendingWork struct{ renew, republish, news, retry bool }

// await blocks until there is work and collects all pending signals, so that they are handled in a
// fixed order with one write. It returns false if ctx is done.
func (p *Publisher) await(ctx context.Context, renew, again <-chan time.Time) (pendingWork, bool) {
	var a pendingWork
	select {
	case <-ctx.Done():
		return a, false
	case <-renew:
		a.renew = true
	case <-p.recheck:
		a.renew = true
	case <-p.republish:
		a.republish = true
	case <-p.wake:
		a.news = true
	case <-again:
		a.retry = true
	}
	a.renew = wakeup.Received(renew) || a.renew
	a.renew = wakeup.Received(p.recheck) || a.renew
	a.republish = wakeup.Received(p.republish) || a.republish
	a.news = wakeup.Received(p.wake) || a.news || a.republish
	a.retry = wakeup.Received(again) || a.retry
	return a, true
}

// logOutcome logs when publishing starts to fail and when it recovers.
func (p *Publisher) logOutcome(what string, err error) {
	if err == nil {
		p.Log.Infof("%s is working again", what)
		return
	}
	p.Log.WithError(err).Warnf("%s failed; retrying, and the node keeps running unchanged", what)
}

// renew renews the session, forgetting it if expired, and reports whether Consul responded. A
// previous run's session is not renewed until acquire has written the report under it.
func (p *Publisher) renew(ctx context.Context) bool {
	if p.session == "" || p.index == 0 {
		return false
	}
	err := p.Client.RenewSession(ctx, p.session)
	switch {
	case errors.Is(err, consul.ErrSessionGone):
		p.forgetSession()
	case err != nil:
		p.Out()
		p.Client.RestartWatches() // the watches may be blocked on a failed server (hazard K11)
		p.Log.WithError(err).Warn("the node's session was not renewed: cannot reach Consul")
		return false
	}
	return true
}

// forgetSession makes the next write create a session and republish everything, because Consul may
// have dropped the node's services and recovery offer too (hazard K5). It also restarts the
// watches, in case Consul lost its state (K4).
func (p *Publisher) forgetSession() {
	p.setSession("")
	p.renewed = p.Now()
	p.index, p.written, p.offered, p.registered = 0, nil, nil, nil
	p.Client.RestartWatches()
}

func (p *Publisher) setSession(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.session, p.live = id, id
}

// Session returns the session that reserves the node's name, or "".
func (p *Publisher) Session() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.live
}

// hasReport reports whether Publish has been called. Until then, Run neither writes nor pauses.
func (p *Publisher) hasReport() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report != nil
}

func (p *Publisher) write(ctx context.Context) error {
	p.mu.Lock()
	report, services, recovery := p.report, p.services, p.recovery
	p.mu.Unlock()
	if err := p.writeReport(ctx, *report); err != nil {
		return err
	}
	if p.outageSinceRenewal() {
		p.renewed = p.Now() // if the outage persists, the write fails and is retried
	}
	if err := p.writeServices(ctx, services); err != nil {
		return err
	}
	if err := p.writeEvents(ctx); err != nil {
		return err
	}
	if err := p.writeRecovery(ctx, recovery); err != nil {
		return err
	}
	return p.writeTraceEvents(ctx)
}

// sameReport compares reports, ignoring timestamps.
func sameReport(a, b fleet.Report) bool {
	a.At, b.At, a.News, b.News = time.Time{}, time.Time{}, 0, 0
	return reflect.DeepEqual(a, b)
}

func (p *Publisher) nameTakenError(holder fleet.Report) error {
	return fmt.Errorf("%w: an agent at %s (machine ID %s) already reports as node %q, and this one is at %s: give one of them another "+
		"name in its agent.toml, or stop it; if this host only changed its address, wait: the name of an offline agent "+
		"is released within 4 minutes",
		ErrNameTaken, holder.Address, holder.MachineID, p.Node, p.Address)
}
