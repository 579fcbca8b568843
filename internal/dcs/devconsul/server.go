// Package devconsul implements the part of Consul's HTTP API that redfleet uses: KV with CAS, locks and
// transactions, blocking queries, sessions with TTL and lock-delay, and services with HTTP checks. [New] keeps the
// state in memory, for `redfleet lab` and tests. [Open] keeps it in a [Backend], for containers.
//
// Clients connect over HTTP through consul/api, and the conformance suite in
// internal/dcs/consul/consultest runs against both this server and Consul. Responses follow Consul
// 1.20. Gossip, Raft and ACLs are not implemented; tokens are ignored. Package devconsultest adds fault injection.
//
// # Durability
//
// A change is saved before it is answered or visible. If the save fails, the request fails as in a Consul without a
// leader. The server then answers only stale reads until it has overwritten whatever that save left. As in Consul,
// a write that returned an error may still be applied, here if the server stops before that.
//
// Session renewals, check results and the heartbeats of agents' reports cause no save, so a fleet at rest writes
// nothing. After a restart, checks and live agents' reports get a higher index than the previous server can have
// used, so no index goes backwards. An agent's next write then conflicts, and it publishes everything again.
//
// The blob stays under 1,000,000 bytes, and its records under 8,000,000 before compression. The oldest events and
// audit entries are dropped to make room; if that is not enough, the write is refused.
//
// # Takeover
//
// Each save names the version that it replaces, and Open rewrites the blob. An earlier server therefore cannot
// acknowledge any write once Open has returned, however long it was frozen. It checks the blob before it answers
// from memory, so it accepts consistent reads for at most 1 s after the takeover, and other reads and session
// renewals for at most Options.MinTTL (10 s). Stale reads and open blocking queries end once any request has noticed
// the takeover.
//
// The coordinator's lease stays safe for two reasons. Its writes check the session in the transaction that is saved.
// And a holder that renews with the earlier server stops within MinTTL plus one TTL of the takeover, while the new
// server keeps its session for two TTLs.
package devconsul

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Options lets tests shorten the server's timings. Zero values select Consul's behavior.
type Options struct {
	// MinTTL is the shortest accepted session TTL; Consul's is 10 s.
	MinTTL time.Duration
	// TTLFactor is the number of TTLs after the last renewal at which a session expires. Consul
	// guarantees at least 1 and uses 2 (hazard K1).
	TTLFactor int
	// MinInterval is the shortest interval of a check; Consul's is 1 s.
	MinInterval time.Duration
	// Random is the source of session IDs; nil means crypto/rand. It must be safe for concurrent
	// use.
	Random io.Reader
	// NoChecks disables checks, so that each keeps its initial status.
	NoChecks bool
	// AllowCheck, if set, limits the URLs of checks, which the server requests on behalf of its clients.
	AllowCheck func(url string) bool
	// SkipCheck, if set, selects the checks that are not run, as with NoChecks.
	SkipCheck func(url string) bool
	// AlternateChecks makes the passing checks of each host take turns, so that it gets one request in each interval. A
	// host that stops responding is noticed as quickly as before.
	AlternateChecks bool
	// Compressors, if set, lets durable servers share their gzip writers, which take 1 MB each.
	Compressors *sync.Pool
}

func (o Options) withDefaults() Options {
	if o.MinTTL <= 0 {
		o.MinTTL = 10 * time.Second
	}
	if o.TTLFactor <= 0 {
		o.TTLFactor = 2
	}
	if o.MinInterval <= 0 {
		o.MinInterval = time.Second
	}
	if o.Random == nil {
		o.Random = rand.Reader
	}
	return o
}

// Server stands in for Consul. Its handler is safe for concurrent use.
type Server struct {
	opts    Options
	handler http.Handler

	// saver is nil unless the server is durable.
	saver  *saver
	fenced chan struct{}

	// turn is held for the whole of a change, including its save, and mu only briefly. The state changes only with
	// both held, and can be read with either.
	turn  chan struct{}
	mu    sync.Mutex
	state *state
	// changed is closed and replaced on every state change.
	changed chan struct{}
	timers  map[string]*time.Timer
	runners map[string]*checkRunner
	// checks carries the requests of all checks.
	checks *http.Transport
	// withheld maps check IDs to results withheld from the catalog. It is nil unless HoldChecks is on.
	withheld map[string]result

	// waiting counts the blocked queries.
	waiting atomic.Int64
	// life ends when the server is closed or fenced.
	life context.Context //nolint:containedctx // saves outlive the requests that cause them
	end  context.CancelCauseFunc
}

