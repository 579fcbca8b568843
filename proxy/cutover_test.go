package proxy_test

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// cutover is a proxy of the groups main, which has one server, and next, which is a cluster.
type cutover struct {
	site
	config        specfile.ProxyConfig
	old           proxytest.Server
	from, to      fleet.Route
	stop, replace func() *os.File
}

func newCutover(t *testing.T) *cutover {
	c := &cutover{site: newSite(t), old: proxytest.Start(t)}
	c.config = c.site.config("p1")
	c.config.Groups, c.config.Wait = []string{"main", "next"}, fleet.Duration(waittest.Limit)
	c.config.Group["next"] = specfile.ProxyGroupConfig{Port: redistest.FreePort(t, proxytest.Host), ReadPort: redistest.FreePort(t, proxytest.Host)}
	c.from = proxytest.RouteOf(fleet.Replication, []proxytest.Server{c.old}, nil)
	c.to = proxytest.RouteOf(fleet.Cluster, proxytest.Cluster(t, 2), nil)
	c.to.Group, c.to.GroupID, c.to.Port = "next", "2", 7000
	c.publish("", false)
	c.stop, c.replace = c.run(c.config, nil)
	c.awaitReady(c.config)
	return c
}

// publish stores both routes as the leader does.
func (c *cutover) publish(phase fleet.CutoverPhase, inherited bool) {
	c.from.Cutover, c.to.Inherited = fleet.Cutover{Phase: phase, MoveProxies: phase != ""}, nil
	if inherited {
		c.to.Inherited = []fleet.InheritedAddress{{Group: "main", GroupID: "1", Port: c.from.Port}}
	}
	from, _ := records.Encode(c.from)
	to, _ := records.Encode(c.to)
	_, err := c.consul.Txn(c.t.Context(), consul.Set(c.keys.Route("main"), from), consul.Set(c.keys.Route("next"), to))
	errtest.Must(c.t, err)
}

func (c *cutover) awaitReport(what string, ok func(fleet.ProxyReport) bool) {
	c.t.Helper()
	waittest.For(c.t, waittest.Limit, what, func() bool {
		e, _, _ := c.consul.Get(c.t.Context(), c.keys.Proxy("p1"))
		r, _ := records.Decode[fleet.ProxyReport](e.Key, e.Value)
		return len(r.Groups) > 0 && ok(r)
	})
}

func (c *cutover) closeOld() {
	c.publish(fleet.CutoverClosing, false)
	c.awaitReport("the proxy holds commands", func(r fleet.ProxyReport) bool { return r.Groups[0].CuttingOver })
	c.old.Do("CONFIG", "SET", "min-replicas-to-write", 9)
}

func (c *cutover) commit() {
	c.publish(fleet.CutoverClosed, true)
	c.awaitReport("the proxy has switched", func(r fleet.ProxyReport) bool { return r.Inherits("next", "1") })
}

func (c *cutover) logIn() *proxytest.Client { return proxytest.LogIn(c.t, addressOf(c.config)) }

