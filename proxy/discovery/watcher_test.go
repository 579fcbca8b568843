package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// proxy is a relay and watcher that can be partitioned from instances.
type proxy struct {
	proxytest.Relay
	*discovery.Watcher
	mu    sync.Mutex
	cut   []string
	conns []net.Conn
}

func (p *proxy) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.cut, address) {
		return nil, errors.New("no route to host")
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		p.conns = append(p.conns, conn)
	}
	return conn, err
}

func (p *proxy) cutFrom(servers ...proxytest.Server) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = nil
	for _, s := range servers {
		p.cut = append(p.cut, s.Addr.String())
	}
	for _, conn := range p.conns {
		if slices.Contains(p.cut, conn.RemoteAddr().String()) {
			_ = conn.Close()
		}
	}
}

func start(t *testing.T, route fleet.Route) *proxy {
	t.Helper()
	return startWithTimeout(t, route, waittest.Limit)
}

func startWithTimeout(t *testing.T, route fleet.Route, timeout time.Duration) *proxy {
	t.Helper()
	p := &proxy{}
	p.Watcher = discovery.New(discovery.Options{Dialer: p, Log: proxytest.DiscardLog(), Changed: func() {}, Timeout: timeout}, route)
	p.Relay = proxytest.Run(t, relay.Options{Watcher: p.Watcher, Cluster: route.Topology == fleet.Cluster})
	var running sync.WaitGroup
	running.Go(func() { p.Watcher.Run(t.Context(), p.Relay.Relay) })
	t.Cleanup(running.Wait)
	return p
}

func (p *proxy) await(t *testing.T, state fleet.RouteStatus, masters ...proxytest.Server) {
	t.Helper()
	waittest.For(t, waittest.Limit, fmt.Sprint("the proxy reports ", state), func() bool {
		s := p.Status()
		return s.State == state && slices.EqualFunc(s.Masters, masters, func(a fleet.Addr, m proxytest.Server) bool { return a == m.Addr })
	})
}

// dial returns a client with which a test sends notices.
func dial(t *testing.T, s proxytest.Server) *redis.Server {
	server := redis.DialTimeout(s.Addr, proxytest.Password, waittest.Limit)
	t.Cleanup(func() { _ = server.Close() })
	return server
}

// awaitWriters waits until want proxies are registered at the server and not holding commands.
func awaitWriters(t *testing.T, s *redis.Server, want int) {
	t.Helper()
	waittest.For(t, waittest.Limit, fmt.Sprint(want, " proxies may write"), func() bool { n, err := s.Proxies(t.Context()); return err == nil && n == want })
}

type group struct {
	master, replica proxytest.Server
	sentinels       []proxytest.Server
	route           fleet.Route
}

func newGroup(t *testing.T) group {
	t.Helper()
	g := group{master: proxytest.Start(t)}
	g.replica = proxytest.Start(t).Follow(t, g.master)
	for range 3 {
		g.sentinels = append(g.sentinels, proxytest.Sentinel(t, g.master))
	}
	g.route = proxytest.RouteOf(fleet.Sentinel, []proxytest.Server{g.master, g.replica}, g.sentinels)
	return g
}

// promote promotes the replica and points two of the sentinels at it.
func (g group) promote() {
	g.replica.Do("REPLICAOF", "NO", "ONE")
	g.sentinels[1].PointAt(g.replica)
	g.sentinels[2].PointAt(g.replica)
}

// TestPartitionFencesOldMaster leaves one proxy with the old master and a sentinel, and another with the rest.
func TestPartitionFencesOldMaster(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	inside, outside := start(t, g.route), start(t, g.route)
	inside.await(t, fleet.RouteIdle)
	a, b := proxytest.LogIn(t, inside.Writes), proxytest.LogIn(t, outside.Writes)
	a.Want("INCR n", ":1")
	b.Want("INCR n", ":2")
	inside.cutFrom(g.replica, g.sentinels[1], g.sentinels[2])
	outside.cutFrom(g.master, g.sentinels[0])
	inside.await(t, fleet.RouteWrong)
	outside.await(t, fleet.RouteWrong)
	a.Send("INCR a")
	b.Send("INCR b")
	promoted := time.Now()
	g.promote()
	if b.Gets(":1"); time.Since(promoted) < routing.Fence {
		t.Errorf("the new master was opened after %s", time.Since(promoted))
	}
	a.Waits()
	inside.cutFrom()
	a.Gets(":1")
	if old, now := g.master.Do("EXISTS", "a", "b"), g.replica.Do("EXISTS", "a", "b"); old != int64(0) || now != int64(2) {
		t.Errorf("the old master has %v of the writes, the new one %v", old, now)
	}
}

// TestMasterCrash checks that the proxy switches to a master missing from its route.
func TestMasterCrash(t *testing.T) {
	t.Parallel()
	crashMaster(t)
}

