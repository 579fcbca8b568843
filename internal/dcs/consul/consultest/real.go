package consultest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/child"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// StartReal runs `consul agent -dev` on free loopback ports until the test ends, and returns its
// HTTP address (host:port) once it accepts writes. With extra HCL configuration, such as for ACLs,
// it only waits for a response.
//
// It uses the consul binary on PATH, or else the one built by .ci/fetch/consul. If neither is available,
// the test fails rather than being skipped.
func StartReal(t testing.TB, hcl ...string) (addr string) {
	t.Helper()
	addr, _ = StartRealDNS(t, hcl...)
	return addr
}

// StartRealDNS is like StartReal but also returns the DNS address.
func StartRealDNS(t testing.TB, hcl ...string) (addr, dns string) {
	t.Helper()
	a := startReal(t, hcl...)
	return a.addr, a.dns
}

func startReal(t testing.TB, hcl ...string) *agent {
	t.Helper()
	binary := findBinary(t)
	var problem error
	// The UDP ports are not reserved and may be in use, so retry.
	for range 3 {
		var a *agent
		if a, problem = startAgent(t, binary, hcl); problem != nil {
			continue
		}
		if problem = a.awaitReady(len(hcl) > 0); problem == nil {
			return a
		}
	}
	t.Fatalf("starting a real Consul: %v", problem)
	return nil
}

func findBinary(t testing.TB) string {
	t.Helper()
	if path, err := exec.LookPath("consul"); err == nil {
		return path
	}
	root, err := moduleRoot()
	if err != nil {
		t.Fatalf("looking for .ci/fetch/consul: %v", err)
	}
	var out, progress bytes.Buffer
	cmd := exec.CommandContext(t.Context(), filepath.Join(root, ".ci", "fetch", "consul"))
	cmd.Stdout, cmd.Stderr = &out, &progress
	if err := cmd.Run(); err != nil {
		t.Fatalf("no consul on PATH and .ci/fetch/consul could not build one: %v\n%s", err, progress.Bytes())
	}
	return strings.TrimSpace(out.String())
}

func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", fmt.Errorf("no go.mod above the test's directory")
		}
		dir = parent
	}
}

// agent is one running consul process.
type agent struct {
	addr, dns string
	log       string
	// ended is closed when the process exits.
	ended chan struct{}
}

func startAgent(t testing.TB, binary string, hcl []string) (*agent, error) {
	t.Helper()
	var ports [4]int
	for i := range ports {
		ports[i] = redistest.FreePort(t, "127.0.0.1")
	}
	dir := t.TempDir()
	config := fmt.Sprintf(`
ports { http = %d, server = %d, serf_lan = %d, serf_wan = -1, dns = %d, grpc = -1, grpc_tls = -1, https = -1 }
disable_update_check = true
bind_addr = "127.0.0.1"
client_addr = "127.0.0.1"
node_name = "%s"
log_level = "warn"
%s`, ports[0], ports[1], ports[2], ports[3], NodeName, strings.Join(hcl, "\n"))
	file := filepath.Join(dir, "agent.hcl")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "consul.log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(binary, "agent", "-dev", "-config-file", file)
	cmd.Stdout, cmd.Stderr = log, log
	a := &agent{
		addr:  net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0])),
		dns:   net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[3])),
		log:   log.Name(),
		ended: make(chan struct{}),
	}
	if err := child.Start(cmd, func(error) { close(a.ended) }); err != nil {
		return nil, fmt.Errorf("%s: %w", binary, err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-a.ended
	})
	return a, nil
}

// awaitReady waits until Consul responds and, unless answerOnly is set, until a session can be
// created, which requires a leader that has registered the node.
func (a *agent) awaitReady(answerOnly bool) error {
	client, err := consul.New(consul.Options{Address: a.addr, Timeout: 2 * time.Second})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	err = waittest.Poll(ctx, waittest.Limit, func() error {
		select {
		case <-a.ended:
			cancel()
			return errors.New("the process exited")
		default:
		}
		if _, err := client.Leader(ctx); err != nil || answerOnly {
			return err
		}
		id, err := client.CreateSession(ctx, "ready?", time.Minute, 0)
		if err != nil {
			return err
		}
		return client.DestroySession(ctx, id)
	})
	if err != nil {
		return fmt.Errorf("not ready: %w; the end of its log: %s", err, a.tail())
	}
	return nil
}

func (a *agent) tail() []byte {
	text, err := os.ReadFile(a.log)
	if err != nil {
		return []byte(err.Error())
	}
	return text[max(0, len(text)-2000):]
}

// FreeAddr returns an unused loopback address (host:port), reserved until the test ends.
func FreeAddr(t testing.TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(redistest.FreePort(t, "127.0.0.1")))
}
