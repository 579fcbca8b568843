package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

const (
	// sessionTTL is the TTL of the report's session. Consul may take twice as long to expire it.
	sessionTTL = 15 * time.Second
	// batchDelay batches related changes into one report.
	batchDelay = 50 * time.Millisecond
	// shutdownTimeout is how long shutdown waits for Consul.
	shutdownTimeout = 2 * time.Second
	// Queue limits while Consul is unreachable. Both queues fit in one transaction.
	maxEvents, maxTraces = 20, 40
)

// publisher writes the proxy's report, services and events in the background, so that a Consul outage blocks nothing.
type publisher struct {
	p    *proxy
	wake chan struct{}
	// finishing requests the final round, and done is closed after it.
	finishing, done chan struct{}
	logResult       func(what string, err error)

	mu             sync.Mutex
	report         fleet.ProxyReport
	events, traces []fleet.Event
	// observed is the report observed in Consul since the last round, or nil.
	observed []byte

	session string
	written []byte
	// renewedAt and comparedAt are the times of the last session renewal and service comparison.
	renewedAt, comparedAt time.Time
	registered            map[string]consul.Service
}

func newPublisher(p *proxy) *publisher {
	return &publisher{p: p, wake: make(chan struct{}, 1), finishing: make(chan struct{}), done: make(chan struct{}),
		logResult: consul.SuppressRepeats(p.logConsulError)}
}

func (p *publisher) setReport(r fleet.ProxyReport) { p.update(func() { p.report = r }) }

// observeReport records the report found in Consul. A timed-out write can overwrite a newer one.
func (p *publisher) observeReport(value []byte) { p.update(func() { p.observed = value }) }

func (p *publisher) addEvent(group, what, why string) {
	p.p.Log.WithField("why", why).Info(what)
	p.update(func() {
		p.events = append(p.events[max(0, len(p.events)-maxEvents):],
			fleet.Event{At: time.Now(), Who: "proxy " + p.p.Config.Name, Group: group, What: what, Why: why})
	})
}

// addTrace queues an event for `redfleet replay`.
func (p *publisher) addTrace(e fleet.Event) {
	e.Who = "proxy " + p.p.Config.Name
	p.p.Log.WithField("group", e.Group).WithField("why", e.Why).Info(e.What)
	p.update(func() { p.traces = append(p.traces[max(0, len(p.traces)-maxTraces):], e) })
}

func (p *publisher) update(edit func()) {
	p.mu.Lock()
	edit()
	p.mu.Unlock()
	wakeup.Send(p.wake)
}

// finish requests the final round and, unless the proxy is being replaced, waits for it.
func (p *publisher) finish() {
	close(p.finishing)
	if p.p.state == fleet.ProxyStopped {
		select {
		case <-p.done:
		case <-time.After(cmp.Or(p.p.Timeout, shutdownTimeout)):
		}
	}
}

func (p *publisher) run(ctx context.Context) {
	defer close(p.done)
	for last := false; !last && ctx.Err() == nil; {
		select {
		case <-p.wake: // the proxy's loop wakes it every few seconds
			time.Sleep(batchDelay)
		case <-p.finishing:
			last = true
		}
		if err := p.publish(ctx); ctx.Err() == nil {
			p.logResult("registering the proxy in Consul", err)
		}
	}
}

func (p *publisher) publish(ctx context.Context) error {
	p.mu.Lock()
	report := p.report
	if p.observed != nil && !bytes.Equal(p.observed, p.written) {
		p.written = nil
	}
	p.observed = nil
	p.mu.Unlock()
	if err := p.writeReport(ctx, report); err != nil {
		p.comparedAt = time.Time{}
		return err
	}
	err := errors.Join(p.syncServices(ctx, report), p.writeEvents(ctx))
	if report.State == fleet.ProxyStopped && p.session != "" {
		err, p.session = errors.Join(err, p.p.client.DestroySession(ctx, p.session)), ""
	}
	return err
}

// writeReport writes the report under a session, which reserves the proxy's name and shows that it is alive.
func (p *publisher) writeReport(ctx context.Context, report fleet.ProxyReport) error {
	client, key := p.p.client, p.p.keys.Proxy(report.Name)
	if p.session != "" && time.Since(p.renewedAt) >= sessionTTL/3 {
		err := client.RenewSession(ctx, p.session)
		if errors.Is(err, consul.ErrSessionGone) {
			p.session = ""
		} else if err != nil {
			return err
		}
		p.renewedAt = time.Now()
	}
	if p.session == "" {
		if err := p.openSession(ctx, report); err != nil {
			return err
		}
	}
	value, err := records.Encode(report)
	if err != nil || bytes.Equal(value, p.written) {
		return err
	}
	held, err := client.Acquire(ctx, key, value, p.session)
	if errors.Is(err, consul.ErrSessionGone) || err == nil && !held {
		_ = client.DestroySession(ctx, p.session)
		p.session = ""
	} else if err == nil {
		p.written = value
	}
	return err
}

