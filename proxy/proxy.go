// Package proxy implements the daemon that gives each group a stable address. It reads routes from
// Consul, caches them on disk and publishes its own status. Each group has a relay that serves
// clients and a watcher that finds the master; neither depends on Consul.
//
// The subpackages are relay, which forwards commands; discovery, which polls the servers; routing, which chooses the
// master; poll, which wraps epoll; and fdpack, which passes sockets to the next process.
//
// One goroutine serves each group. A command is resent only if it was not completely written, is
// harmless, or was explicitly refused by the server. The client's other pending commands finish
// first, which preserves their order. Client libraries tie state to their connection, so the proxy
// either recreates that state on a new master or closes the connection. Scripts are loaded with their
// user's credentials, so the script cache grants no permissions. After a switchover, each proxy
// restores its subscribers and waits for the other proxies before writing.
//
// A proxy has only a proxy key. It cannot decrypt group passwords, since that would put the fleet key
// on every application host. Once a client presents the group password, the proxy follows rotations
// by reading masterauth, or requirepass if internal users are enabled. While a named user is rotated,
// the route contains the new password, encrypted with the old one and that of redfleet-proxy. A proxy
// learns it only if a client has presented the old one.
//
// For a handover, the proxy stops reading, waits for pending replies, and sends all sockets and their
// state into one Unix socket. On a reload, it executes its binary again with that descriptor. On a
// restart, systemd holds the descriptor.
package proxy

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
	"github.com/redfleet/redfleet/systemd"
)

// Options configures Run.
type Options struct {
	Config  specfile.ProxyConfig
	Version string
	Log     logrus.FieldLogger
	// Inherited is the file returned by the previous Run, in any process, or nil.
	Inherited *os.File
	// Replace makes Run return immediately without redirecting clients, because another Run follows.
	Replace <-chan struct{}
	// RouteFile, if it exists, has a route record that applies until the cache or Consul has one for that group.
	RouteFile string
	// TLS is shared by the runs of one process. It may be nil.
	TLS *TLSHandover
	// Timeout, if set, replaces the timeouts of calls to servers, to other proxies and, during shutdown, to Consul.
	// Tests use it to outlast a stall of the host.
	Timeout time.Duration
}

// proxy is owned by Run's goroutine, except for synchronized fields.
type proxy struct {
	Options
	keys     fleet.Keys
	hostname string
	// key decrypts the groups' issuers and proxy logins. keyErr is the error from loading it.
	key      secret.Key
	keyErr   error
	supplied suppliedCertificate
	// fileZone is the content of zone_file, and zoneErr the error from the last read.
	fileZone string
	zoneErr  error
	// signer issues the HTTPS certificate.
	signer  atomic.Pointer[pki.Issuer]
	started time.Time
	client  *consul.Client
	clients atomic.Int64
	notify  systemd.Notifier
	// changed wakes the loop.
	changed   chan struct{}
	publisher *publisher
	inherited *handover
	web       *listener
	state     fleet.ProxyState

	// routes holds the routes cached on disk, unless unsaved is set.
	routes  map[string]fleet.Route
	unsaved bool
	// keepsPlaintext is set at start; see the function of that name.
	keepsPlaintext bool

	mu sync.Mutex
	// groups has the order of frontends.
	groups []*group
	// consulRoutes holds the routes in Consul, or nil before its first response. peerReports holds live peers' reports.
	consulRoutes map[string]fleet.Route
	peerReports  []fleet.ProxyReport
}

// tickInterval is the main loop's tick interval.
const tickInterval = 2 * time.Second