func TestCutoverClosesClientsBetweenCommands(t *testing.T) {
	t.Parallel()
	c := newCutover(t)
	idle, blocked, subscriber := c.logIn(), c.logIn(), c.logIn()
	idle.Want("INCR n", ":1")
	blocked.Send("BLPOP jobs 0")
	subscriber.Want("SUBSCRIBE news", "[subscribe news :1]")
	waittest.For(t, waittest.Limit, "BLPOP blocks", func() bool { return c.old.Info("blocked_clients") == "1" })
	c.closeOld()
	var held []*proxytest.Client
	// The last 6.2 releases of Redis reject a script's write with this error.
	const asRedis6 = `EVAL "return {err = ARGV[1]}" 0 "ERR Error running script (call to f_1): @user_script:1: ` +
		`@user_script: 1: -NOREPLICAS Not enough good replicas to write."`
	for _, commands := range [][]string{{"INCR n", "GET n"}, {`EVAL "return redis.call('incr', KEYS[1])" 1 n`}, {asRedis6},
		{"MULTI", "INCR n", "EXEC"}} {
		client := c.logIn()
		client.Send(commands...)
		held = append(held, client)
	}
	held[0].Waits()
	held[1].Waits()
	held[2].Waits()

	var refused atomic.Int64
	var dialing sync.WaitGroup
	done := make(chan struct{})
	dialing.Go(func() {
		for range 2000 {
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
			if conn, err := net.Dial("tcp", addressOf(c.config)); err != nil {
				refused.Add(1)
			} else {
				_ = conn.Close()
			}
		}
	})
	c.commit()
	close(done)
	if dialing.Wait(); refused.Load() > 0 {
		t.Errorf("%d connections were refused", refused.Load())
	}
	for i, client := range append(held, idle, blocked, subscriber) {
		got := client.Next()
		for got == "+OK" || got == "+QUEUED" {
			got = client.Next()
		}
		if got != "closed" {
			t.Errorf("client %d got %s", i, got)
		}
	}
	c.logIn().Want("INCR n", ":1")
	proxytest.LogIn(t, c.config.Group["main"].Socket).Want("INCR n", ":2")
	proxytest.LogIn(t, fmt.Sprint(proxytest.Host, ":", c.config.Group["main"].ReadPort)).Want("GET n", "2")
	if n := c.old.Do("GET", "n"); n != "1" {
		t.Errorf("the old group has n = %v", n)
	}
	if slots := c.logIn().Do("CLUSTER SLOTS"); !strings.Contains(slots, fmt.Sprint(":", c.config.Group["main"].Port)) {
		t.Errorf("cluster clients are sent to another port: %s", slots)
	}
}

func TestCutoverDeliversOutstandingReplies(t *testing.T) {
	t.Parallel()
	c := newCutover(t)
	awaitBlocked := func(n string) {
		waittest.For(t, waittest.Limit, n+" clients wait", func() bool { return c.old.Info("blocked_clients") == n })
	}
	blocked, slow := c.logIn(), c.logIn()
	slow.Want("SELECT 1", "+OK") // its link is not the one that cancels BLPOP
	blocked.Send("BLPOP jobs 0")
	awaitBlocked("1")
	c.old.Do("CLIENT", "PAUSE", waittest.Limit.Milliseconds(), "WRITE")
	slow.Send("INCR n")
	awaitBlocked("2")
	c.publish(fleet.CutoverClosed, true)
	awaitBlocked("1") // the proxy has begun to disconnect its clients
	c.old.Do("CLIENT", "UNPAUSE")
	slow.Gets(":1", "closed")
	blocked.Gets("closed")
}

// hold begins a cutover, and tells the proxy to hold commands. It returns the old master.
func (c *cutover) hold() *redis.Server {
	c.publish(fleet.CutoverClosing, false)
	c.awaitReport("the proxy knows of the cutover", func(r fleet.ProxyReport) bool { return r.Groups[0].CuttingOver })
	master := redis.Network{Timeout: waittest.Limit}.Server(c.old.Addr, proxytest.Password)
	c.t.Cleanup(func() { _ = master.Close() })
	c.awaitWriters(master, 1)
	errtest.Must(c.t, master.HoldProxies(c.t.Context(), waittest.Limit, 1))
	return master
}

func (c *cutover) awaitWriters(master *redis.Server, want int) {
	c.t.Helper()
	waittest.For(c.t, waittest.Limit, fmt.Sprint(want, " proxies may write"), func() bool {
		n, _ := master.Proxies(c.t.Context())
		return n == want
	})
}

// beginPipeline returns a client that has sent one and a half INCR commands.
func (c *cutover) beginPipeline() *proxytest.Client {
	client := c.logIn()
	errtest.Value(client.Write([]byte("INCR n\r\nINCR")))
	client.Gets(":1")
	return client
}

func awaitHeld(t *testing.T, client *proxytest.Client) {
	t.Helper()
	waittest.For(t, waittest.Limit, "new commands wait", func() bool {
		client.Send("GET n")
		return client.Within(500*time.Millisecond) != "1"
	})
}

// TestCutoverLetsAPipelineFinish covers both ways in which a cutover stops sending: a hold, and the switch itself.
func TestCutoverLetsAPipelineFinish(t *testing.T) {
	t.Parallel()
	for name, stopSending := range map[string]func(*cutover){
		"switch": func(c *cutover) { c.publish(fleet.CutoverClosed, true) },
		"hold":   func(c *cutover) { c.hold() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCutover(t)
			client, other := c.beginPipeline(), c.logIn()
			stopSending(c)
			awaitHeld(t, other)
			errtest.Value(client.Write([]byte(" n\r\n")))
			client.Gets(":2")
		})
	}
}

