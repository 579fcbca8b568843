// Package discovery finds one group's route and passes it to the relay. It polls only the group's
// sentinels and servers; package routing makes the decisions.
//
// It learns the group password when a server accepts it from a client, and follows rotations through the master's
// masterauth, which anyone with the old password can read. Until then it uses the proxy user, if the group has one.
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
	"github.com/redfleet/redfleet/internal/sys/wakeup"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// Options configures a Watcher.
type Options struct {
	Dialer redis.Dialer
	Log    logrus.FieldLogger
	// Changed is called when Status changes.
	Changed func()
	// Inherited is the state handed over by the previous proxy.
	Inherited State
	// PreferLocalReads makes the read port prefer the servers in the proxy's zone.
	PreferLocalReads bool
	// ServeStaleReads makes the read port keep the replicas that have lost contact with their group.
	ServeStaleReads bool
	// Timeout, if set, replaces the timeouts of queries and of each step of a switchover. Tests use it to outlast a
	// stall of the host. It does not extend the write lease.
	Timeout time.Duration
}

// State is a watcher's handover state. It contains passwords. Other versions decode it, so fields must keep their
// names.
type State struct {
	Passwords []string
	Memory    routing.Memory
}

// Status is a group's routing status.
type Status struct {
	State   fleet.RouteStatus
	Masters []fleet.Addr
	Why     string
	// Locked means that every password the proxy knows is refused.
	Locked bool
	// Synchronous means that the master asks for its replies to be held.
	Synchronous bool
	// Outage is set if a cluster serves without the masters that the proxy lacks.
	Outage routing.Outage
	// FlaggedWithin is how long the cluster can take to flag a master as failed. It is set with routing.ShardUnreachable.
	FlaggedWithin time.Duration
}

// Watcher watches one group. Its exported methods are safe for concurrent use.
type Watcher struct {
	Options
	keys    keyring
	refresh chan struct{}
	results chan pollResult
	// posted carries functions for Run to call.
	posted chan func()
	tasks  sync.WaitGroup

	// mu guards the five fields below. Run copies newGroup to group.
	mu        sync.Mutex
	newGroup  fleet.Route
	tlsConfig *tls.Config
	status    Status
	memory    routing.Memory
	zone      string

	// The remaining fields belong to Run's goroutine.
	relay     *relay.Relay
	startedAt time.Time
	group     fleet.Route
	pollers   []*poller
	route     relay.Route
	// password is the last accepted password, and masterAuth the master's masterauth setting.
	password, masterAuth string
	loggedMasters        []fleet.Addr
	loggedSilent         []fleet.Addr
	slotMap              slotMapSource
	leases               routing.Leases
	commands             commandFetch
	lags                 map[fleet.Addr]routing.Lag
	pollRate
	switchover
}

// New returns a watcher. Call Run to start it.
func New(o Options, group fleet.Route) *Watcher {
	return &Watcher{Options: o, newGroup: group, keys: keyring{passwords: o.Inherited.Passwords},
		refresh: make(chan struct{}, 1), results: make(chan pollResult, 64), posted: make(chan func()),
		memory: o.Inherited.Memory, status: Status{State: fleet.RouteWrong, Why: "the proxy is starting"}}
}

// SetGroup replaces the group's record.
func (w *Watcher) SetGroup(group fleet.Route) {
	w.mu.Lock()
	if group.AvoidDefault != w.newGroup.AvoidDefault {
		defer w.PasswordRejected() // the pollers log in again
	}
	w.newGroup = group
	w.mu.Unlock()
	w.Refresh()
}

// SetTLS sets the configuration for groups that use TLS.
func (w *Watcher) SetTLS(config *tls.Config) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tlsConfig = config
}

// Refresh implements relay.Watcher.
func (w *Watcher) Refresh() { wakeup.Send(w.refresh) }

// AddPassword implements relay.Watcher.
func (w *Watcher) AddPassword(password string) {
	if w.keys.add(password, false) {
		w.Refresh()
	}
}

// SetProxyPasswords sets the passwords of fleet.ForProxy, newest first.
func (w *Watcher) SetProxyPasswords(passwords []string) {
	if w.keys.setProxyUser(passwords) {
		w.Refresh()
	}
}

// PasswordRejected implements relay.Watcher.
func (w *Watcher) PasswordRejected() {
	w.keys.forceLogin()
	w.Refresh()
}

// Status returns the status as of the last poll.
func (w *Watcher) Status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// State returns the state to hand over to the next proxy.
func (w *Watcher) State() (k State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	k.Passwords, _ = w.keys.all()
	// The next proxy reads the proxy user's passwords from the route.
	k.Passwords = slices.DeleteFunc(slices.Clone(k.Passwords), fleet.ForProxy.Derived)
	k.Memory = w.memory
	return k
}

