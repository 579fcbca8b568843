// Package api implements the coordinator's HTTP API: the CLI commands and a stream of fleet
// changes. Commands run with the caller's Consul token, so the server adds no Consul permissions.
// See docs/reference/api.md.
package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/picture"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Options configures a Server.
type Options struct {
	Fleet, Coordinator, Version string
	// Client is the coordinator's client. Calls reuse its connections with their own tokens.
	Client   *consul.Client
	Pictures *picture.Follower
	Verbs    []Verb
	// Run executes the commands that have no Handle.
	//
	// Deprecated: set Verb.Handle.
	Run func(context.Context, Call) End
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
	mostStreams  = 2000
	mostLooks    = 8
	mostWatches  = 16
	mostActs     = 24
	mostOfGroups = 16
)

// Server is the API of one coordinator.
type Server struct {
	o         Options
	foreign   *http.CrossOriginProtection
	tokens    *tokens
	sheets    *sheets
	questions questions
	openAPI   func() ([]byte, error)

	streams, looks, watches, acts, ofGroups room
}

// New returns a Server configured by o.
func New(o Options) *Server {
	s := &Server{o: o, foreign: http.NewCrossOriginProtection(), tokens: newTokens(o.Client, o.Fleet), sheets: &sheets{fleet: o.Fleet, coordinator: o.Coordinator},
		streams: make(room, mostStreams), looks: make(room, mostLooks), watches: make(room, mostWatches), acts: make(room, mostActs), ofGroups: make(room, mostOfGroups)}
	s.openAPI = sync.OnceValues(func() ([]byte, error) { return describe(o.Version, o.Verbs) })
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
		"/v1/stream":        {http.MethodGet, s.streamPictures},
		"/v1/events/stream": {http.MethodGet, s.streamEvents},
		answersPath:         {http.MethodPost, s.answer},
	}
	for _, v := range s.o.Verbs {
		all[v.Path()] = route{v.Method(), func(w http.ResponseWriter, r *http.Request, c caller) *Problem { return s.call(w, r, c, v) }}
	}
	return all
}

// Handler returns the handler for the API and the web UI.
func (s *Server) Handler() http.Handler {
	routes := s.routes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		patience(w)
		if r.URL.Path != "/v1" && !strings.HasPrefix(r.URL.Path, "/v1/") {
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
	case s.foreign.Check(r) != nil:
		return problemf(http.StatusForbidden, "use the coordinator's own web UI", "cross-origin requests are not allowed")
	}
	c, p := s.caller(r)
	if p != nil {
		return p
	}
	return to.serve(w, r, c)
}

func notFound(path string, routes map[string]route) *Problem {
	var paths []string
	for known := range routes {
		paths = append(paths, known)
	}
	do := "GET /v1/openapi.json lists the endpoints"
	if near, ok := fleet.Nearest(path, paths); ok {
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
	rbac.Holder
	// Verbs lists the commands allowed fleet-wide, and GroupVerbs those allowed in each of
	// Holder.Groups.
	Verbs      []string            `json:"verbs"`
	GroupVerbs map[string][]string `json:"group_verbs"`
}

func (s *Server) self(w http.ResponseWriter, _ *http.Request, c caller) *Problem {
	may := func(groups ...string) []string {
		names := []string{}
		for _, v := range s.o.Verbs {
			if c.May(v.Verb, groups...) {
				names = append(names, v.Name)
			}
		}
		return names
	}
	doc := Self{Fleet: s.o.Fleet, Coordinator: s.o.Coordinator, ACL: c.Accessor != "", Holder: c.Holder, Verbs: may(), GroupVerbs: map[string][]string{}}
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
