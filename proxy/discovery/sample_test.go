package discovery_test

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// keepSending repeats a command until the test ends.
func keepSending(t *testing.T, c *proxytest.Client, command string) {
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			c.Do(command)
			time.Sleep(5 * time.Millisecond)
		}
	})
	t.Cleanup(running.Wait)
}

func namedClient(t *testing.T, address, name string) *proxytest.Client {
	c := proxytest.LogIn(t, address)
	c.Want("CLIENT SETNAME "+name, "+OK")
	return c
}

func sampleServer(t *testing.T, s proxytest.Server, window time.Duration, commands int) traffic.ServerSample {
	t.Helper()
	sample, err := redis.Network{Timeout: waittest.Limit}.SampleServer(t.Context(), s.Addr, proxytest.Password,
		redis.SampleOptions{Window: window, MaxCommands: commands, KeyOf: relay.KeyOf})
	errtest.Must(t, err)
	return sample
}

// TestSampleNamesEachClientOnce has clients on shared and dedicated links and a direct one, with sentinels and a replica.
func TestSampleNamesEachClientOnce(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	p := start(t, g.route)
	p.await(t, fleet.RouteIdle)
	shared, dedicated := namedClient(t, p.Writes, "shared"), namedClient(t, p.Writes, "dedicated")
	dedicated.Want("CLIENT ID", ":…")
	keepSending(t, shared, "INCR secret-key")
	keepSending(t, dedicated, `EVAL "return redis.call('get', 'inner')" 1 script-key`)
	keepSending(t, namedClient(t, p.Writes, "typo"), "AUHT a-password")
	keepSending(t, namedClient(t, g.master.Addr.String(), "direct"), `GET "\xff\x1b"`)
	for i := range 200 { // makes the answer larger than a notice
		namedClient(t, p.Writes, fmt.Sprint("idle-", i))
	}
	master := dial(t, g.master)
	awaitWriters(t, master, 1)

	forged, request := time.Now().Add(-time.Second), time.Now()
	errtest.Must(t, master.RequestSamples(t.Context(), "wrong", forged, 1000))
	errtest.Must(t, master.RequestSamples(t.Context(), proxytest.Password, request, 1000))
	servers := []traffic.ServerSample{sampleServer(t, g.master, time.Minute, 200), sampleServer(t, g.replica, 100*time.Millisecond, 1000)}
	var answers []traffic.ProxySample
	waittest.For(t, waittest.Limit, "the proxy answers", func() bool {
		answers, _ = master.ProxySamples(t.Context(), proxytest.Password, request)
		return len(answers) > 0
	})
	channels := fmt.Sprint(g.master.Do("PUBSUB", "CHANNELS", "*:sample:*"))
	if stolen, _ := master.ProxySamples(t.Context(), "wrong", request); len(stolen) > 0 || strings.Count(channels, ":sample:") != 1 || strings.Contains(channels, "secret-key") {
		t.Errorf("without the password: %v, %.300s", stolen, channels)
	}

	ranking := traffic.Merge(1000, map[string]traffic.ProxySample{"p1": answers[0]}, nil, servers)
	var got []string
	for _, c := range ranking.Clients {
		// The servers' test clients have no name.
		if c.Commands > 0 && c.BytesIn > 0 && c.Name != "" {
			got = append(got, c.Name+" "+c.User+" "+c.Proxy+c.MaybeProxy)
		}
		if want, ok := map[string]string{"typo": "(UNKNOWN)", "direct": "GET", "shared": "INCR"}[c.Name]; ok &&
			(len(c.Main) != 1 || c.Main[0].Command != want || c.Time == nil) {
			t.Errorf("%s should send only %s, and have a time: %+v", c.Name, want, c)
		}
		if c.Name == "shared" && (c.Address != shared.LocalAddr().String() || *c.BytesOut == 0) {
			t.Errorf("the client at %s is %+v", shared.LocalAddr(), c)
		}
	}
	for _, k := range ranking.Keys {
		got = append(got, "key "+k.Name)
	}
	want := []string{"dedicated default p1", "direct default ", `key "\xff\x1b"`, "key script-key", "key secret-key", "shared default p1", "typo default p1"}
	if slices.Sort(got); !slices.Equal(got, want) || len(ranking.Clients) < 204 {
		t.Errorf("of %d clients:\n got %q\nwant %q", len(ranking.Clients), got, want)
	}
}

