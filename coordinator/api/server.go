// Package api implements the coordinator's HTTP API: the CLI commands and a stream of fleet
// changes. Commands run with the caller's Consul token, so the server adds no Consul permissions.
// See docs/reference/api.md.
package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/httpd"
	"github.com/redfleet/redfleet/internal/text"
)

// Options configures a Server.
type Options struct {
	Fleet, Coordinator, Version string
	// Client is the coordinator's client. Calls reuse its connections with their own tokens.
	Client    *consul.Client
	Snapshots *snapshot.Follower
	Commands  []Command
	// Key loads the fleet key, of which admins need proof if Consul gives everyone that role. It is nil if the callers are
	// authenticated before they reach the handler.
	Key func(context.Context) (secret.Key, error)
	// Page serves all paths outside /v1/.
	Page http.Handler
	Log  logrus.FieldLogger
	// TLS is nil for plain HTTP.
	TLS *tls.Config
}

// Concurrency limits. They are separate so that readers cannot starve writers, nor group roles
// fleet roles. A waiting command has two requests open, and Consul accepts 200 connections per
// address.
const (
	maxStreams    = 2000
	maxReads      = 8
	maxWatches    = 16
	maxWrites     = 24
	maxGroupCalls = 16
)

// Server is the API of one coordinator.
type Server struct {
	o           Options
	crossOrigin *http.CrossOriginProtection
	tokens      *tokens
	key         keyCache
	snapshots   *snapshotCache
	questions   questions
	openAPI     func() ([]byte, error)

	streams, reads, watches, writes, groupCalls semaphore
}

// New returns a Server configured by o.
func New(o Options) *Server {
	s := &Server{o: o, crossOrigin: http.NewCrossOriginProtection(), tokens: newTokens(o.Client, o.Fleet), snapshots: &snapshotCache{fleet: o.Fleet, coordinator: o.Coordinator},
		streams: make(semaphore, maxStreams), reads: make(semaphore, maxReads), watches: make(semaphore, maxWatches), writes: make(semaphore, maxWrites), groupCalls: make(semaphore, maxGroupCalls)}
	s.openAPI = sync.OnceValues(func() ([]byte, error) { return describe(o.Version, o.Commands) })
	return s
}

type route struct {
	method string
	serve  func(http.ResponseWriter, *http.Request, caller) *Problem
}

const answersPath = "/v1/answers/"

func (s *Server) routes() map[string]route {
	all := map[string]route{
		"/v1/self":          {http.MethodGet, s.self},
		"/v1/stream":        {http.MethodGet, s.streamSnapshots},
		"/v1/events/stream": {http.MethodGet, s.streamEvents},
		answersPath:         {http.MethodPost, s.answer},
	}
	for _, cmd := range s.o.Commands {
		all[cmd.Path()] = route{cmd.Method(), func(w http.ResponseWriter, r *http.Request, c caller) *Problem { return s.call(w, r, c, cmd) }}
	}
	return all
}

// Handler returns the handler for the API and the web UI.
func (s *Server) Handler() http.Handler {
	routes := s.routes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		extendWriteDeadline(w)
		if r.URL.Path != "/v1" && !strings.HasPrefix(r.URL.Path, "/v1/") {
			// A browser requests the stream next; a load balancer's health check does not.
			if r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html") {
				s.o.Snapshots.Prepare()
			}
			s.o.Page.ServeHTTP(w, r)
			return
		}
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox")
		if p := s.serve(w, r, routes); p != nil {
			p.send(w)
		}
	})
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, routes map[string]route) *Problem {
	path := strings.TrimSuffix(r.URL.Path, "/")
	if path == "/v1/openapi.json" {
		return s.describe(w)
	}
	if strings.HasPrefix(path, answersPath) {
		path = answersPath
	}
	to, known := routes[path]
	switch {
	case !known:
		return notFound(path, routes)
	case r.Method != to.method:
		w.Header().Set("Allow", to.method)
		return problemf(http.StatusMethodNotAllowed, "use "+to.method, "%s does not support %s", path, r.Method)
	case s.crossOrigin.Check(r) != nil:
		return problemf(http.StatusForbidden, "use the coordinator's own web UI", "cross-origin requests are not allowed")
	}
	c, p := s.caller(r)
	if p != nil {
		return p
	}
	return to.serve(w, r, c)
}

