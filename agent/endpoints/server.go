// Package endpoints serves the agent's HTTP port. It answers Consul's role checks, which it also defines, and the probes of
// Kubernetes.
package endpoints

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/httpd"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// ErrAddressTaken is returned if the agent's HTTP address is in use.
var ErrAddressTaken = errors.New("cannot listen on the agent's address")

// Network opens listeners.
type Network interface {
	Listen(ctx context.Context, network, addr string) (net.Listener, error)
}

// Server serves all of the agent's routes on one address.
type Server struct {
	// Mux takes further routes until Serve is called.
	Mux *http.ServeMux

	listener net.Listener
	server   *http.Server
}

// Listen binds the agent's HTTP address, which also prevents a second agent on this host. https may be nil.
func Listen(ctx context.Context, via Network, addr string, https *tls.Config, roles *RoleChecks) (*Server, error) {
	l, err := listenWithRetry(ctx, via, addr)
	if err != nil {
		return nil, explainListenError(addr, err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /role/{instance}", roles)
	mux.HandleFunc("GET "+preflight.ClockPath, serveClock)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
	return &Server{Mux: mux, listener: httpd.DetectTLS(l, https), server: server}, nil
}

// serveClock serves this host's time for other nodes' preflight checks.
func serveClock(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintln(w, time.Now().UTC().Format(time.RFC3339Nano))
}

// listenTimeout is how long to retry an address in use. A child of a killed agent can hold the
// socket between fork and exec.
const listenTimeout = time.Second

func listenWithRetry(ctx context.Context, via Network, addr string) (net.Listener, error) {
	ctx, cancel := context.WithTimeout(ctx, listenTimeout)
	defer cancel()
	for {
		l, err := via.Listen(ctx, "tcp", addr)
		if !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
		if ctxtime.Sleep(ctx, 20*time.Millisecond) != nil {
			return nil, err
		}
	}
}

// explainListenError explains a listen error, naming the process that holds the address if any.
func explainListenError(addr string, err error) error {
	at, bad := net.ResolveTCPAddr("tcp", addr)
	if bad != nil || !errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("cannot serve the role checks on %s: %w; set http in agent.toml to an address of this host", addr, err)
	}
	who, _ := netport.Owner(at.AddrPort())
	return fmt.Errorf("%w: %s is in use by %s; stop it if it is another agent, or set a different http address in agent.toml",
		ErrAddressTaken, addr, who)
}

// Serve handles requests until ctx is canceled.
func (s *Server) Serve(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- s.server.Serve(s.listener) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	_ = s.server.Close()
	if err := <-done; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
