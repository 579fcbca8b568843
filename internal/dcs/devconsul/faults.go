package devconsul

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Faults describes the failures to inject. The zero value injects none. After Delay, the first of
// Freeze, Drop and Error that is set applies.
//
// Changes take effect immediately, even for blocking queries and other requests in flight.
type Faults struct {
	// Path limits the faults to a URL path prefix, such as "/v1/session/renew/".
	Path string `json:"path,omitempty"`
	// Delay is the time to wait before handling each request.
	Delay fleet.Duration `json:"delay,omitempty"`
	// Error is the HTTP status to return, such as 500 ("No cluster leader") or 403.
	Error int `json:"error,omitempty"`
	// Drop closes the connection without a response.
	Drop bool `json:"drop,omitempty"`
	// Freeze keeps requests waiting until the faults change.
	Freeze bool `json:"freeze,omitempty"`
	// AfterEffect handles each request first, so a write is applied but not acknowledged.
	AfterEffect bool `json:"after_effect,omitempty"`
}

// SetFaults replaces the faults; Faults{} clears them.
func (s *Server) SetFaults(f Faults) { s.faults.set(f) }

// SetDelay delays each request by d; 0 disables the delay. Other faults are kept.
func (s *Server) SetDelay(d time.Duration) {
	s.faults.edit(func(f *Faults) { f.Delay = fleet.Duration(d) })
}

// SetError fails each request with the HTTP status; 0 disables the error.
func (s *Server) SetError(status int) { s.faults.edit(func(f *Faults) { f.Error = status }) }

// Drop sets whether connections are closed without a response.
func (s *Server) Drop(on bool) { s.faults.edit(func(f *Faults) { f.Drop = on }) }

// Freeze sets whether requests hang.
func (s *Server) Freeze(on bool) { s.faults.edit(func(f *Faults) { f.Freeze = on }) }

// LoseAll discards all keys, sessions and services, as if Consul had restarted with an empty disk
// (hazard K5). Indexes are reset (K4).
func (s *Server) LoseAll() { s.replace(newState()) }

// HoldChecks withholds check results from the catalog until any service is registered or on is
// false. A Consul agent does this for 15 to 30 s if a registration coincides with its anti-entropy
// sync (K10).
func (s *Server) HoldChecks(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !on:
		s.syncChecks()
		s.withheld = nil
	case s.withheld == nil:
		s.withheld = map[string]result{}
	}
}

// FailChecks makes every check critical, as a Consul agent restart does.
func (s *Server) FailChecks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.state.services {
		for _, c := range x.checks {
			s.publishResult(x.def.ID, c.id, result{api.HealthCritical, ""})
		}
	}
}

// FailChecksOf makes all service checks at address critical, as if the node were lost.
func (s *Server) FailChecksOf(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range sortedServices(s.state) {
		if x.def.Address != address {
			continue
		}
		for _, c := range x.checks {
			s.publishResult(x.def.ID, c.id, result{api.HealthCritical, "no route to host"})
		}
	}
}

// Snapshot is the state at one moment.
type Snapshot struct{ state *state }

// Snapshot returns a copy of the current state.
func (s *Server) Snapshot() *Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Snapshot{state: s.state.clone()}
}

// Restore reverts to a snapshot, including its indexes, like a Consul restored from an old backup.
// Sessions that have since ended return with their full TTL.
func (s *Server) Restore(snap *Snapshot) { s.replace(snap.state.clone()) }

func (s *Server) replace(st *state) {
	s.mu.Lock()
	stopped := s.stopAll()
	s.state = st
	select {
	case <-s.done:
	default:
		for _, x := range st.sessions {
			s.startTimer(x)
		}
		for _, x := range st.services {
			for _, c := range x.checks {
				s.startCheck(x.def.ID, c)
			}
		}
	}
	s.wake()
	s.mu.Unlock()
	for _, r := range stopped {
		r.wait()
	}
}

// faultBox holds the faults and signals changes.
type faultBox struct {
	mu      sync.Mutex
	now     Faults
	changed chan struct{}
}

func newFaultBox() *faultBox { return &faultBox{changed: make(chan struct{})} }

func (b *faultBox) edit(do func(*Faults)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do(&b.now)
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *faultBox) set(f Faults) { b.edit(func(now *Faults) { *now = f }) }

func (b *faultBox) get() (Faults, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now, b.changed
}

// before applies the faults to a request and reports whether it should be handled.
func (b *faultBox) before(w http.ResponseWriter, r *http.Request, done <-chan struct{}) bool {
	f, _ := b.get()
	if f.hits(r) && f.Delay > 0 {
		t := time.NewTimer(f.Delay.Std())
		defer t.Stop()
		select {
		case <-t.C:
		case <-r.Context().Done():
		case <-done:
		}
	}
	return b.pass(w, r, done, false)
}

// after applies the faults to a handled request and reports whether to send the response.
func (b *faultBox) after(w http.ResponseWriter, r *http.Request, done <-chan struct{}) bool {
	return b.pass(w, r, done, true)
}

func (b *faultBox) pass(w http.ResponseWriter, r *http.Request, done <-chan struct{}, carriedOut bool) bool {
	for {
		f, changed := b.get()
		switch {
		case !f.hits(r) || f.AfterEffect && !carriedOut:
			return true
		case f.Freeze:
			select {
			case <-changed:
				continue
			case <-r.Context().Done():
				return false
			case <-done:
				return true
			}
		case f.Drop:
			cut(w)
			return false
		case f.Error != 0:
			textReply(f.Error, "%s", errorText(f.Error)).write(w)
			return false
		default:
			return true
		}
	}
}

func (f Faults) hits(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, f.Path) }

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

// cut closes the connection with a reset.
func cut(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}
