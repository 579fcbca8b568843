//go:build integration || long

package clusterjobs

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// slowDialer delays selected input of its connections, as if the process that reads it were not scheduled.
type slowDialer struct{ stall atomic.Pointer[stall] }

// stall delays each read that contains text until done is closed.
type stall struct {
	text string
	done <-chan struct{}
}

func (d *slowDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return slowConn{conn, d}, err
}

type slowConn struct {
	net.Conn
	dialer *slowDialer
}

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if s := c.dialer.stall.Load(); s != nil && bytes.Contains(b[:n], []byte(s.text)) {
		<-s.done
	}
	return n, err
}

// delayBus routes the cluster bus through relays that delay the messages of a channel. Redis itself does that now and
// then, because its outgoing bus links use Nagle's algorithm.
func delayBus(t *testing.T, servers []proxytest.Server, channel string) {
	t.Helper()
	pass := func(from, to net.Conn) {
		defer func() { _ = to.Close() }()
		for b := make([]byte, 1<<20); ; {
			n, err := from.Read(b)
			if bytes.Contains(b[:n], []byte(channel)) {
				time.Sleep(100 * time.Millisecond)
			}
			if _, failed := to.Write(b[:n]); err != nil || failed != nil {
				return
			}
		}
	}
	var ports []string
	for _, s := range servers {
		bus := net.JoinHostPort(s.Addr.Host, fmt.Sprint(s.Do("CONFIG", "GET", "cluster-port").([]any)[1]))
		listener, err := net.Listen("tcp", net.JoinHostPort(s.Addr.Host, "0"))
		errtest.Must(t, err)
		t.Cleanup(func() { _ = listener.Close() })
		go func() {
			for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
				if out, err := net.Dial("tcp", bus); err == nil {
					go pass(in, out)
					go pass(out, in)
				}
			}
		}()
		port := listener.Addr().(*net.TCPAddr).Port
		s.Do("CONFIG", "SET", "cluster-announce-bus-port", port)
		ports = append(ports, fmt.Sprint("@", port))
	}
	for _, s := range servers {
		waittest.For(t, waittest.Limit, "all bus links use the relays", func() bool {
			nodes := fmt.Sprint(s.Do("CLUSTER", "NODES"))
			return !strings.Contains(nodes, "disconnected") &&
				!slices.ContainsFunc(ports, func(port string) bool { return !strings.Contains(nodes, port) })
		})
	}
}

func startProxy(t *testing.T, servers []proxytest.Server, dialer redis.Dialer) (address string) {
	t.Helper()
	options := discovery.Options{Dialer: dialer, Log: proxytest.DiscardLog(), Changed: func() {}, Timeout: waittest.Limit}
	w := discovery.New(options, proxytest.RouteOf(fleet.Cluster, servers, nil))
	r := proxytest.Run(t, relay.Options{Watcher: w, Cluster: true})
	var running sync.WaitGroup
	running.Go(func() { w.Run(t.Context(), r.Relay) })
	t.Cleanup(running.Wait)
	proxytest.LogIn(t, r.Writes).Want("DBSIZE", ":0")
	return r.Writes
}

// openRunner returns a Runner whose timeouts outlast a stall of the host. Each argument has one server per shard.
func openRunner(t *testing.T, members ...[]proxytest.Server) *Runner {
	t.Helper()
	layout := &fleet.Layout{}
	layout.Cluster.NodeTimeout = fleet.Duration(waittest.Limit)
	for i := range members[0] {
		shard := fleet.Shard{Number: i + 1}
		for _, servers := range members {
			s := servers[i]
			id := fmt.Sprint(s.Do("CLUSTER", "MYID"))
			shard.Members = append(shard.Members, fleet.ShardMember{Node: "n1", Host: s.Addr.Host, Port: s.Addr.Port, ID: id})
		}
		layout.Shards = append(layout.Shards, shard)
	}
	password, err := secret.NewPassword(proxytest.Password)
	errtest.Must(t, err)
	r := Open(Options{Layout: layout, Password: password, Network: redis.Network{Timeout: waittest.Limit}, ProxyTimeout: waittest.Limit / 4})
	t.Cleanup(r.Close)
	return r
}

