package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// roleChecks serves Consul's HTTP role checks. It responds 200 only while an instance's registered tag
// is correct, and describes the actual state in the body.
type roleChecks struct {
	mu      sync.Mutex
	tags    map[fleet.InstanceID]string
	reasons map[fleet.InstanceID]string
}

// set replaces the tags (possibly empty) of serving instances and the explanations for all others.
func (r *roleChecks) set(tags, message map[fleet.InstanceID]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tags, r.reasons = tags, message
}

func (r *roleChecks) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	id := fleet.InstanceID(req.PathValue("instance"))
	r.mu.Lock()
	tag, serves := r.tags[id]
	message := r.reasons[id]
	r.mu.Unlock()
	want := req.URL.Query().Get("tag")
	switch {
	case serves && (want == "" || want == tag):
		fmt.Fprintf(w, "%s is %s\n", id, cmp.Or(tag, "up, but not available to clients"))
	case serves:
		http.Error(w, fmt.Sprintf("%s is %s, not %s", id, tag, want), http.StatusServiceUnavailable)
	case message != "":
		http.Error(w, fmt.Sprintf("%s: %s", id, message), http.StatusServiceUnavailable)
	default:
		http.Error(w, fmt.Sprintf("%s is not an instance of this node", id), http.StatusNotFound)
	}
}

// roleServer serves the role checks and the metrics on one address.
type roleServer struct {
	listener net.Listener
	mux      *http.ServeMux
	server   *http.Server
}

// listen binds the agent's HTTP address, which also prevents a second agent on this host.
func (r *roleChecks) listen(ctx context.Context, via Network, addr string) (*roleServer, error) {
	l, err := listenWithRetry(ctx, via, addr)
	if err != nil {
		return nil, explainListenError(addr, err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /role/{instance}", r)
	mux.HandleFunc("GET "+preflight.ClockPath, serveClock)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
	return &roleServer{listener: l, mux: mux, server: server}, nil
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

// serve handles requests until ctx is canceled.
func (s *roleServer) serve(ctx context.Context) error {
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
