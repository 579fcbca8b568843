package devconsultest

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
)

// Faults describes the failures to inject. The zero value injects none. After Delay, the first of
// Freeze, Drop and Error that is set applies.
//
// Changes take effect immediately, even for blocking queries and other requests in flight.
type Faults struct {
	// Path limits the faults to a URL path prefix, such as "/v1/session/renew/".
	Path string
	// Delay is the time to wait before handling each request.
	Delay time.Duration
	// Error is the HTTP status to return, such as 500 ("No cluster leader") or 403.
	Error int
	// Drop closes the connection without a response.
	Drop bool
	// Freeze keeps requests waiting until the faults change.
	Freeze bool
	// AfterEffect handles each request first, so a write is applied but not acknowledged.
	AfterEffect bool
}

// Server is an in-memory Consul with fault injection.
type Server struct {
	*devconsul.Server
	closed     context.Context
	markClosed context.CancelFunc

	mu     sync.Mutex
	faults Faults
	// changed is canceled and replaced whenever the faults are set.
	changed     context.Context
	markChanged context.CancelFunc
}

// New returns an empty Server. The caller must call Close.
func New(o devconsul.Options) *Server {
	s := &Server{Server: devconsul.New(o)}
	s.closed, s.markClosed = context.WithCancel(context.Background())
	s.changed, s.markChanged = context.WithCancel(context.Background())
	return s
}

// Close unblocks all requests, including delayed and frozen ones, and stops the server.
func (s *Server) Close() {
	s.markClosed()
	s.Server.Close()
}

// SetFaults replaces the faults; Faults{} clears them.
func (s *Server) SetFaults(faults Faults) { s.editFaults(func(f *Faults) { *f = faults }) }

// SetDelay delays each request by d; 0 disables the delay. Other faults are kept.
func (s *Server) SetDelay(d time.Duration) { s.editFaults(func(f *Faults) { f.Delay = d }) }

// SetError fails each request with the HTTP status; 0 disables the error.
func (s *Server) SetError(status int) { s.editFaults(func(f *Faults) { f.Error = status }) }

// Drop sets whether connections are closed without a response.
func (s *Server) Drop(on bool) { s.editFaults(func(f *Faults) { f.Drop = on }) }

// Freeze sets whether requests hang.
func (s *Server) Freeze(on bool) { s.editFaults(func(f *Faults) { f.Freeze = on }) }

func (s *Server) editFaults(edit func(*Faults)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	edit(&s.faults)
	s.markChanged()
	s.changed, s.markChanged = context.WithCancel(context.Background())
}

// faultsOf returns the faults that apply to r, and a context that is canceled when they change.
func (s *Server) faultsOf(r *http.Request) (Faults, context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !strings.HasPrefix(r.URL.Path, s.faults.Path) {
		return Faults{}, s.changed
	}
	return s.faults, s.changed
}

// Handler returns the HTTP API, with the faults applied before and after each request is handled.
func (s *Server) Handler() http.Handler {
	api := s.Server.Handler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f, _ := s.faultsOf(r); f.Delay > 0 {
			select {
			case <-time.After(f.Delay):
			case <-r.Context().Done():
			case <-s.closed.Done():
			}
		}
		changed, ok := s.inject(w, r, false)
		if !ok {
			return
		}
		// A blocking query responds when its context is canceled, so new faults reach it.
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(changed, cancel)()
		reply := httptest.NewRecorder()
		api.ServeHTTP(reply, r.WithContext(ctx))
		if _, ok := s.inject(w, r, true); ok {
			maps.Copy(w.Header(), reply.Header())
			w.WriteHeader(reply.Code)
			_, _ = reply.Body.WriteTo(w) // an error only means that the client disconnected
		}
	})
}

// inject applies the faults to r and reports whether it may proceed. changed is canceled when the faults change.
func (s *Server) inject(w http.ResponseWriter, r *http.Request, handled bool) (changed context.Context, ok bool) {
	for {
		f, changed := s.faultsOf(r)
		switch {
		case f.AfterEffect && !handled:
			return changed, true
		case f.Freeze:
			select {
			case <-changed.Done():
			case <-r.Context().Done():
				return changed, false
			case <-s.closed.Done():
				return changed, true
			}
		case f.Drop:
			resetConnection(w)
			return changed, false
		case f.Error != 0:
			w.WriteHeader(f.Error)
			_, _ = w.Write([]byte(errorText(f.Error)))
			return changed, false
		default:
			return changed, true
		}
	}
}

func errorText(status int) string {
	switch status {
	case http.StatusInternalServerError:
		return "No cluster leader"
	case http.StatusForbidden:
		return "Permission denied"
	default:
		return http.StatusText(status)
	}
}

// resetConnection closes the connection with a reset.
func resetConnection(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}
