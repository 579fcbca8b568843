package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

const (
	// sessionTTL is that of the session which holds the report; Consul may take twice as long to end it.
	sessionTTL = 15 * time.Second
	// gather lets changes that belong together go out in one report.
	gather = 50 * time.Millisecond
	// lastWordsIn is how long the end of a proxy waits for Consul.
	lastWordsIn = 2 * time.Second
	// mostEvents wait for Consul, and apart from them mostTraces; one transaction holds both.
	mostEvents, mostTraces = 20, 40
)

// publisher tells Consul of the proxy, and holds nothing up where that is out.
type publisher struct {
	p    *proxy
	wake chan struct{}
	// finishing asks for the last round, and done says that it is over.
	finishing, done chan struct{}
	fault           func(what string, err error)

	mu             sync.Mutex
	report         fleet.ProxyReport
	events, traces []fleet.Event
	// seen is the report as Consul has shown it since the last round; nil where it has not.
	seen []byte

	session string
	written []byte
	// renewed is when the session was last, and compared when the services were with those of Consul's agent.
	renewed, compared time.Time
	registered        map[string]consul.Service
}

func newPublisher(p *proxy) *publisher {
	return &publisher{p: p, wake: make(chan struct{}, 1), finishing: make(chan struct{}), done: make(chan struct{}), fault: consul.Once(p.tellOfConsul)}
}

func (u *publisher) show(r fleet.ProxyReport) { u.note(func() { u.report = r }) }

// see takes what Consul has as the report. A write that timed out can get there after a newer one.
func (u *publisher) see(value []byte) { u.note(func() { u.seen = value }) }

func (u *publisher) tell(group, what, why string) {
	u.p.Log.WithField("why", why).Info(what)
	u.note(func() {
		u.events = append(u.events[max(0, len(u.events)-mostEvents):], fleet.Event{At: time.Now(), Who: "proxy " + u.p.Config.Name, Group: group, What: what, Why: why})
	})
}

// trace hands over an event of marks.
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

// finish waits for the last words of a proxy that has stopped. One that is replaced has none.
func (u *publisher) finish() {
	close(u.finishing)
	if u.p.state == fleet.ProxyStopped {
		select {
		case <-u.done:
		case <-time.After(lastWordsIn):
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
			u.fault("telling Consul of the proxy", err)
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

// hold writes the report under a session, which guards the proxy's name and tells that it lives.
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

// begin goes on with the session of an earlier run at this address, or makes one.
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
		return fmt.Errorf("%w: a proxy at %s on %s is called %s too; give one of them another name in proxy.toml", errTaken, other.Address, other.Machine, report.Name)
	}
	u.session, u.renewed = e.Session, time.Time{}
	return nil
}

var errTaken = errors.New("the name is taken")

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
	_, err := u.p.client.Txn(ctx, ops...) // the log has them in any case
	return err
}
