// Package discovery discovers one group's route and passes it to the relay. It polls only the group's
// sentinels and servers; package lead makes the decisions.
//
// It learns the group password when a server accepts it from a client, and follows rotations
// through the master's masterauth, which anyone with the old password can read. Until then it uses
// the proxy user, if the group has one.
//
// It is not a supported Go API.
package discovery

import (
	"cmp"
	"context"
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// Options configures a Watcher.
type Options struct {
	Dialer redis.Dialer
	Log    logrus.FieldLogger
	// Changed is called when Status changes.
	Changed func()
	// Knew is the state handed over by the previous proxy.
	Knew Knowledge
	// Timeout, if set, replaces the timeouts of queries and of each step of a switchover. Tests use it to outlast a
	// stall of the host. It does not extend the write lease.
	Timeout time.Duration
}

// Knowledge is a watcher's handover state. It contains passwords.
type Knowledge struct {
	Passwords []string
	Memory    routing.Memory
}

// Status is a group's routing status.
type Status struct {
	State   fleet.Leading
	Masters []fleet.Addr
	Why     string
	// Locked means that every password the proxy knows is refused.
	Locked bool
}

// Watcher watches one group. Its exported methods are safe for concurrent use.
type Watcher struct {
	Options
	keys   keyring
	looks  chan struct{}
	sights chan sight
	// news carries functions for Run to call.
	news  chan func()
	tasks sync.WaitGroup

	mu     sync.Mutex
	given  fleet.Route
	config *tls.Config
	status Status
	memory routing.Memory

	relay *relay.Relay
	began time.Time
	group fleet.Route
	eyes  []*eye
	// viewed rotates the servers polled for the slot map. members lists the servers in that map.
	viewed  int
	turned  time.Time
	members []fleet.Addr
	route   relay.Route
	// password is the last accepted password.
	password string
	// shown is the master's masterauth, and told the masters last logged.
	shown string
	told  []fleet.Addr
	pace
	attendance
	// commandsOf is the server last queried for the command table, at commandsAt.
	commandsOf fleet.Addr
	commandsAt time.Time
}

// New returns a watcher. Call Run to start it.
func New(o Options, group fleet.Route) *Watcher {
	return &Watcher{Options: o, given: group, keys: keyring{passwords: o.Knew.Passwords}, memory: o.Knew.Memory,
		looks: make(chan struct{}, 1), sights: make(chan sight, 64), news: make(chan func()),
		status: Status{State: fleet.Astray, Why: "the proxy is starting"}}
}

// SetGroup replaces the group's record.
func (w *Watcher) SetGroup(group fleet.Route) {
	w.mu.Lock()
	w.given = group
	w.mu.Unlock()
	w.Look()
}

// SetTLS sets the configuration for groups that use TLS.
func (w *Watcher) SetTLS(config *tls.Config) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.config = config
}

// Look implements relay.Watcher.
func (w *Watcher) Look() {
	select {
	case w.looks <- struct{}{}:
	default:
	}
}

// Learn implements relay.Watcher.
func (w *Watcher) Learn(password string) {
	if w.keys.add(password, false) {
		w.Look()
	}
}

// SetOwn sets the passwords of fleet.ForProxy, newest first.
func (w *Watcher) SetOwn(passwords []string) {
	if w.keys.setOwn(passwords) {
		w.Look()
	}
}

// Refused implements relay.Watcher.
func (w *Watcher) Refused() {
	w.keys.renew()
	w.Look()
}

// Status returns the status as of the last poll.
func (w *Watcher) Status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// Knowledge returns the state to hand over to the next proxy.
func (w *Watcher) Knowledge() (k Knowledge) {
	w.mu.Lock()
	defer w.mu.Unlock()
	k.Passwords, _ = w.keys.all()
	k.Passwords = slices.DeleteFunc(slices.Clone(k.Passwords), fleet.ForProxy.Gave) // the route has those
	k.Memory = w.memory
	return k
}

// road is a connection's TLS settings.
type road struct {
	way    fleet.Way
	config *tls.Config
}

func (w *Watcher) road() road {
	w.mu.Lock()
	defer w.mu.Unlock()
	return road{w.given.TLS, w.config}
}

func (w *Watcher) network() redis.Network {
	r := w.road()
	return redis.Network{Dialer: w.Dialer, Timeout: w.Timeout}.Over(r.way, r.config)
}

// limit returns Options.Timeout, or else d.
func (w *Watcher) limit(d time.Duration) time.Duration { return cmp.Or(w.Timeout, d) }

// Run updates the relay's route until ctx is done.
func (w *Watcher) Run(ctx context.Context, r *relay.Relay) {
	w.relay, w.began = r, time.Now()
	defer func() { w.absent(); w.tasks.Wait() }()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.looks:
			w.hurry(time.Now())
		case <-timer.C:
		case do := <-w.news:
			do()
		case s := <-w.sights:
			for s.eye.seen = s; len(w.sights) > 0; {
				s = <-w.sights
				s.eye.seen = s
			}
			w.decide(ctx)
		}
		w.arrange(ctx)
		timer.Reset(w.kick(time.Now()))
	}
}

// tell runs do on the watcher's goroutine, unless ctx is done.
func (w *Watcher) tell(ctx context.Context, do func()) {
	select {
	case w.news <- do:
	case <-ctx.Done():
	}
}

// viewers is how many servers are polled for the slot map.
const viewers = 3

// wanted returns the polls to run, including a master that is not in the group's record yet.
func (w *Watcher) wanted() (keys []eyeKey) {
	servers := slices.Clone(w.members)
	for _, m := range w.group.Servers {
		servers = append(servers, m.Addr)
	}
	if w.memory.Named != (fleet.Addr{}) {
		servers = append(servers, w.memory.Named)
	}
	for _, m := range w.group.Sentinels {
		keys = append(keys, eyeKey{whoIsMaster, m.Addr, w.group.MasterName, w.group.Open})
	}
	known := map[fleet.Addr]bool{}
	servers = slices.DeleteFunc(servers, func(addr fleet.Addr) bool {
		defer func() { known[addr] = true }()
		return known[addr]
	})
	for _, addr := range servers {
		keys = append(keys, eyeKey{question: whatAreYou, addr: addr})
	}
	for i := range min(viewers, len(servers)) {
		if w.cluster() {
			keys = append(keys, eyeKey{question: whatIsYourCluster, addr: servers[(w.viewed+i)%len(servers)]})
		}
	}
	return keys
}

func (w *Watcher) cluster() bool { return w.group.Topology == fleet.Cluster }

// arrange starts and stops pollers to match wanted.
func (w *Watcher) arrange(ctx context.Context) {
	w.mu.Lock()
	was := w.group.TLS
	w.group = w.given
	w.mu.Unlock()
	if was.Secure() != w.group.TLS.Secure() {
		w.absent()
		w.tried = time.Time{}
	}
	wanted, has := w.wanted(), map[eyeKey]*eye{}
	if slices.EqualFunc(wanted, w.eyes, func(key eyeKey, e *eye) bool { return key == e.key }) {
		return
	}
	for _, e := range w.eyes {
		if has[e.key] = e; !slices.Contains(wanted, e.key) {
			e.stop()
		}
	}
	w.eyes = nil
	for _, key := range wanted {
		e := has[key]
		if e == nil {
			looking, stop := context.WithCancel(ctx)
			e = &eye{w: w, key: key, kick: make(chan struct{}, 1), stop: stop}
			e.seen.Addr = key.addr
			w.tasks.Go(func() { e.run(looking) })
		}
		w.eyes = append(w.eyes, e)
	}
}