// crashMaster replaces a killed master and returns how long after the promotion a write succeeds.
func crashMaster(t *testing.T) time.Duration {
	g := newGroup(t)
	g.route.Servers = g.route.Servers[:1]
	p := start(t, g.route)
	c := proxytest.LogIn(t, p.Writes)
	c.Want("INCR n", ":1")
	g.master.Stop(syscall.SIGKILL)
	p.await(t, fleet.RouteWrong)
	c.Send("INCR after")
	g.promote()
	promoted := time.Now()
	c.Gets(":1")
	took := time.Since(promoted)
	proxytest.Start(t).Follow(t, g.replica)
	c.Want("WAIT 1 9000", ":0")
	return took
}

// TestSwitchoverNotice covers aborted and completed switchovers.
func TestSwitchoverNotice(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	one, other := start(t, g.route), start(t, g.route)
	writer, subscriber := proxytest.LogIn(t, one.Writes), proxytest.LogIn(t, other.Writes)
	subscriber.Want("SUBSCRIBE news", "[subscribe news :1]")
	master := dial(t, g.master)
	hold := func() {
		t.Helper()
		awaitWriters(t, master, 2)
		errtest.Must(t, master.HoldProxies(t.Context(), time.Minute, 2))
		awaitWriters(t, master, 0)
		writer.Send("INCR n")
		writer.Waits()
	}
	awaitWriters(t, master, 2)
	stranger := proxytest.LogIn(t, g.master.Addr.String())
	stranger.Want("SUBSCRIBE __redfleet__:notice", "[subscribe…")
	hold()
	errtest.Must(t, master.ReleaseProxies(t.Context()))
	writer.Gets(":1")
	awaitWriters(t, master, 2)
	received, _ := stranger.Raw(redistest.Timeout)
	notice := resp.Text(resp.Items(received)[2])
	for _, again := range []string{notice, strings.Replace(notice, " 2 ", " 2 0", 1), fmt.Sprintf("hold 60000 2 %d 00", time.Now().UnixMicro())} {
		g.master.Do("PUBLISH", "__redfleet__:notice", again)
	}
	subscriber.Waits()
	if writer.Do("PING") != "+PONG" {
		t.Fatal("a notice without a valid signature paused the proxy")
	}

	hold()
	writer.Send("PUBLISH news first")
	g.replica.AwaitInSync(t, g.master)
	g.promote()
	g.master.Do("REPLICAOF", g.replica.Addr.Host, g.replica.Addr.Port)
	writer.Gets(":2", ":1")
	subscriber.Gets("[message news first]")
	writer.Want("WAIT 1 9000", ":1")
}

// TestHoldExpires checks that the proxy caps a hold that is never released, as when the coordinator dies.
func TestHoldExpires(t *testing.T) {
	t.Parallel()
	server := proxytest.Start(t)
	p := startWithTimeout(t, proxytest.RouteOf(fleet.Replication, []proxytest.Server{server}, nil), 0)
	c, master := proxytest.LogIn(t, p.Writes), dial(t, server)
	awaitWriters(t, master, 1)
	began := time.Now()
	errtest.Must(t, master.HoldProxies(t.Context(), time.Hour, 1))
	awaitWriters(t, master, 0)
	if c.Want("INCR n", ":1"); time.Since(began) < 5*time.Second {
		t.Errorf("the hold ended after %s", time.Since(began))
	}
	awaitWriters(t, master, 1)
}

// TestHoldAwaitsSlowCommands checks that a cluster's proxy does not report a pause while a command may still publish.
func TestHoldAwaitsSlowCommands(t *testing.T) {
	t.Parallel()
	servers := proxytest.Cluster(t, 2)
	p := start(t, proxytest.RouteOf(fleet.Cluster, servers, nil))
	c, first, second := proxytest.LogIn(t, p.Writes), dial(t, servers[0]), dial(t, servers[1])
	writers := func() int {
		a, _ := first.Proxies(t.Context())
		b, _ := second.Proxies(t.Context())
		return a + b
	}
	waittest.For(t, waittest.Limit, "the proxy is registered", func() bool { return writers() == 1 })
	servers[1].Do("CLIENT", "PAUSE", 60000, "WRITE")
	c.Send("SPUBLISH a 1")
	waittest.For(t, waittest.Limit, "the command is paused", func() bool { return servers[1].Info("blocked_clients") == "1" })
	errtest.Must(t, first.HoldSlots(t.Context(), redis.HoldBegin, fleet.SlotsOf(fleet.SlotOf("a")), time.Now(), time.Minute))
	if got := c.Within(500 * time.Millisecond); got != "silent" || writers() != 1 {
		t.Fatalf("got %s, and %d proxies may write", got, writers())
	}
	servers[1].Do("CLIENT", "UNPAUSE")
	c.Gets(":0")
	waittest.For(t, waittest.Limit, "the proxy has paused", func() bool { return writers() == 0 })
}

