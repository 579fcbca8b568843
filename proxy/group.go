package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/poll"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

// group is the proxy's state for one frontend.
type group struct {
	frontend
	p       *proxy
	Log     logrus.FieldLogger
	relay   *relay.Relay
	watcher *discovery.Watcher
	// stop cancels relay and watcher, and running waits for them.
	stop      context.CancelFunc
	running   sync.WaitGroup
	endpoints []*endpoint
	peers     []relay.Peer
	// reportedStats holds the counters as of the last error event, at reportedAt.
	reportedStats relay.Stats
	reportedAt    time.Time
	change        masterChange
	confirmation  confirmationMean
	// issuer is nil until one has been decrypted. issuerErr is the last attempt's error.
	issuer    *pki.Issuer
	issuerErr error
	// noLogin applies whenever no client has supplied a valid group password. lockout is the value last passed to the
	// relay.
	noLogin, lockout relay.Lockout

	mu     sync.Mutex
	report fleet.ProxyGroup
	// unroutedSince is when the group lost its master. It stays zero while a cluster serves without a failed shard.
	// unreachable is true if the proxy cannot listen or lacks a certificate.
	unroutedSince time.Time
	unreachable   bool
	// flaggedWithin is that of the watcher's status.
	flaggedWithin time.Duration
}

// endpoint is one of a group's listen addresses.
type endpoint struct {
	network, address string
	reads            bool
	*listener
}

// startGroup starts serving a group. It returns nil if file descriptors are exhausted.
func (p *proxy) startGroup(ctx context.Context, f frontend, b bequest) *group {
	defer b.close()
	c, settings, route, name := p.Config, p.Config.Group[f.name], f.route, p.Config.Name
	g := &group{p: p, Log: p.Log.WithField("group", route.Group), frontend: f}
	if f.inherited() {
		g.Log, name = g.Log.WithField("address_of", f.name), traffic.FormerName(name, f.name)
	}
	poller, err := poll.NewEpoll()
	if err != nil {
		g.Log.WithError(err).Error("cannot serve the group")
		return nil
	}
	if route.Service == fleet.ProxyService(c.Fleet) {
		g.Log.Warnf("the group and the proxies share the Consul service name %s, so it resolves to both; set another `service` in the spec", route.Service)
	}
	g.report = fleet.ProxyGroup{Group: g.name, Keys: p.keyOrigins(route.Group),
		Port:     cmp.Or(settings.Port, f.port+fleet.ProxyOffset),
		ReadPort: cmp.Or(settings.ReadPort, f.port+fleet.ProxyReadOffset)}
	g.endpoints = append(p.endpoints(g.report.Port, settings.Socket, false),
		p.endpoints(g.report.ReadPort, settings.ReadSocket, true)...)
	if b := p.balancer(); b.Host != "" {
		g.endpoints = slices.Concat(g.endpoints, p.endpoints(b.Port, "", false), p.endpoints(b.ReadPort, "", true))
	}
	inherited, handshakes := p.inherited.claimGroup(f)
	inherited.Knew.Passwords = append(inherited.Knew.Passwords, b.passwords...)
	g.watcher = discovery.New(discovery.Options{Log: g.Log, Changed: p.wake, Inherited: inherited.Knew,
		PreferLocalReads: c.PrefersLocalReads(g.name), ServeStaleReads: c.ServesStaleReads(g.name),
		Timeout: p.Timeout}, route)
	g.watcher.SetZone(p.zone())
	limits := relay.Limits{Clients: c.MaxClients, ClientBuffer: c.ClientBufferMB << 20,
		GroupBuffer: c.GroupBufferMB << 20, Wait: c.Wait.Std()}
	g.relay = relay.New(relay.Options{Name: name, Cluster: route.Topology == fleet.Cluster, Limits: limits,
		Clients: &p.clients, Poller: poller, Dial: new(net.Dialer).DialContext, Watcher: g.watcher, Log: g.Log,
		CloseInDoubt: c.ClosesInDoubt(g.name), Timeout: p.Timeout})
	if settings.PasswordFile != "" {
		if password, err := secret.ReadPasswordFile(settings.PasswordFile); err != nil {
			g.Log.WithError(err).Warn("ignoring password_file; the proxy will learn the password when a client logs in with it")
		} else {
			g.watcher.AddPassword(password.Reveal())
			g.report.PasswordFile = true
		}
	}
	ctx, g.stop = context.WithCancel(ctx)
	g.running.Go(func() { g.relay.Run(ctx) })
	g.applyTLS(route)
	g.applyLogins(route)
	g.relay.SetGroup(route)
	g.relay.SetPeers(g.self(), nil)
	g.relay.Thaw(inherited.Clients, p.inherited.claimConn)
	g.relay.ResumeHandshakes(handshakes)
	g.running.Go(func() { g.watcher.Run(ctx, g.relay) })
	g.running.Go(func() { g.watcher.PublishClients(ctx) })
	g.running.Go(func() { g.watcher.ListenAtReplica(ctx) })
	g.adopt(b)
	return g
}

