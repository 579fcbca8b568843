package preflight

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// peers returns a plan with one local server and the given peers.
func peers(list ...Peer) Plan {
	p := server()
	p.Peers = list
	return p
}

func TestReachable(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.2:0")
	errtest.Must(t, err)
	defer ln.Close()
	open := Peer{Node: "n2", Host: "127.0.0.2", Ports: []int{ln.Addr().(*net.TCPAddr).Port}}
	closed := Peer{Node: "n3", Host: "127.0.0.3", Ports: []int{closedPort(t, "127.0.0.3")}}
	for name, c := range map[string]struct {
		plan Plan
		want Status
		seen string
	}{
		"one listens, one refuses": {peers(open, closed), OK, "1 port responds; 1 port refuses"},
		"an address is missing":    {peers(open, Peer{Node: "n4", Ports: []int{1}}), Warning, "the addresses of n4 are unknown; 1 port responds"},
		"a name that is none":      {peers(Peer{Node: "n4", Host: "no-such-name.invalid", Ports: []int{1}}), Error, "n4"},
		"alone":                    {peers(), NotApplicable, "no instances on other nodes"},
	} {
		t.Run(name, func(t *testing.T) {
			f := runOne(t.Context(), t, "reachable", &Input{Config: config(), Plan: c.plan, timeout: waittest.Limit})
			if f.Status != c.want || !strings.Contains(f.Found, c.seen) {
				t.Errorf("%+v; want %s with %q", f, c.want, c.seen)
			}
		})
	}
}

// TestSilence checks that a timeout's severity depends on whether the peer is known to be up.
func TestSilence(t *testing.T) {
	world := func(alive bool) *fleet.State {
		return &fleet.State{Reports: map[string]fleet.ReportRecord{"n2": {Alive: alive}}}
	}
	quiet := portProbe{node: "n2", at: "10.0.0.2:6379", port: 6379, answer: silent}
	bus := portProbe{node: "n2", at: "10.0.0.2:16379", port: 16379, answer: silent}
	other := portProbe{node: "n2", at: "10.0.0.2:26379", port: 26379, answer: refused}
	for name, c := range map[string]struct {
		state  *fleet.State
		probes []portProbe
		want   Status
		seen   string
	}{
		"one port of two":                       {nil, []portProbe{quiet, other}, Error, "TCP 6379 within 2s, but did on other ports: a firewall"},
		"all, and it lives":                     {world(true), []portProbe{quiet, bus}, Error, "TCP 6379, 16379 within 2s, but its agent reports"},
		"all, and it is gone":                   {world(false), []portProbe{quiet}, Warning, "its agent is offline"},
		"all, state unknown":                    {nil, []portProbe{quiet}, Error, "or the node is down"},
		"all, state unknown, and an agent asks": {nil, []portProbe{quiet}, Warning, "the node is down, or a firewall"},
		"one port, and gone":                    {world(false), []portProbe{quiet, other}, Error, "a firewall"},
	} {
		t.Run(name, func(t *testing.T) {
			in := &Input{Plan: peers(Peer{Node: "n2", Host: "10.0.0.2", Ports: []int{6379}}), State: c.state}
			in.Unattended = strings.Contains(name, "an agent asks")
			if f := checkReachable(in, c.probes); f.Status != c.want || !strings.Contains(f.Found, c.seen) {
				t.Errorf("%+v; want %s with %q", f, c.want, c.seen)
			}
		})
	}
}

// TestListen checks that listening preflights greet each other, and report a missing or unexpected
// peer.
func TestListen(t *testing.T) {
	port2, port3 := closedPort(t, "127.0.0.2"), closedPort(t, "127.0.0.3")
	node := func(name, host string, port int, others ...Peer) *Input {
		in := &Input{Config: config(), Plan: peers(others...), Root: machine(t, nil), Listen: waittest.Limit, timeout: waittest.Limit}
		in.Config.Node, in.Config.Address, in.Config.Bind, in.Config.HTTP = name, host, []string{host}, ""
		in.Plan.Instances[0].Ports = []int{port}
		return in
	}
	n2 := node("n2", "127.0.0.2", port2, Peer{Node: "n3", Host: "127.0.0.3", Ports: []int{port3}})
	n3 := node("n3", "127.0.0.3", port3, Peer{Node: "n2", Host: "127.0.0.2", Ports: []int{port2}})
	results := make(chan Document, 2)
	for _, in := range []*Input{n2, n3} {
		var err error
		if in.listeners, err = listen(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		go func() { results <- Run(t.Context(), in, nil) }()
		time.Sleep(dialRetry) // so that n2 is usually refused at first
	}
	for range 2 {
		d := <-results
		if r := result(d, "reachable"); r.Status != OK || !strings.Contains(r.Found, "preflight responded on 1 port") {
			t.Errorf("%s: %+v", d.Node, r)
		}
		if r := result(d, "ports"); r.Status != OK {
			t.Errorf("%s mistakes its own listener for another process's: %+v", d.Node, r)
		}
	}
	n2.listeners.close()
	n3.listeners.close()
	alone := node("n2", "127.0.0.2", port2, Peer{Node: "n3", Host: "127.0.0.3", Ports: []int{port3}})
	alone.Listen = 300 * time.Millisecond
	d, err := RunListening(t.Context(), alone, nil)
	if r := result(d, "ports"); r.Status != OK {
		t.Errorf("alone: %+v", r)
	}
	if r := result(d, "reachable"); err != nil || r.Status != Error || !strings.Contains(r.Found, fmt.Sprintf("n3 refuses TCP %d, and no preflight responded", port3)) {
		t.Errorf("alone: %+v, %v", r, err)
	}
	self := node("n2", "127.0.0.2", port2, Peer{Node: "n3", Host: "127.0.0.2", Ports: []int{port2}})
	self.Listen = 300 * time.Millisecond
	began := time.Now()
	d, err = RunListening(t.Context(), self, nil)
	if took := time.Since(began); took < self.Listen {
		t.Errorf("it listened for only %v", took)
	}
	if r := result(d, "reachable"); err != nil || r.Status != Error || !strings.Contains(r.Found, "(for n3) is answered by n2") {
		t.Errorf("a stranger: %+v, %v", r, err)
	}
}

func TestListenEndsWithItsContext(t *testing.T) {
	in := &Input{Config: config(), Plan: server(), Listen: time.Minute}
	in.Plan.Instances[0].Ports = []int{closedPort(t, "127.0.0.1")}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	began := time.Now()
	if _, err := RunListening(ctx, in, nil); err == nil || time.Since(began) >= in.Listen {
		t.Errorf("it ended after %v with %v", time.Since(began), err)
	}
}

func result(d Document, name string) Result {
	for _, r := range d.Checks {
		if r.Name == name {
			return r
		}
	}
	return Result{}
}
