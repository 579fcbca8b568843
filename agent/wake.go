package agent

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	wakeRoute = "POST /wake/{epoch}"
	// wakeInterval limits the requests to Consul that callers can cause, because the agent's port is not authenticated.
	wakeInterval = 5 * time.Second
)

// wakeHandler restarts the agent's watches if they have not delivered a goal that the leader has committed. They may be
// blocked on a Consul server that has failed (hazard K11). The request is only a hint: the goal still comes from Consul.
type wakeHandler struct {
	updates *goalUpdates
	restart func()
	now     func() time.Time
	log     logrus.FieldLogger

	mu        sync.Mutex
	restarted time.Time
}

func (h *wakeHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	epoch, err := strconv.ParseUint(r.PathValue("epoch"), 10, 64)
	if err != nil {
		http.Error(w, "the path must end with the epoch of a goal", http.StatusBadRequest)
		return
	}
	seen := h.updates.get()
	delivered := seen.goal.record.Epoch >= epoch && seen.committed()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !delivered && h.now().Sub(h.restarted) >= wakeInterval {
		h.restarted = h.now()
		h.log.WithField("epoch", epoch).Info("a goal has not arrived from Consul; reading it again")
		h.restart()
	}
	w.WriteHeader(http.StatusNoContent)
}

// Wake asks the agent that wrote a report to reread its goal from Consul, unless it has seen the epoch.
func Wake(ctx context.Context, agent fleet.Report, epoch uint64) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s/wake/%d", agent.HTTPAddress(), epoch), nil)
	if err != nil {
		return err
	}
	// A bare transport uses no HTTP proxy and follows no redirect.
	transport := &http.Transport{DisableKeepAlives: true}
	defer transport.CloseIdleConnections() // also cancels a dial that outlives ctx
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return fmt.Errorf("the agent at %s responded with status %d", req.Host, resp.StatusCode)
	}
	return nil
}