func (p *proxy) endpoints(port int, socket string, reads bool) (endpoints []*endpoint) {
	for _, host := range p.listenHosts() {
		address := net.JoinHostPort(host, strconv.Itoa(port))
		endpoints = append(endpoints, &endpoint{network: "tcp", address: address, reads: reads})
	}
	if socket != "" {
		endpoints = append(endpoints, &endpoint{network: "unix", address: socket, reads: reads})
	}
	return endpoints
}

func (g *group) self() relay.Peer {
	return relay.Peer{Name: g.p.Config.Name, Endpoints: g.p.addresses(), Port: g.report.Port, ReadPort: g.report.ReadPort,
		Balancer: g.p.balancer()}
}

// reconcile applies route and peer changes, opens missing listeners and updates the status.
func (g *group) reconcile(route fleet.Route) {
	if !reflect.DeepEqual(route, g.route) {
		g.applyTLS(route)
		g.applyLogins(route)
		g.route = route
		g.watcher.SetGroup(route)
		g.relay.SetGroup(route)
	}
	if peers := g.p.peers(g.frontend); !g.p.Config.Local && !reflect.DeepEqual(peers, g.peers) {
		g.peers = peers
		g.relay.SetPeers(g.self(), peers)
	}
	status, unreachable := g.watcher.Status(), false
	synchronous := route.Synchronous || status.Synchronous
	g.sharePasswords()
	g.change.observe(status, time.Now())
	lockout := g.updateLockout(status)
	status.Why = cmp.Or(lockout, status.Why)
	if why := g.tlsProblem(); why != "" {
		status, unreachable = discovery.Status{State: fleet.RouteWrong, Why: why}, true
	}
	if err := g.listen(); err != nil {
		why := fmt.Sprintf("%v; set another port under [group.%s] in proxy.toml", err, g.name)
		status, unreachable = discovery.Status{State: fleet.RouteWrong, Why: why}, true
	}
	noLocalReads, plaintextClients := g.applyZone(), g.plaintextClients(route)
	unanswered := g.unanswered(status)
	var confirmationMS float64
	if synchronous {
		total := g.relay.Stats().Confirmation
		confirmationMS = g.confirmation.update(total.Count, total.Seconds, time.Now())
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.report.Synchronous, g.report.ConfirmationMS = synchronous, confirmationMS
	g.report.Certificates = cmp.Or(route.Certificates, &fleet.Certificates{}).Changed
	g.report.AvoidDefault, g.report.NoLocalReads = new(route.AvoidDefault), noLocalReads
	if unreachable && status.Why != g.report.Why {
		g.Log.Error(status.Why)
	}
	g.report.State = status.State
	g.report.Masters = status.Masters
	g.report.Why, g.report.Unanswered = status.Why, unanswered
	g.unreachable, g.flaggedWithin = unreachable, status.FlaggedWithin
	g.report.CuttingOver = relay.CuttingOver(route.Cutover)
	g.report.LockedOut, g.report.PlaintextClients = lockout != "", plaintextClients
	if status.State != fleet.RouteWrong || status.Outage == routing.ShardLost {
		g.unroutedSince = time.Time{}
	} else if g.unroutedSince.IsZero() {
		g.unroutedSince = time.Now()
	}
}

// stallTimeout is how long clients may go without a reply before the proxy reports it. It exceeds a switchover's pause.
const stallTimeout = 10 * time.Second

// unanswered returns why clients get no replies although the proxy has a master, or "".
func (g *group) unanswered(status discovery.Status) string {
	if server, stalled := g.relay.Stalled(stallTimeout); stalled && status.State == fleet.RouteActive {
		return fmt.Sprintf("its commands to %s have had no reply for more than %s; check that server for a long script "+
			"or CLIENT PAUSE, or else reload the proxy", server, stallTimeout)
	}
	return ""
}

func (g *group) listen() (first error) {
	for _, e := range g.endpoints {
		if e.listener != nil {
			continue
		}
		l, err := g.p.listen(e.network, e.address)
		if first = cmp.Or(first, err); err == nil {
			g.accept(e, l)
		}
	}
	return first
}

func (g *group) accept(e *endpoint, l *listener) {
	e.listener = l
	l.accept(g.Log, func(conn net.Conn) { g.relay.Accept(conn, e.reads) })
}

func (g *group) unroutedFor() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unroutedSince.IsZero() {
		return 0
	}
	return time.Since(g.unroutedSince)
}

