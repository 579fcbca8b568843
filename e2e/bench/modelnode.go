package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/harness/modelnode"
	"github.com/redfleet/redfleet/internal/config/specfile"
)

// modelNode is a node with a real agent and a simulated Redis, Sentinel and local Consul agent.
type modelNode struct {
	config specfile.AgentConfig
	consul *meter
	model  *modelnode.Node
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
	o.Outside = n.model.Outside()
	o.Outside.Consul = n
	if err := agent.Run(ctx, o); err != nil {
		return fmt.Errorf("the agent of %s: %w", n.config.Node, err)
	}
	return nil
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
