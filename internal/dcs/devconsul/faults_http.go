package devconsul

import (
	"encoding/json"
	"net/http"
)

// faultRoutes registers the fault injection API, for tests that run the server as a separate
// process. Faults do not apply to these routes.
//
//	GET, PUT, DELETE /v1/devconsul/faults      get, set or clear the Faults (JSON)
//	PUT              /v1/devconsul/lose-all    discard all state
//	PUT, DELETE      /v1/devconsul/snapshot    save or restore a snapshot
func (s *Server) faultRoutes(mux *http.ServeMux) {
	var saved *Snapshot
	handle := func(pattern string, h func(*http.Request) reply) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { h(r).write(w) })
	}
	handle("GET /v1/devconsul/faults", func(*http.Request) reply {
		f, _ := s.faults.get()
		return jsonReply(f)
	})
	handle("PUT /v1/devconsul/faults", func(r *http.Request) reply {
		var f Faults
		dec := json.NewDecoder(r.Body)
		dec.DisallowUnknownFields()
		if err := dec.Decode(&f); err != nil {
			return textReply(http.StatusBadRequest, "invalid faults: %v", err)
		}
		s.SetFaults(f)
		return jsonReply(f)
	})
	handle("DELETE /v1/devconsul/faults", func(*http.Request) reply {
		s.SetFaults(Faults{})
		return jsonReply(Faults{})
	})
	handle("PUT /v1/devconsul/lose-all", func(*http.Request) reply {
		s.LoseAll()
		return jsonReply(true)
	})
	handle("PUT /v1/devconsul/snapshot", func(*http.Request) reply {
		snap := s.Snapshot()
		s.mu.Lock()
		saved = snap
		s.mu.Unlock()
		return jsonReply(true)
	})
	handle("DELETE /v1/devconsul/snapshot", func(*http.Request) reply {
		s.mu.Lock()
		snap := saved
		s.mu.Unlock()
		if snap == nil {
			return textReply(http.StatusNotFound, "no snapshot was taken")
		}
		s.Restore(snap)
		return jsonReply(true)
	})
}