// status returns the group's report, and whether load balancers should send it clients.
func (g *group) status() (s fleet.ProxyGroup, ready bool) {
	// Stay ready during a failover: no proxy has a master then, and clients should wait here.
	unrouted := g.unroutedFor()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.report, unrouted < max(g.p.Config.Wait.Std(), g.flaggedWithin) && !g.unreachable
}

// reportErrors records an event for failed commands, at most once a minute.
func (g *group) reportErrors() {
	now, last := g.relay.Stats(), g.reportedStats
	inDoubt, unsent, evicted := now.InDoubt-last.InDoubt, now.Unsent-last.Unsent, now.Evicted-last.Evicted
	if inDoubt+unsent+evicted == 0 || time.Since(g.reportedAt) < time.Minute {
		return
	}
	g.reportedStats, g.reportedAt = now, time.Now()
	g.p.publisher.addEvent(g.route.Group, fmt.Sprintf("clients of proxy %s received errors", g.p.Config.Name),
		fmt.Sprintf("commands in doubt: %d, commands with no server available: %d, clients disconnected for memory use: %d",
			inDoubt, unsent, evicted))
}

func (g *group) close() {
	for _, e := range g.endpoints {
		if e.listener != nil {
			e.close()
		}
	}
	g.stop()
	g.running.Wait()
}

// applyLogins passes the passwords of the user redfleet-proxy to the watcher. If they cannot be
// decrypted, it records why and the watcher keeps its current ones.
func (g *group) applyLogins(route fleet.Route) {
	key, keyErr := g.p.keyOf(g.route.Group)
	var passwords []string
	for _, sealed := range route.Logins {
		password, err := key.Decrypt(sealed, "")
		if err != nil {
			g.Log.WithError(cmp.Or(keyErr, err)).Warn("cannot log in as redfleet-proxy; " +
				"named users are served only after a client has logged in with the group password")
			g.noLogin = relay.Lockout{Why: fleet.ProxyNeedsKey, Permanent: true}
			return
		}
		passwords = append(passwords, password.Reveal())
	}
	g.watcher.SetProxyPasswords(passwords)
	switch {
	case !route.OwnUsers: // unless NoOwnUsers is set, the group may be getting them right now
		g.noLogin = relay.Lockout{Why: fleet.ProxyNeedsPassword, Permanent: route.NoOwnUsers || keyErr != nil}
	case len(passwords) == 0:
		g.noLogin = relay.Lockout{Why: "the proxy has received no login; see the coordinator's log", Permanent: true}
	default:
		g.noLogin = relay.Lockout{}
	}
}

// updateLockout notifies the relay when the proxy loses or gains a valid login. It returns the
// reason only if the group is known to have users, which is when operators need it.
func (g *group) updateLockout(status discovery.Status) (why string) {
	var now relay.Lockout
	if status.State == fleet.RouteIdle || status.Locked {
		now = g.noLogin
	}
	if now != g.lockout {
		g.lockout = now
		g.relay.SetLockout(now)
	}
	if g.route.OwnUsers || g.route.NoOwnUsers {
		return now.Why
	}
	return ""
}
