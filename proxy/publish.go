package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// sessionTTL is the TTL of the report's session. Consul may take twice as long to expire it.
	sessionTTL = 15 * time.Second
	// gather is the delay that batches related changes into one report.
	gather = 50 * time.Millisecond
	// lastWordsIn is how long shutdown waits for Consul.
	lastWordsIn = 2 * time.Second
	// Queue limits while Consul is unreachable. Both queues fit in one transaction.
	mostEvents, mostTraces = 20, 40
)

// publisher writes the proxy's report, services and events in the background, so that a Consul
// outage blocks nothing.
type publisher struct {
	p    *proxy
	wake chan struct{}
	// finishing requests the final round, and done is closed after it.
	finishing, done chan struct{}
	fault           func(what string, err error)

	mu             sync.Mutex
	report         fleet.ProxyReport
	events, traces []fleet.Event
	// seen is the report observed in Consul since the last round, or nil.
	seen []byte

	session string
	written []byte
	// renewed and compared are the times of the last session renewal and service comparison.
	renewed, compared time.Time
	registered        map[string]consul.Service
}

func newPublisher(p *proxy) *publisher {
	return &publisher{p: p, wake: make(chan struct{}, 1), finishing: make(chan struct{}), done: make(chan struct{}), fault: consul.Once(p.tellOfConsul)}
}

func (u *publisher) show(r fleet.ProxyReport) { u.note(func() { u.report = r }) }

// see records the report found in Consul. A timed-out write can overwrite a newer one.
func (u *publisher) see(value []byte) { u.note(func() { u.seen = value }) }

func (u *publisher) tell(group, what, why string) {
	u.p.Log.WithField("why", why).Info(what)
	u.note(func() {
		u.events = append(u.events[max(0, len(u.events)-mostEvents):], fleet.Event{At: time.Now(), Who: "proxy " + u.p.Config.Name, Group: group, What: what, Why: why})
	})
}

// trace queues an event for replay.
func (u *publisher) trace(e fleet.Event) {
	e.Who = "proxy " + u.p.Config.Name
	u.p.Log.WithField("group", e.Group).WithField("why", e.Why).Info(e.What)
	u.note(func() { u.traces = append(u.traces[max(0, len(u.traces)-mostTraces):], e) })
}

func (u *publisher) note(edit func()) {
	u.mu.Lock()
	edit()
	u.mu.Unlock()
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

// finish requests the final round and, unless the proxy is being replaced, waits for it.
func (u *publisher) finish() {
	close(u.finishing)
	if u.p.state == fleet.ProxyStopped {
		select {
		case <-u.done:
		case <-time.After(cmp.Or(u.p.Timeout, lastWordsIn)):
		}
	}
}

func (u *publisher) run(ctx context.Context) {
	defer close(u.done)
	for last := false; !last && ctx.Err() == nil; {
		select {
		case <-u.wake: // the proxy's loop wakes it every few seconds
			time.Sleep(gather)
		case <-u.finishing:
			last = true
		}
		if err := u.round(ctx); ctx.Err() == nil {
			u.fault("registering the proxy in Consul", err)
		}
	}
}

func (u *publisher) round(ctx context.Context) error {
	u.mu.Lock()
	report := u.report
	if u.seen != nil && !bytes.Equal(u.seen, u.written) {
		u.written = nil
	}
	u.seen = nil
	u.mu.Unlock()
	if err := u.hold(ctx, report); err != nil {
		u.compared = time.Time{}
		return err
	}
	err := errors.Join(u.register(ctx, report), u.record(ctx))
	if report.State == fleet.ProxyStopped && u.session != "" {
		err, u.session = errors.Join(err, u.p.client.DestroySession(ctx, u.session)), ""
	}
	return err
}

// hold writes the report under a session, which reserves the proxy's name and shows that it is
// alive.
func (u *publisher) hold(ctx context.Context, report fleet.ProxyReport) error {
	client, key := u.p.client, u.p.keys.Proxy(report.Name)
	if u.session != "" && time.Since(u.renewed) >= sessionTTL/3 {
		err := client.RenewSession(ctx, u.session)
		if errors.Is(err, consul.ErrSessionGone) {
			u.session = ""
		} else if err != nil {
			return err
		}
		u.renewed = time.Now()
	}
	if u.session == "" {
		if err := u.begin(ctx, report); err != nil {
			return err
		}
	}
	value, err := records.Encode(report)
	if err != nil || bytes.Equal(value, u.written) {
		return err
	}
	held, err := client.Acquire(ctx, key, value, u.session)
	if errors.Is(err, consul.ErrSessionGone) || err == nil && !held {
		_ = client.DestroySession(ctx, u.session)
		u.session = ""
	} else if err == nil {
		u.written = value
	}
	return err
}

// begin resumes the session of a previous run at this address, or creates one.
func (u *publisher) begin(ctx context.Context, report fleet.ProxyReport) (err error) {
	e, _, err := u.p.client.Get(ctx, u.p.keys.Proxy(report.Name))
	if u.written, u.compared = nil, (time.Time{}); err != nil {
		return err
	}
	if e.Session == "" {
		u.session, err = u.p.client.CreateSession(ctx, "redfleet proxy "+report.Name, sessionTTL, 1)
		u.renewed = time.Now()
		return err
	}
	if other, err := records.Decode[fleet.ProxyReport](e.Key, e.Value); err != nil || other.Address != report.Address || other.Machine != report.Machine {
		return fmt.Errorf("%w: the proxy at %s on %s is also named %s; rename one of them in proxy.toml", errTaken, other.Address, other.Machine, report.Name)
	}
	u.session, u.renewed = e.Session, time.Time{}
	return nil
}

var errTaken = errors.New("the name is already in use")

func (u *publisher) record(ctx context.Context) error {
	u.mu.Lock()
	events := append(u.events, u.traces...)
	u.events, u.traces = nil, nil
	u.mu.Unlock()
	var ops []consul.Op
	for _, e := range events {
		value, err := records.Encode(e)
		if err != nil {
			return err
		}
		ops = append(ops, consul.Create(u.p.keys.Event(ulid.Make().String()), value))
	}
	if len(ops) == 0 {
		return nil
	}
	_, err := u.p.client.Txn(ctx, ops...) // not retried: the events are also logged
	return err
}