// TestServerSampleOmitsAnIdleClientThatLeaves covers a connection of redfleet that is listed just before it gets its name.
func TestServerSampleOmitsAnIdleClientThatLeaves(t *testing.T) {
	t.Parallel()
	server := proxytest.Start(t)
	leaves, _ := namedClient(t, server.Addr.String(), "leaves"), namedClient(t, server.Addr.String(), "stays")
	sample, err := redis.Network{Timeout: waittest.Limit}.SampleServer(t.Context(), server.Addr, proxytest.Password,
		redis.SampleOptions{Window: time.Hour, MaxCommands: 1, KeyOf: func(map[string]redis.Command, [][]byte) []byte {
			server.Do("CLIENT", "KILL", leaves.LocalAddr().String())
			return nil
		}})
	if got := fmt.Sprint(sample); err != nil || strings.Contains(got, "leaves") || !strings.Contains(got, "stays") {
		t.Errorf("%s, %v", got, err)
	}
}

// TestServerSampleOnEachEngine checks a client that connects for each command, and sends more than the sample reads.
//
//suite:engines
func TestServerSampleOnEachEngine(t *testing.T) {
	t.Parallel()
	server := proxytest.Start(t)
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			if c, err := net.Dial("tcp", server.Addr.String()); err == nil {
				_, _ = c.Write(slices.Concat(resp.Command("HELLO", "2", "AUTH", "default", proxytest.Password, "SETNAME", "cron"),
					resp.Command("SET", "large", strings.Repeat("\x00", 1<<20)), resp.Command("QUIT")))
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
		}
	})
	t.Cleanup(running.Wait)
	r := traffic.Merge(10, nil, nil, []traffic.ServerSample{sampleServer(t, server, time.Hour, 1e6)})
	if c := r.Clients[0]; c.Name != "cron" || c.Connections < 2 || c.Address != proxytest.Host || len(r.Keys) != 1 || r.Keys[0].Name != "large" {
		t.Errorf("%+v", r)
	}
}

// TestSampleWhileTheMasterIsInTrouble requests a sample at the replica only. It also checks the commands and unread
// replies of the clients.
func TestSampleWhileTheMasterIsInTrouble(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(*testing.T, proxytest.Server){
		"maxclients": func(_ *testing.T, master proxytest.Server) { master.Do("CONFIG", "SET", "maxclients", "1") },
		"blocked":    func(t *testing.T, master proxytest.Server) { t.Cleanup(master.Freeze()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t)
			p := start(t, g.route)
			var listening sync.WaitGroup
			listening.Go(func() { p.ListenAtReplica(t.Context()) })
			t.Cleanup(listening.Wait)
			p.await(t, fleet.RouteIdle)
			deaf, cron := namedClient(t, p.Writes, "deaf"), namedClient(t, p.Writes, "cron")
			g.master.Do("SET", "large", strings.Repeat("x", 1<<20))
			deaf.Send(slices.Repeat([]string{"GET large"}, 16)...)
			waittest.For(t, waittest.Limit, "the proxy holds unread replies, and listens at the replica", func() bool {
				return p.Relay.Stats().Buffered > 2<<20 && strings.Contains(fmt.Sprint(g.replica.Do("PUBSUB", "CHANNELS")), ":requests")
			})
			want := "deaf has unread replies"
			if name == "maxclients" {
				keepSending(t, cron, "OBJECT ENCODING large")
				want = "cron object|encoding, " + want
			}
			trouble(t, g.master)

			replica, request := dial(t, g.replica), time.Now()
			errtest.Must(t, replica.RequestSamples(t.Context(), proxytest.Password, request, 10))
			var answers []traffic.ProxySample
			waittest.For(t, waittest.Limit, "the proxy answers", func() bool {
				answers, _ = replica.ProxySamples(t.Context(), proxytest.Password, request)
				return len(answers) > 0
			})
			var got []string
			for _, c := range answers[0].Clients {
				if c.Buffered > 1<<20 {
					got = append(got, c.Name+" has unread replies")
				} else if len(c.Main) > 0 {
					got = append(got, c.Name+" "+c.Main[0].Command)
				}
			}
			if slices.Sort(got); strings.Join(got, ", ") != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