func TestHoldIsConfirmedAfterThePipeline(t *testing.T) {
	t.Parallel()
	c := newCutover(t)
	client, other := c.beginPipeline(), c.logIn()
	master := c.hold()
	awaitHeld(t, other)
	c.awaitWriters(master, 1)

	errtest.Must(t, master.ReleaseProxies(t.Context())) // it need not wait for the pipeline
	other.Gets("1")

	c.hold()
	awaitHeld(t, other)
	errtest.Value(client.Write([]byte(" n\r\n")))
	client.Gets(":2")
	c.awaitWriters(master, 0)
	other.Waits()
}

func TestInheritedAddressesLast(t *testing.T) {
	t.Parallel()
	c := newCutover(t)
	c.closeOld()
	c.commit()
	client := c.logIn()
	client.Want("INCR n", ":1")

	c.stop, _ = c.run(c.config, c.replace())
	client.Want("INCR n", ":2")

	c.to.Certificates = &fleet.Certificates{Changed: 7} // shows in the report
	c.publish("", false)                                // as after Consul was restored
	c.awaitReport("the proxy has the older routes", func(r fleet.ProxyReport) bool { return r.Groups[0].Certificates == 7 })
	client.Want("INCR n", ":3")

	c.to.Certificates = nil
	c.publish(fleet.CutoverClosed, true)
	_, err := c.consul.Txn(t.Context(), consul.Delete(c.keys.Route("main")))
	errtest.Must(t, err)
	waittest.For(t, waittest.Limit, "the proxy forgets the old group", func() bool {
		saved, _ := os.ReadFile(c.config.StateDir + "/routes.json")
		return !strings.Contains(string(saved), c.old.Addr.String())
	})
	client.Want("INCR n", ":4")
	c.await("p1", "serving, held true, 4 services, next leads")
	c.awaitReport("only the new group is listed", func(r fleet.ProxyReport) bool { return len(r.Groups) == 1 })
	services, _ := c.consul.AgentServices(t.Context())
	if s := services["shop-proxy-p1-main"]; !slices.Equal(s.Tags, []string{"main"}) || s.Addr.String() != addressOf(c.config) {
		t.Errorf("the old DNS name leads to %+v", s)
	}

	_ = c.stop().Close()
	c.config.Consul.Address = fmt.Sprint(proxytest.Host, ":", redistest.FreePort(t, proxytest.Host))
	c.run(c.config, nil)
	c.awaitReady(c.config)
	c.logIn().Want("INCR n", ":5")
}

func TestReopeningTakesAddressesBack(t *testing.T) {
	t.Parallel()
	c := newCutover(t)
	client := c.logIn()
	client.Want("SET n 100", "+OK")

	c.closeOld() // an abandoned cutover closes no connection
	client.Send("INCR n", "GET n")
	client.Waits()
	c.publish(fleet.CutoverReopened, false)
	c.awaitReport("the cutover has ended", func(r fleet.ProxyReport) bool { return !r.Groups[0].CuttingOver })
	client.Waits()
	c.old.Do("CONFIG", "SET", "min-replicas-to-write", 0)
	client.Gets(":101", "101")

	c.closeOld()
	c.commit()
	client = c.logIn()
	client.Want("INCR n", ":1")
	c.publish(fleet.CutoverReopening, false)
	c.awaitReport("the addresses are back", func(r fleet.ProxyReport) bool { return !r.Inherits("next", "1") })
	client.Gets("closed")
	client = c.logIn()
	client.Send("INCR n")
	client.Waits()
	c.old.Do("CONFIG", "SET", "min-replicas-to-write", 0)
	client.Gets(":102")
}

func TestNoReplicasOutsideCutover(t *testing.T) {
	t.Parallel()
	c := newCutover(t)
	c.old.Do("CONFIG", "SET", "min-replicas-to-write", 9)
	c.logIn().Want("INCR n", "-NOREPLICAS…")
}