func notFound(path string, routes map[string]route) *Problem {
	paths := slices.Collect(maps.Keys(routes))
	do := "GET /v1/openapi.json lists the endpoints"
	if near, ok := text.Nearest(path, paths); ok {
		do = "did you mean " + near + "? " + do
	}
	return problemf(http.StatusNotFound, do, "unknown endpoint %s", path)
}

func (s *Server) describe(w http.ResponseWriter) *Problem {
	doc, err := s.openAPI()
	if err != nil {
		return problemf(http.StatusInternalServerError, "report this as a bug", "describing the API: %v", err)
	}
	send(w, http.StatusOK, typeJSON, doc)
	return nil
}

// Self is the response of /v1/self.
type Self struct {
	Fleet       string `json:"fleet"`
	Coordinator string `json:"coordinator"`
	ACL         bool   `json:"acl"`
	// NeedsProof is true if proof of the fleet key would give the caller the admin role.
	NeedsProof bool `json:"needs_proof"`
	rbac.Holder
	// Verbs lists the commands allowed fleet-wide, and GroupVerbs those allowed in each of
	// Holder.Groups.
	Verbs      []string            `json:"verbs"`
	GroupVerbs map[string][]string `json:"group_verbs"`
}

func (s *Server) self(w http.ResponseWriter, _ *http.Request, c caller) *Problem {
	may := func(groups ...string) []string {
		names := []string{}
		for _, cmd := range s.o.Commands {
			if c.May(cmd.Command, groups...) {
				names = append(names, cmd.Name)
			}
		}
		return names
	}
	doc := Self{Fleet: s.o.Fleet, Coordinator: s.o.Coordinator, ACL: c.Accessor != "", Holder: c.Holder, Verbs: may(), GroupVerbs: map[string][]string{}}
	doc.NeedsProof = c.unproven != nil
	for group := range c.Groups {
		doc.GroupVerbs[group] = may(group)
	}
	sendJSON(w, http.StatusOK, doc)
	return nil
}

// mustJSON marshals a value whose encoding cannot fail.
func mustJSON(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}

// Serve serves the API and web UI until ctx is done. It binds to 127.0.0.1 instead of the host in
// address unless Consul ACLs deny anonymous changes.
func (s *Server) Serve(ctx context.Context, address string) {
	host, port, _ := net.SplitHostPort(address) // validated with the settings
	where, reported := func() (string, bool) { return address, true }, false
	if ip, err := netip.ParseAddr(host); err != nil || !ip.IsLoopback() {
		where = func() (string, bool) {
			loopback := net.JoinHostPort("127.0.0.1", port)
			c, err := s.tokens.holder(ctx, consul.Anonymous)
			switch known := err == nil || !c.resolvedAt.IsZero(); {
			case !known:
				return loopback, false
			case !canWrite(c.Holder):
				return address, true
			case !reported:
				reported = true
				s.o.Log.Infof("the web UI and API listen on %s instead of %s, because Consul's ACLs allow anonymous changes to the fleet", loopback, address)
			}
			return loopback, true
		}
	}
	httpd.Serve(ctx, "the web UI and API", s.Handler(), s.o.TLS, where, s.o.Log)
}

// ServeMetrics serves /metrics without authentication until ctx is done.
func ServeMetrics(ctx context.Context, address string, metrics http.Handler, secure *tls.Config, log logrus.FieldLogger) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
		metrics.ServeHTTP(w, r)
	})
	httpd.Serve(ctx, "the metrics", mux, secure, func() (string, bool) { return address, true }, log)
}