// tlsSettings is a connection's TLS settings.
type tlsSettings struct {
	mode   fleet.TLSMode
	config *tls.Config
}

// avoidsDefault reports whether the watcher must derive the logins of internal users from the group password.
func (w *Watcher) avoidsDefault() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newGroup.AvoidDefault
}

func (w *Watcher) tlsSettings() tlsSettings {
	w.mu.Lock()
	defer w.mu.Unlock()
	return tlsSettings{w.newGroup.TLS, w.tlsConfig}
}

func (w *Watcher) network() redis.Network {
	r := w.tlsSettings()
	via := redis.Network{Dialer: w.Dialer, Timeout: w.Timeout}.Over(r.mode, r.config)
	if w.avoidsDefault() {
		via.As = fleet.ForProxy
	}
	return via
}

// timeout returns Options.Timeout, or else d.
func (w *Watcher) timeout(d time.Duration) time.Duration { return cmp.Or(w.Timeout, d) }

// Run updates the relay's route until ctx is done.
func (w *Watcher) Run(ctx context.Context, r *relay.Relay) {
	w.relay, w.startedAt = r, time.Now()
	defer func() { w.unregister(); w.tasks.Wait() }()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.refresh:
			w.speedUp(time.Now())
		case <-timer.C:
		case do := <-w.posted:
			do()
		case result := <-w.results:
			for result.poller.latest = result; len(w.results) > 0; {
				result = <-w.results
				result.poller.latest = result
			}
			w.updateRoute(ctx)
		}
		w.reconcilePollers(ctx)
		timer.Reset(w.triggerPolls(time.Now()))
	}
}

// post runs do on the watcher's goroutine, unless ctx is done.
func (w *Watcher) post(ctx context.Context, do func()) {
	select {
	case w.posted <- do:
	case <-ctx.Done():
	}
}

// slotMapPollers is how many servers are polled for the slot map.
const slotMapPollers = 3

// wantedPollers returns the polls to run, including a master that is not in the group's record yet.
func (w *Watcher) wantedPollers() (keys []pollerKey) {
	servers := slices.Clone(w.slotMap.members)
	for _, m := range w.group.Servers {
		servers = append(servers, m.Addr)
	}
	if w.memory.Named != (fleet.Addr{}) {
		servers = append(servers, w.memory.Named)
	}
	for _, m := range w.group.Sentinels {
		keys = append(keys, pollerKey{kind: queryMaster, addr: m.Addr, masterName: w.group.MasterName, open: w.group.Open})
	}
	known := map[fleet.Addr]bool{}
	servers = slices.DeleteFunc(servers, func(addr fleet.Addr) bool {
		defer func() { known[addr] = true }()
		return known[addr]
	})
	for _, addr := range servers {
		keys = append(keys, pollerKey{kind: queryRole, addr: addr, masterName: w.group.MasterName, group: w.group.Group,
			cluster: w.isCluster()})
	}
	for i := range min(slotMapPollers, len(servers)) {
		if w.isCluster() {
			keys = append(keys, pollerKey{kind: querySlotMap, addr: servers[(w.slotMap.offset+i)%len(servers)]})
		}
	}
	return keys
}

func (w *Watcher) isCluster() bool { return w.group.Topology == fleet.Cluster }

// reconcilePollers starts and stops pollers to match wantedPollers.
func (w *Watcher) reconcilePollers(ctx context.Context) {
	w.mu.Lock()
	was := w.group.TLS
	w.group = w.newGroup
	w.mu.Unlock()
	if was.Secure() != w.group.TLS.Secure() {
		w.unregister()
		w.lastAttempt = time.Time{}
	}
	wanted, has := w.wantedPollers(), map[pollerKey]*poller{}
	if slices.EqualFunc(wanted, w.pollers, func(key pollerKey, po *poller) bool { return key == po.key }) {
		return
	}
	for _, po := range w.pollers {
		has[po.key] = po
		if !slices.Contains(wanted, po.key) {
			po.stop()
		}
	}
	w.pollers = nil
	for _, key := range wanted {
		po := has[key]
		if po == nil {
			polling, stop := context.WithCancel(ctx)
			po = &poller{w: w, key: key, trigger: make(chan struct{}, 1), stop: stop}
			po.latest.Addr = key.addr
			w.tasks.Go(func() { po.run(polling) })
		}
		w.pollers = append(w.pollers, po)
	}
}
