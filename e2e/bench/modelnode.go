package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// modelNode is a node with a real agent and a simulated Redis, Sentinel and local Consul agent.
type modelNode struct {
	world  *redismodel.World
	config specfile.AgentConfig
	consul *meter
	units  *modelUnits
	// woken is set when one of the agent's watches returns a change.
	woken atomic.Bool
	// connected is set at Consul's first response, and connectedAt is its Unix time in nanoseconds.
	connected   atomic.Bool
	connectedAt atomic.Int64
}

// modelHost returns the loopback address of a node, numbered from 1.
func modelHost(node int) string {
	return fmt.Sprintf("127.60.%d.%d", (node-1)/250, 1+(node-1)%250)
}

// run runs the agent until ctx is done.
func (n *modelNode) run(ctx context.Context, o agent.Options) error {
	o.Config = n.config
	o.Outside = agent.Outside{
		Network: n, Consul: n, FindEngine: redismodel.FindEngine, Supervisor: n.units, MachineID: n.config.Address,
		Preflight: func(context.Context, fleet.Goal) preflight.Document { return preflight.Document{OK: true} },
	}
	if err := agent.Run(ctx, o); err != nil {
		return fmt.Errorf("the agent of %s: %w", n.config.Node, err)
	}
	return nil
}

// DialContext connects to an instance.
func (n *modelNode) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	return n.world.DialContext(ctx, n.config.Address, network, addr)
}

// Local accepts every address as local.
func (n *modelNode) Local(netip.Addr) error { return nil }

// Owner reports that no other process owns the port.
func (n *modelNode) Owner(netip.AddrPort) (netport.Process, bool) { return netport.Process{}, false }

// Listen opens a real listener for the role checks.
func (n *modelNode) Listen(ctx context.Context, network, addr string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, network, addr)
}

// RoundTrip carries the agent's requests to Consul.
func (n *modelNode) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := localConsul{n.config.Node, n.config.Address, n.consul}.RoundTrip(req)
	if err == nil && resp.StatusCode < http.StatusInternalServerError && !n.connected.Load() {
		n.connectedAt.Store(time.Now().UnixNano())
		n.connected.Store(true)
	}
	if err == nil && isNews(req, resp) {
		n.woken.Store(true)
	}
	return resp, err
}

// isNews reports whether a blocking query returned because of a change.
func isNews(req *http.Request, resp *http.Response) bool {
	waited, err := strconv.ParseUint(req.URL.Query().Get("index"), 10, 64)
	return err == nil && waited > 0 && resp.StatusCode < http.StatusInternalServerError &&
		resp.Header.Get("X-Consul-Index") != strconv.FormatUint(waited, 10)
}