// feed is one way of publishing numbered messages. publish and message have a %d for the number. reply is
// a prefix of each reply, which counts the subscribers on the server that publishes.
type feed struct {
	publish, reply, message string
	sent                    atomic.Int64
}

// run publishes until stop is set.
func (f *feed) run(t *testing.T, c *proxytest.Client, stop *atomic.Bool) {
	for ; !stop.Load(); time.Sleep(2 * time.Millisecond) {
		command := fmt.Sprintf(f.publish, f.sent.Load())
		if got := c.Do(command); !strings.HasPrefix(got, f.reply) {
			t.Errorf("%s: %s", command, got)
			return
		}
		f.sent.Add(1)
	}
}

// checkMessages fails unless a subscriber receives each message of the feeds once and in order, and nothing else.
func checkMessages(t *testing.T, c *proxytest.Client, prefix string, feeds []*feed) {
	t.Helper()
	next, left := make([]int64, len(feeds)), int64(0)
	expected := make([]string, len(feeds))
	for i, f := range feeds {
		expected[i], left = prefix+fmt.Sprintf(f.message, 0), left+f.sent.Load()
	}
	for ; left > 0; left-- {
		got := c.Next()
		i := slices.Index(expected, got)
		if i < 0 {
			t.Fatalf("got %q, want one of %q", got, expected)
		}
		next[i]++
		expected[i] = prefix + fmt.Sprintf(feeds[i].message, next[i])
	}
}

func TestPlannedChangesKeepMessages(t *testing.T) { testPlannedChangesKeepMessages(t) }

// testPlannedChangesKeepMessages uses channels b, c and a in shards 1, 2 and 3, and d in another
// slot of shard 3.
func testPlannedChangesKeepMessages(t *testing.T) {
	t.Helper()
	masters := proxytest.Cluster(t, 3)
	replicas := proxytest.ClusterReplicas(t, masters...)
	servers := slices.Concat(masters, replicas)
	for _, s := range servers {
		s.Do("ACL", "SETUSER", "app", "on", ">secret", "+subscribe", "+psubscribe", "+ssubscribe", "allchannels")
	}
	delayBus(t, servers, "news")
	var toPublishers, toSubscribers slowDialer
	publishing, subscribing := startProxy(t, servers, &toPublishers), startProxy(t, servers, &toSubscribers)
	r := openRunner(t, masters, replicas)
	waittest.For(t, waittest.Limit, "both proxies are registered", func() bool {
		n := int64(0)
		for _, s := range servers {
			n += s.Do("PUBSUB", "NUMSUB", "__redfleet__:writers").([]any)[1].(int64)
		}
		return n == 2
	})

	feeds := []*feed{
		{publish: "PUBLISH news %d", reply: ":8", message: "[message news %d]"},
		{publish: `EVAL "return redis.call('publish', 'jobs', ARGV[1])" 1 c %d`, reply: ":", message: "[pmessage [_j]* jobs %d]"},
	}
	subscribe := []string{"SUBSCRIBE news", "PSUBSCRIBE [_j]*"} // the pattern also matches the notices to the proxies
	for _, channel := range []string{"a", "b", "c", "d"} {
		feeds = append(feeds, &feed{publish: "SPUBLISH " + channel + " %d", reply: ":8", message: "[smessage " + channel + " %d]"})
		subscribe = append(subscribe, "SSUBSCRIBE "+channel)
	}
	subscribers := map[*proxytest.Client]string{}
	for i := range 8 {
		c, prefix := proxytest.LogIn(t, subscribing), ""
		if i%2 == 1 {
			c.Want("AUTH app secret", "+OK")
		}
		if i%4 >= 2 {
			c.Want("HELLO 3", "%…")
			prefix = ">"
		}
		for _, command := range subscribe {
			c.Want(command, prefix+"[…")
		}
		subscribers[c] = prefix
	}
	var stop atomic.Bool
	var running sync.WaitGroup
	defer func() { stop.Store(true); running.Wait() }()
	for _, f := range feeds {
		c := proxytest.LogIn(t, publishing)
		running.Go(func() { f.run(t, c, &stop) })
	}

	changeMasters(t, r, &toPublishers, &toSubscribers, func() {
		for _, f := range feeds {
			before := f.sent.Load()
			waittest.For(t, waittest.Limit, "messages are published", func() bool { return f.sent.Load() > before+3 || t.Failed() })
		}
		waittest.NoError(t, waittest.Limit, func() error { return checkSettled(servers) })
		t.Logf("the cluster has settled at message %d of channel jobs", feeds[1].sent.Load())
	})
	stop.Store(true)
	running.Wait()
	for c, prefix := range subscribers {
		checkMessages(t, c, prefix, feeds)
	}
	proxytest.LogIn(t, publishing).Want("PUBLISH news last", ":8") // the subscribers have followed slot 0
}