// TestPasswordRotation checks that the proxy learns a rotated password before any client sends it.
//
//suite:engines
func TestPasswordRotation(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	p := start(t, g.route)
	c := proxytest.LogIn(t, p.Writes)
	c.Want("INCR n", ":1")
	all := append([]proxytest.Server{g.master, g.replica}, g.sentinels...)
	for _, s := range all {
		s.Do("ACL", "SETUSER", "default", ">new")
	}
	g.master.Do("CONFIG", "SET", "masterauth", "new")
	waittest.For(t, waittest.Limit, "the proxy has it", func() bool { return p.State().Passwords[0] == "new" })
	for _, s := range all {
		s.Do("ACL", "SETUSER", "default", "<"+proxytest.Password)
		s.Do("CLIENT", "KILL", "TYPE", "normal")
	}
	waittest.For(t, waittest.Limit, "its links have ended", func() bool { return p.Stats().Links == 0 })
	c.Want("INCR n", ":2")

	// The proxy learns a manually changed password only when clients log in again.
	for _, s := range all {
		s.Do("ACL", "SETUSER", "default", "resetpass", ">by-hand")
		s.Do("CLIENT", "KILL", "TYPE", "normal")
	}
	c.Gets("closed")
	c = proxytest.Connect(t, p.Writes)
	c.Send("AUTH by-hand", "INCR n")
	c.Gets("+OK", ":3")
}

func TestReadPortUsesReplicas(t *testing.T) {
	t.Parallel()
	master := proxytest.Start(t)
	replica := proxytest.Start(t).Follow(t, master)
	p := start(t, proxytest.RouteOf(fleet.Replication, []proxytest.Server{master, replica}, nil))
	reader := proxytest.LogIn(t, p.Reads)
	proxytest.LogIn(t, p.Writes).Want("SET a 1", "+OK")
	waittest.For(t, waittest.Limit, "the replica is read", func() bool { return strings.HasPrefix(reader.Do("ROLE"), "[slave") })
	replica.Stop(syscall.SIGKILL)
	reader.Want("GET a", "1")
	reader.Want("SET a 2", "-READONLY…")
}

// TestBusyMasterStaysRouted checks that SCRIPT KILL reaches a busy master, even after a poll has failed.
func TestBusyMasterStaysRouted(t *testing.T) {
	t.Parallel()
	master := proxytest.Start(t, "lua-time-limit 10")
	p := start(t, proxytest.RouteOf(fleet.Replication, []proxytest.Server{master}, nil))
	looper, rescuer := proxytest.LogIn(t, p.Writes), proxytest.LogIn(t, p.Writes)
	observer := proxytest.LogIn(t, master.Addr.String())
	looper.Send(`EVAL "while true do end" 0`)
	waittest.For(t, waittest.Limit, "the script runs", func() bool { return strings.HasPrefix(observer.Do("PING"), "-BUSY") })
	p.cutFrom(master)
	p.await(t, fleet.RouteWrong)
	p.cutFrom()
	rescuer.Want("SCRIPT KILL", "+OK")
	looper.Gets("-ERR…")
}

// TestClusterDiscovery checks that the proxy discovers a cluster from one server and keeps serving the
// surviving shards.
func TestClusterDiscovery(t *testing.T) {
	t.Parallel()
	servers := proxytest.Cluster(t, 3)
	p := start(t, proxytest.RouteOf(fleet.Cluster, servers[:1], nil))
	c, waits := proxytest.LogIn(t, p.Writes), proxytest.LogIn(t, p.Writes)
	c.Want("MSET a 1 b 2 c 3", "+OK")
	p.await(t, fleet.RouteActive, servers...)
	servers[0].Stop(syscall.SIGKILL)
	p.await(t, fleet.RouteWrong, servers[1:]...)
	waits.Send("GET b")
	c.Want("MGET a c", "[1 3]")
	proxytest.LogIn(t, p.Writes).Want("GET a", "1")
	waits.Waits()
}

// TestRouteIsUpdatedWhileNewSourcesHang checks that a master is used as soon as it answers, even if the servers that
// the proxy picks from its first slot map never do.
func TestRouteIsUpdatedWhileNewSourcesHang(t *testing.T) {
	t.Parallel()
	servers := proxytest.Cluster(t, 6)
	route := proxytest.RouteOf(fleet.Cluster, servers, nil)
	// The proxy first asks the first three servers of the route, and then the three with the lowest ports.
	slices.SortFunc(route.Servers, func(a, b fleet.Member) int { return b.Addr.Port - a.Addr.Port })
	var late proxytest.Server
	var resume []func()
	for _, s := range servers {
		switch i := slices.IndexFunc(route.Servers, func(m fleet.Member) bool { return m.Addr == s.Addr }); {
		case i == 2:
			late = s
		case i > 2:
			resume = append(resume, s.Freeze())
		}
	}
	p := startWithTimeout(t, route, time.Hour)
	for _, f := range resume {
		t.Cleanup(f)
	}
	p.cutFrom(late)
	proxytest.LogIn(t, p.Writes)
	waittest.For(t, waittest.Limit, "the proxy has a slot map", func() bool { return len(p.Status().Masters) > 0 })
	p.cutFrom()
	p.await(t, fleet.RouteActive, servers...)
}
