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

func (u *publisher) setReport(r fleet.ProxyReport) { u.update(func() { u.report = r }) }

// observeReport records the report found in Consul. A timed-out write can overwrite a newer one.
func (u *publisher) observeReport(value []byte) { u.update(func() { u.observed = value }) }

func (u *publisher) addEvent(group, what, why string) {
	u.p.Log.WithField("why", why).Info(what)
	u.update(func() {
		u.events = append(u.events[max(0, len(u.events)-maxEvents):],
			fleet.Event{At: time.Now(), Who: "proxy " + u.p.Config.Name, Group: group, What: what, Why: why})
	})
}

// addTrace queues an event for `redfleet replay`.
func (u *publisher) addTrace(e fleet.Event) {
	e.Who = "proxy " + u.p.Config.Name
	u.p.Log.WithField("group", e.Group).WithField("why", e.Why).Info(e.What)
	u.update(func() { u.traces = append(u.traces[max(0, len(u.traces)-maxTraces):], e) })
}

func (u *publisher) update(edit func()) {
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
		case <-time.After(cmp.Or(u.p.Timeout, shutdownTimeout)):
		}
	}
}

func (u *publisher) run(ctx context.Context) {
	defer close(u.done)
	for last := false; !last && ctx.Err() == nil; {
		select {
		case <-u.wake: // the proxy's loop wakes it every few seconds
			time.Sleep(batchDelay)
		case <-u.finishing:
			last = true
		}
		if err := u.publish(ctx); ctx.Err() == nil {
			u.logResult("registering the proxy in Consul", err)
		}
	}
}

func (u *publisher) publish(ctx context.Context) error {
	u.mu.Lock()
	report := u.report
	if u.observed != nil && !bytes.Equal(u.observed, u.written) {
		u.written = nil
	}
	u.observed = nil
	u.mu.Unlock()
	if err := u.writeReport(ctx, report); err != nil {
		u.comparedAt = time.Time{}
		return err
	}
	err := errors.Join(u.syncServices(ctx, report), u.writeEvents(ctx))
	if report.State == fleet.ProxyStopped && u.session != "" {
		err, u.session = errors.Join(err, u.p.client.DestroySession(ctx, u.session)), ""
	}
	return err
}

// writeReport writes the report under a session, which reserves the proxy's name and shows that it is alive.
func (u *publisher) writeReport(ctx context.Context, report fleet.ProxyReport) error {
	client, key := u.p.client, u.p.keys.Proxy(report.Name)
	if u.session != "" && time.Since(u.renewedAt) >= sessionTTL/3 {
		err := client.RenewSession(ctx, u.session)
		if errors.Is(err, consul.ErrSessionGone) {
			u.session = ""
		} else if err != nil {
			return err
		}
		u.renewedAt = time.Now()
	}
	if u.session == "" {
		if err := u.openSession(ctx, report); err != nil {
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

// openSession resumes the session of a previous run at this address, or creates one.
func (u *publisher) openSession(ctx context.Context, report fleet.ProxyReport) (err error) {
	e, _, err := u.p.client.Get(ctx, u.p.keys.Proxy(report.Name))
	if u.written, u.comparedAt = nil, (time.Time{}); err != nil {
		return err
	}
	if e.Session == "" {
		u.session, err = u.p.client.CreateSession(ctx, "redfleet proxy "+report.Name, sessionTTL, 1)
		u.renewedAt = time.Now()
		return err
	}
	other, err := records.Decode[fleet.ProxyReport](e.Key, e.Value)
	if err != nil || other.Address != report.Address || other.Machine != report.Machine {
		return fmt.Errorf("%w: the proxy at %s on %s is also named %s; rename one of them in proxy.toml", errNameTaken,
			other.Address, other.Machine, report.Name)
	}
	u.session, u.renewedAt = e.Session, time.Time{}
	return nil
}

var errNameTaken = errors.New("the name is already in use")

func (u *publisher) writeEvents(ctx context.Context) error {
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

// compareInterval is the interval for checking the Consul agent's registrations.
const compareInterval = time.Minute

// services returns the proxy's catalog entries, one per group and port.
func (p *proxy) services(r fleet.ProxyReport) map[string]consul.Service {
	all, name := map[string]consul.Service{}, fleet.ProxyService(p.Config.Fleet)
	if r.Local || r.State != fleet.ProxyServing {
		return all
	}
	for _, g := range r.Groups {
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
func (u *publisher) syncServices(ctx context.Context, r fleet.ProxyReport) (err error) {
	client, wanted := u.p.client, u.p.services(r)
	if time.Since(u.comparedAt) >= compareInterval {
		if u.registered, err = client.AgentServices(ctx); err != nil {
			return err
		}
		maps.DeleteFunc(u.registered, func(_ string, s consul.Service) bool {
			return s.Meta["fleet"] != u.p.Config.Fleet || s.Meta["proxy"] != r.Name
		})
		u.comparedAt = time.Now()
	}
	for _, id := range slices.Sorted(maps.Keys(u.registered)) {
		if _, ok := wanted[id]; !ok {
			if err := client.Deregister(ctx, id); err != nil {
				return err
			}
			delete(u.registered, id)
		}
	}
	for id, s := range wanted {
		if has := u.registered[id]; has.Addr != s.Addr || has.Meta["ready"] != s.Meta["ready"] {
			s.Renewed = time.Now()
			if err := client.Register(ctx, s); err != nil {
				return err
			}
			u.registered[id] = s
		}
	}
	return nil
}
