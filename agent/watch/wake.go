package watch

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

const (
	// WakeRoute is the route of WakeHandler.
	WakeRoute = "POST /wake/{epoch}"
	// WakeInterval limits the requests to Consul that callers can cause, because the agent's port is not authenticated.
	WakeInterval = 5 * time.Second
)

// WakeHandler restarts the agent's watches if they have not delivered a goal that the leader has committed. They may be
// blocked on a Consul server that has failed (hazard K11). The request is only a hint: the goal still comes from Consul.
type WakeHandler struct {
	Latest  func() GoalUpdate
	Restart func()
	Now     func() time.Time
	Log     logrus.FieldLogger

	mu        sync.Mutex
	restarted time.Time
}

// ServeHTTP handles a request of agent.Wake.
func (h *WakeHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	epoch, err := strconv.ParseUint(r.PathValue("epoch"), 10, 64)
	if err != nil {
		http.Error(w, "the path must end with the epoch of a goal", http.StatusBadRequest)
		return
	}
	seen := h.Latest()
	delivered := seen.Goal.Record.Epoch >= epoch && seen.committed()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !delivered && h.Now().Sub(h.restarted) >= WakeInterval {
		h.restarted = h.Now()
		h.Log.WithField("epoch", epoch).Info("a goal has not arrived from Consul; reading it again")
		h.Restart()
	}
	w.WriteHeader(http.StatusNoContent)
}