// openSession resumes the session of a previous run at this address, or creates one.
func (p *publisher) openSession(ctx context.Context, report fleet.ProxyReport) (err error) {
	e, _, err := p.p.client.Get(ctx, p.p.keys.Proxy(report.Name))
	p.written = nil
	p.comparedAt = (time.Time{})
	if err != nil {
		return err
	}
	if e.Session == "" {
		p.session, err = p.p.client.CreateSession(ctx, "redfleet proxy "+report.Name, sessionTTL, 1)
		p.renewedAt = time.Now()
		return err
	}
	other, err := records.Decode[fleet.ProxyReport](e.Key, e.Value)
	if err != nil || other.Address != report.Address || other.Machine != report.Machine {
		return fmt.Errorf("%w: the proxy at %s on %s is also named %s; rename one of them in proxy.toml", errNameTaken,
			other.Address, other.Machine, report.Name)
	}
	p.session, p.renewedAt = e.Session, time.Time{}
	return nil
}

var errNameTaken = errors.New("the name is already in use")

func (p *publisher) writeEvents(ctx context.Context) error {
	p.mu.Lock()
	events := append(p.events, p.traces...)
	p.events, p.traces = nil, nil
	p.mu.Unlock()
	var ops []consul.Op
	for _, e := range events {
		value, err := records.Encode(e)
		if err != nil {
			return err
		}
		ops = append(ops, consul.Create(p.p.keys.Event(ulid.Make().String()), value))
	}
	if len(ops) == 0 {
		return nil
	}
	_, err := p.p.client.Txn(ctx, ops...) // not retried: the events are also logged
	return err
}

// compareInterval is the interval for checking the Consul agent's registrations.
const compareInterval = time.Minute

// services returns the proxy's catalog entries, one per group and port.
func (p *proxy) services(r fleet.ProxyReport) map[string]consul.Service {
	all, name := map[string]consul.Service{}, fleet.ProxyService(p.Config.Fleet)
	if r.Local || r.State != fleet.ProxyServing {
		return all
	}
	for _, g := range slices.Concat(r.Groups, r.Former) {
		for tag, port := range map[string]int{g.Group: g.Port, g.Group + "-read": g.ReadPort} {
			if id := name + "-" + r.Name + "-" + tag; port != 0 {
				all[id] = consul.Service{ID: id, Name: name, Tags: []string{tag}, Addr: fleet.Addr{Host: r.Address, Port: port},
					Meta: map[string]string{"fleet": p.Config.Fleet, "proxy": r.Name, "ready": ReadyURL(p.Config)},
					Check: &consul.Check{HTTP: ReadyURL(p.Config) + "/" + g.Group, Interval: 2 * time.Second, Timeout: time.Second,
						FailuresBeforeCritical: 2, Status: "passing"}}
			}
		}
	}
	return all
}

// syncServices reconciles the Consul agent's services, including lost ones and those left by a previous run.
func (p *publisher) syncServices(ctx context.Context, r fleet.ProxyReport) (err error) {
	client, wanted := p.p.client, p.p.services(r)
	if time.Since(p.comparedAt) >= compareInterval {
		if p.registered, err = client.AgentServices(ctx); err != nil {
			return err
		}
		maps.DeleteFunc(p.registered, func(_ string, s consul.Service) bool {
			return s.Meta["fleet"] != p.p.Config.Fleet || s.Meta["proxy"] != r.Name
		})
		p.comparedAt = time.Now()
	}
	for _, id := range slices.Sorted(maps.Keys(p.registered)) {
		if _, ok := wanted[id]; !ok {
			if err := client.Deregister(ctx, id); err != nil {
				return err
			}
			delete(p.registered, id)
		}
	}
	for id, s := range wanted {
		if has := p.registered[id]; has.Addr != s.Addr || has.Meta["ready"] != s.Meta["ready"] {
			s.Renewed = time.Now()
			if err := client.Register(ctx, s); err != nil {
				return err
			}
			p.registered[id] = s
		}
	}
	return nil
}