// New returns an empty Server that saves nothing. The caller must call Close.
func New(o Options) *Server {
	life, end := context.WithCancelCause(context.Background())
	s := &Server{
		opts:    o.withDefaults(),
		state:   newState(),
		changed: make(chan struct{}),
		timers:  map[string]*time.Timer{},
		runners: map[string]*checkRunner{},
		checks:  &http.Transport{DisableKeepAlives: true, IdleConnTimeout: time.Minute},
		fenced:  make(chan struct{}),
		turn:    make(chan struct{}, 1),
		life:    life,
		end:     end,
	}
	s.handler = s.routes()
	return s
}

// Close unblocks all requests, stops all timers and checks, and waits for them.
func (s *Server) Close() {
	s.end(errClosed)
	unlock := s.lockForChange()
	stopped := s.stopAll()
	unlock()
	for _, r := range stopped {
		r.wait()
	}
	s.checks.CloseIdleConnections()
}

// lockForChange takes the turn and mu, for a change that is not saved.
func (s *Server) lockForChange() (unlock func()) {
	s.turn <- struct{}{}
	s.mu.Lock()
	return func() {
		s.mu.Unlock()
		<-s.turn
	}
}

// replace sets the state, and starts its timers and checks.
func (s *Server) replace(st *state) {
	unlock := s.lockForChange()
	stopped := s.stopAll()
	s.state = st
	for _, session := range st.sessions {
		s.startTimer(session)
	}
	for _, service := range st.services {
		s.startChecks(service)
	}
	s.wake()
	unlock()
	for _, r := range stopped {
		r.wait()
	}
}

// stopAll stops all timers and cancels all check runners. The caller holds mu and must release it
// before waiting for the returned runners, which also lock it.
func (s *Server) stopAll() []*checkRunner {
	for id, t := range s.timers {
		t.Stop()
		delete(s.timers, id)
	}
	var stopped []*checkRunner
	for id, r := range s.runners {
		r.stop()
		stopped = append(stopped, r)
		delete(s.runners, id)
	}
	return stopped
}

// wake makes every blocking query run again. The caller holds mu.
func (s *Server) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Handler returns the HTTP API.
func (s *Server) Handler() http.Handler { return s.handler }

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	api := func(pattern string, h func(*http.Request) reply) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { s.respond(r, h).write(w) })
	}
	api("GET /v1/kv/{key...}", s.kvGet)
	api("PUT /v1/kv/{key...}", s.kvPut)
	api("DELETE /v1/kv/{key...}", s.kvDelete)
	api("PUT /v1/txn", s.txn)
	api("PUT /v1/session/create", s.sessionCreate)
	api("PUT /v1/session/renew/{id}", s.sessionRenew)
	api("PUT /v1/session/destroy/{id}", s.sessionDestroy)
	api("GET /v1/session/info/{id}", s.sessionInfo)
	api("GET /v1/session/list", s.sessionList)
	api("PUT /v1/agent/service/register", s.serviceRegister)
	api("PUT /v1/agent/service/deregister/{id...}", s.serviceDeregister)
	api("GET /v1/agent/services", s.agentServices)
	api("GET /v1/agent/self", s.agentSelf)
	api("GET /v1/health/service/{name}", s.healthService)
	api("GET /v1/health/state/{state}", s.healthState)
	api("GET /v1/catalog/services", s.catalogServices)
	api("GET /v1/catalog/nodes", s.catalogNodes)
	api("/v1/acl/", s.noACL)
	api("POST /v1/internal/acl/authorize", s.noACL)
	api("GET /v1/status/leader", s.statusLeader)
	return mux
}

// Serve runs a Server with default options on listen (host:port) until ctx is done.
func Serve(ctx context.Context, listen string) error {
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", listen)
	if err != nil {
		return fmt.Errorf("starting the Consul stand-in on %s: %w", listen, err)
	}
	s := New(Options{})
	srv := &http.Server{Handler: s.Handler(), ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- srv.Serve(ln) }()
	select {
	case <-ctx.Done():
		s.Close()
		_ = srv.Close()
		<-failed //nolint:errcheck // it says that the server was closed
		return nil
	case err := <-failed:
		s.Close()
		return fmt.Errorf("serving the Consul stand-in on %s: %w", listen, err)
	}
}
