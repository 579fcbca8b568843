package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// consulAgent is a private single-node Consul on loopback.
type consulAgent struct {
	addr string // of its HTTP API
	*daemon
	// begin starts the process.
	begin func() (*daemon, error)
}

// startConsul starts the binary from .ci/fetch/consul and waits until it accepts writes. If data is
// empty, nothing survives a restart.
func startConsul(ctx context.Context, dir, data string) (*consulAgent, error) {
	out, err := command(ctx, ".ci/fetch/consul")
	if err != nil {
		return nil, err
	}
	binary := strings.TrimSpace(out)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	ports, err := freePorts(3)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "agent.hcl")
	text := fmt.Sprintf(`
ports { http = %d, server = %d, serf_lan = %d, serf_wan = -1, dns = -1, grpc = -1, grpc_tls = -1, https = -1 }
disable_update_check = true
bind_addr   = "127.0.0.1"
client_addr = "127.0.0.1"
node_name   = "bench"
log_level   = "warn"
# All machines ask from one address here: no limit for that.
limits { http_max_conns_per_client = 0 }
`, ports[0], ports[1], ports[2])
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	mode := []string{"-dev"}
	if data != "" {
		mode = []string{"-server", "-bootstrap-expect=1", "-data-dir", data}
	}
	c := &consulAgent{addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0])), begin: func() (*daemon, error) {
		return startDaemon(filepath.Join(dir, "consul.log"), binary, append([]string{"agent", "-config-file", config}, mode...)...)
	}}
	return c, c.start(ctx)
}

func (c *consulAgent) start(ctx context.Context) (err error) {
	if c.daemon, err = c.begin(); err != nil {
		return err
	}
	if err := c.awaitReady(ctx); err != nil {
		return errors.Join(fmt.Errorf("starting Consul: %w", err), c.stop())
	}
	return nil
}

func (c *consulAgent) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return poll(ctx, 50*time.Millisecond, "Consul accepts a write", func() error {
		if err := c.checkRunning(); err != nil {
			return err
		}
		if err := c.request(ctx, http.MethodPut, "/v1/kv/bench/ready"); err != nil {
			return err
		}
		return c.request(ctx, http.MethodDelete, "/v1/kv/bench/ready")
	})
}

func (c *consulAgent) request(ctx context.Context, method, path string) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.addr+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	return nil
}

// freePorts returns n unused TCP ports.
func freePorts(n int) ([]int, error) {
	var ports []int
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("looking for a free port: %w", err)
		}
		defer func() { _ = ln.Close() }()
		ports = append(ports, ln.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

// poll calls f until it succeeds or ctx is done. The error includes what and f's last error.
func poll(ctx context.Context, every time.Duration, what string, f func() error) error {
	if err := waittest.Every(ctx, every, f); err != nil {
		return fmt.Errorf("waiting until %s: %w", what, err)
	}
	return nil
}
