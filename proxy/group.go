package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/poll"
	"github.com/redfleet/redfleet/proxy/relay"
)

// group is the proxy's state for one group.
type group struct {
	p       *proxy
	Log     logrus.FieldLogger
	name    string
	route   fleet.Route
	relay   *relay.Relay
	watcher *discovery.Watcher
	// stop cancels relay and watcher, and running waits for them.
	stop    context.CancelFunc
	running sync.WaitGroup
	doors   []*door
	peers   []relay.Peer
	// told holds the counters as of the last error event, at toldAt.
	told   relay.Stats
	toldAt time.Time
	course course
	// issuer is nil until one has been decrypted. uncertified is the last attempt's error.
	issuer      *pki.Issuer
	uncertified error
	// noLogin applies whenever no client has supplied a valid group password. lockout is what the relay was told last.
	noLogin, lockout relay.Lockout

	mu    sync.Mutex
	shown fleet.ProxyGroup
	// astray is when the group lost its master. deaf is true if it cannot listen or lacks a
	// certificate.
	astray time.Time
	deaf   bool
}

// door is one of a group's listen addresses.
type door struct {
	network, address string
	reads            bool
	*listener
}

// begin starts serving a group. It returns nil if file descriptors are exhausted.
func (p *proxy) begin(ctx context.Context, route fleet.Route) *group {
	c, own := p.Config, p.Config.Group[route.Group]
	g := &group{p: p, Log: p.Log.WithField("group", route.Group), name: route.Group, route: route}
	poller, err := poll.NewEpoll()
	if err != nil {
		g.Log.WithError(err).Error("cannot serve the group")
		return nil
	}
	if route.Service == fleet.ProxyService(c.Fleet) {
		g.Log.Warnf("the group and the proxies share the Consul service name %s, so it resolves to both; set another `service` in the spec", route.Service)
	}
	g.shown = fleet.ProxyGroup{Group: g.name, Keys: p.origins(g.name), Port: cmp.Or(own.Port, route.Port+fleet.ProxyOffset), ReadPort: cmp.Or(own.ReadPort, route.Port+fleet.ProxyReadOffset)}
	g.doors = append(p.doors(g.shown.Port, own.Socket, false), p.doors(g.shown.ReadPort, own.ReadSocket, true)...)
	heirloom := p.estate.group(route)
	g.watcher = discovery.New(discovery.Options{Log: g.Log, Changed: p.wake, Knew: heirloom.Knew, Timeout: p.Timeout}, route)
	g.relay = relay.New(relay.Options{Name: c.Name, Cluster: route.Topology == fleet.Cluster, Clients: &p.clients, Poller: poller,
		Limits: relay.Limits{Clients: c.MaxClients, ClientBuffer: c.ClientBufferMB << 20, GroupBuffer: c.GroupBufferMB << 20, Wait: c.Wait.Std()},
		Dial:   new(net.Dialer).DialContext, Watcher: g.watcher, Log: g.Log, CloseInDoubt: c.ClosesInDoubt(g.name), Timeout: p.Timeout})
	if own.PasswordFile != "" {
		if password, err := secret.ReadPasswordFile(own.PasswordFile); err != nil {
			g.Log.WithError(err).Warn("ignoring password_file; the proxy will learn the password when a client logs in with it")
		} else {
			g.watcher.Learn(password.Reveal())
			g.shown.PasswordFile = true
		}
	}
	ctx, g.stop = context.WithCancel(ctx)
	g.running.Go(func() { g.relay.Run(ctx) })
	g.certify(route)
	g.logIn(route)
	g.relay.SetGroup(route)
	g.relay.SetPeers(g.self(), nil)
	g.relay.Thaw(heirloom.Clients, p.estate.conn)
	g.running.Go(func() { g.watcher.Run(ctx, g.relay) })
	return g
}

func (p *proxy) doors(port int, socket string, reads bool) (doors []*door) {
	for _, host := range p.hosts() {
		doors = append(doors, &door{network: "tcp", address: net.JoinHostPort(host, strconv.Itoa(port)), reads: reads})
	}
	if socket != "" {
		doors = append(doors, &door{network: "unix", address: socket, reads: reads})
	}
	return doors
}

func (g *group) self() relay.Peer {
	return relay.Peer{Name: g.p.Config.Name, Reach: g.p.reach(), Port: g.shown.Port, ReadPort: g.shown.ReadPort}
}

// arrange applies route and peer changes, opens missing listeners and updates the status.
func (g *group) arrange(route fleet.Route) {
	if !reflect.DeepEqual(route, g.route) {
		g.certify(route)
		g.logIn(route)
		g.route = route
		g.watcher.SetGroup(route)
		g.relay.SetGroup(route)
	}
	if peers := g.p.peers(g.name); !g.p.Config.Local && !reflect.DeepEqual(peers, g.peers) {
		g.peers = peers
		g.relay.SetPeers(g.self(), peers)
	}
	status, deaf := g.watcher.Status(), false
	g.course.note(status, time.Now())
	lockout := g.updateLockout(status)
	status.Why = cmp.Or(lockout, status.Why)
	if why := g.lacks(); why != "" {
		status, deaf = discovery.Status{State: fleet.Astray, Why: why}, true
	}
	if err := g.listen(); err != nil {
		status, deaf = discovery.Status{State: fleet.Astray, Why: fmt.Sprintf("%v; set another port under [group.%s] in proxy.toml", err, g.name)}, true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if deaf && status.Why != g.shown.Why {
		g.Log.Error(status.Why)
	}
	g.shown.State, g.shown.Masters, g.shown.Why, g.deaf = status.State, status.Masters, status.Why, deaf
	g.shown.LockedOut = lockout != ""
	if status.State != fleet.Astray {
		g.astray = time.Time{}
	} else if g.astray.IsZero() {
		g.astray = time.Now()
	}
}

func (g *group) listen() (first error) {
	for _, d := range g.doors {
		if d.listener != nil {
			continue
		}
		l, err := g.p.listen(d.network, d.address)
		if first = cmp.Or(first, err); err == nil {
			d.listener = l
			l.accept(g.Log, func(conn net.Conn) { g.relay.Accept(conn, d.reads) })
		}
	}
	return first
}

func (g *group) astrayFor() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.astray.IsZero() {
		return 0
	}
	return time.Since(g.astray)
}

func (g *group) status() (s fleet.ProxyGroup, ready bool) {
	// Stay ready during a failover: no proxy has a master then, and clients should wait here.
	patient := g.astrayFor() < g.p.Config.Wait.Std()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.shown, patient && !g.deaf
}

// tellOfErrors records an event for failed commands, at most once a minute.
func (g *group) tellOfErrors() {
	now := g.relay.Stats()
	doubted, unsent, evicted := now.InDoubt-g.told.InDoubt, now.Unsent-g.told.Unsent, now.Evicted-g.told.Evicted
	if doubted+unsent+evicted == 0 || time.Since(g.toldAt) < time.Minute {
		return
	}
	g.told, g.toldAt = now, time.Now()
	g.p.publisher.tell(g.name, fmt.Sprintf("clients of proxy %s received errors", g.p.Config.Name),
		fmt.Sprintf("commands in doubt: %d, commands with no server available: %d, clients disconnected for memory use: %d", doubted, unsent, evicted))
}

func (g *group) end() {
	for _, d := range g.doors {
		if d.listener != nil {
			d.close()
		}
	}
	g.stop()
	g.running.Wait()
}