// Run serves until ctx is done or o.Replace fires. It returns a file that holds the remaining connections, each at a
// command boundary, for the next Run. Closing the file closes them. Because clients are waiting, Run does not wait for
// its goroutines, which may be blocked on an unresponsive server.
func Run(ctx context.Context, o Options) (*os.File, error) {
	p := &proxy{Options: o, keys: fleet.KeysOf(o.Config.Fleet), started: time.Now(), changed: make(chan struct{}, 1),
		state: fleet.ProxyServing}
	p.hostname, _ = os.Hostname()
	p.key, p.keyErr = loadKey(o.Config.KeyFile)
	p.TLS, p.inherited = cmp.Or(o.TLS, &TLSHandover{}), receiveHandover(o.Inherited, o.Log)
	p.inherited.tlsClients, p.TLS.tlsClients = p.TLS.tlsClients, tlsClients{}
	defer p.inherited.close()
	if _, err := p.supplied.load(o.Config); err != nil {
		return nil, err
	}
	access := o.Config.Consul.Options()
	access.AnyServer, access.OnError = true, consul.SuppressRepeats(p.logConsulError)
	var err error
	if p.client, err = consul.New(access); err != nil {
		return nil, err
	}
	defer p.client.Close()
	// Keep serving after ctx is done, while clients are redirected.
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	if err := p.serveHTTP(); err != nil {
		return nil, err
	}
	p.loadZone()
	p.routes, p.publisher = p.readRoutes(), newPublisher(p)
	p.reconcile(serving)
	p.publisher.addEvent("", "proxy "+o.Config.Name+" started, version "+o.Version, p.inherited.summary())
	p.inherited.close()
	go p.publisher.run(serving)
	// WatchPrefix returns only when canceled.
	go func() { _ = p.client.WatchPrefix(serving, p.keys.Routes(), p.receiveRoutes, p.keys.Routes()) }()
	go func() { _ = p.client.WatchPrefix(serving, p.keys.Proxies(), p.receiveReports, p.keys.Proxies()) }()
	p.notify.Ready()
	replaced := p.loop(ctx, serving)
	if !replaced {
		p.shutDown(serving)
	}
	return p.handOver(replaced && p.TLS.Enabled)
}

// Check returns the startup errors in c that can be detected from another process.
func Check(c specfile.ProxyConfig) error {
	if _, err := new(suppliedCertificate).load(c); err != nil {
		return err
	}
	client, err := consul.New(c.Consul.Options())
	if err == nil {
		client.Close()
	}
	return err
}

func (p *proxy) loop(ctx, serving context.Context) (replaced bool) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-p.Replace:
			return true
		case <-tick.C:
			for _, g := range p.groups {
				g.reportErrors() // a stuck relay blocks here, which trips the watchdog
				g.reportMasterChange()
			}
			p.reloadCertificate()
			p.loadZone()
			p.notify.Alive()
		case <-p.changed:
		}
		p.reconcile(serving)
	}
}

func (p *proxy) wake() { wakeup.Send(p.changed) }

func (p *proxy) logConsulError(what string, err error) {
	switch {
	case err == nil:
		p.Log.Infof("%s works again", what)
	case errors.Is(err, consul.ErrDenied):
		p.Log.WithError(err).Errorf("the proxy's Consul token lacks a permission; run redfleet proxy policy %s to see the required rules", p.Config.Name)
	case errors.Is(err, errNameTaken):
		p.Log.WithError(err).Error("the proxy is serving, but is not registered in Consul")
	default:
		p.Log.WithError(err).Warn("cannot reach Consul; the proxy keeps serving its known groups")
	}
}

// shutDown deregisters the proxy from Consul and redirects the clients that support it to other proxies.
func (p *proxy) shutDown(ctx context.Context) {
	p.notify.Stopping()
	p.state = fleet.ProxyLeaving
	p.publisher.setReport(p.report())
	var all sync.WaitGroup
	for _, g := range p.groups {
		all.Go(func() { g.relay.RedirectClients(p.reachablePeers(ctx, p.peers(g.frontend)), p.Config.Notice.Std()) })
	}
	all.Wait()
	p.state = fleet.ProxyStopped
	p.publisher.addEvent("", "proxy "+p.Config.Name+" stopped", "shutdown requested")
	p.publisher.setReport(p.report())
}