// changeMasters switches each shard over, moves the slot of a sharded channel, and moves slot 0 back and forth. During
// some of these changes, one of the proxies is slow.
func changeMasters(t *testing.T, r *Runner, publishing, subscribing *slowDialer, between func()) {
	t.Helper()
	failover := func(shard int) operation.Job {
		return operation.Job{Task: operation.TaskFailover, To: r.Layout.Shards[shard-1].Members[1].ID}
	}
	move := func(first, from, to int) operation.Job {
		moves := []fleet.SlotMove{{Slots: fleet.Slots{{First: first, Last: first + 10}}, From: from, To: to}}
		return operation.Job{Task: operation.TaskMove, For: fleet.Operation{Cluster: fleet.ClusterOperation{Moves: moves}}}
	}
	const notices, slotMaps = "__redfleet__:notice", "myself"
	for _, change := range []struct {
		job   operation.Job
		slow  *slowDialer
		input string
	}{
		{job: failover(1)}, {job: failover(2)}, {job: failover(3)}, {job: move(fleet.SlotOf("a")-5, 3, 1)}, {job: move(0, 1, 2)},
		{move(0, 2, 1), subscribing, notices},
		{move(0, 1, 2), publishing, notices},
		{move(0, 2, 1), subscribing, slotMaps},
	} {
		between()
		if change.slow != nil {
			done := make(chan struct{})
			change.slow.stall.Store(&stall{change.input, done})
			time.AfterFunc(1200*time.Millisecond, func() { close(done) })
		}
		waittest.For(t, waittest.Limit, "the change is complete", func() bool {
			result, err := r.Do(t.Context(), change.job)
			progress, _ := result.(fleet.SlotProgress)
			// A move that has used up its time leaves the rest to the next job.
			if err != nil || progress.Slots != progress.Of && progress.Took.Std() < moveDuration {
				t.Fatalf("%s: %+v, %v", change.job.Task, result, err)
			}
			return progress.Slots == progress.Of
		})
	}
	between()
}

// checkSettled returns an error unless every replica acknowledges its master's stream and all
// servers agree on roles and slots. A job does nothing before that.
func checkSettled(servers []proxytest.Server) error {
	want := fmt.Sprint(servers[0].Do("CLUSTER", "SLOTS"))
	for _, s := range servers {
		if r := s.Info("slave0"); s.Info("role") == "master" && (!strings.Contains(r, "state=online") || strings.Contains(r, "offset=0,")) {
			return fmt.Errorf("the replica of %s is not in sync: %q", s.Addr, r)
		}
		if got := fmt.Sprint(s.Do("CLUSTER", "SLOTS")); got != want {
			return fmt.Errorf("%s has slots %s, want %s", s.Addr, got, want)
		}
	}
	return nil
}
