package devconsul

import (
	"net/http"
	"strconv"
	"time"
)

// Consul's default and limit for the wait parameter.
const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
)

// queryResult is the result of a query.
type queryResult struct {
	reply   func() reply // built only if it is sent
	index   uint64
	missing bool
}

// blocking serves a query. If the request has an index, it waits until the result's index is higher
// or the wait time elapses.
//
// As in Consul (hazard K4), a query for a missing key returns immediately if any write has moved
// the store's index past the given one. Once blocked, it ignores unrelated writes.
func (s *Server) blocking(r *http.Request, query func(st *state) queryResult) reply {
	least, wait, problem := blockingParams(r)
	if problem != "" {
		return textReply(http.StatusBadRequest, "%s", problem)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	missing := false
	var began *state
	for {
		s.mu.Lock()
		a, changed, current := query(s.state), s.changed, s.state
		s.mu.Unlock()
		if a.missing && missing {
			least = max(least, a.index)
		}
		missing = a.missing
		// Replacing the state unblocks all queries, as a snapshot restore does.
		if began != nil && began != current {
			least = 0
		}
		began = current
		if least == 0 || a.index > least {
			return a.reply().at(a.index)
		}
		if !s.await(r, changed, timer.C) {
			return a.reply().at(a.index)
		}
	}
}

// await waits for a state change. It returns false if the query must respond with its current
// result.
func (s *Server) await(r *http.Request, changed <-chan struct{}, timeout <-chan time.Time) bool {
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	select {
	case <-changed:
		return true
	case <-timeout:
	case <-r.Context().Done():
	case <-s.life.Done():
	}
	return false
}

func blockingParams(r *http.Request) (index uint64, wait time.Duration, problem string) {
	q := r.URL.Query()
	if text := q.Get("index"); text != "" {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return 0, 0, "Invalid index"
		}
		index = n
	}
	wait = defaultWait
	if text := q.Get("wait"); text != "" {
		d, err := time.ParseDuration(text)
		if err != nil || d < 0 {
			return 0, 0, "Invalid wait time"
		}
		if d > 0 {
			wait = d
		}
	}
	return index, min(wait, maxWait), ""
}
