package agent

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/watch"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWakeRestartsWatchesThatAreBehind(t *testing.T) {
	log := logrus.New()
	log.SetOutput(io.Discard)
	var restarts, elapsed atomic.Int64
	var latest atomic.Pointer[watch.GoalUpdate]
	h := &watch.WakeHandler{Latest: func() watch.GoalUpdate { return *latest.Load() }, Restart: func() { restarts.Add(1) }, Log: log,
		Now: func() time.Time { return time.Unix(0, elapsed.Load()) }}
	mux := http.NewServeMux()
	mux.Handle(watch.WakeRoute, h)
	server := httptest.NewServer(mux)
	defer server.Close()

	for _, step := range []struct {
		name                   string
		after                  time.Duration
		goal, committed, epoch uint64
		restarts               int64
	}{
		{"the goal has arrived", 0, 4, 4, 4, 0},
		{"a later goal has arrived", 0, 5, 5, 4, 0},
		{"the goal is missing", 0, 3, 3, 4, 1},
		{"a repeated request", watch.WakeInterval - 1, 3, 3, 4, 0},
		{"the commit is missing", 1, 4, 3, 4, 1},
	} {
		elapsed.Add(int64(step.after))
		var o watch.GoalUpdate
		o.Goal.Present, o.Goal.Record = true, fleet.Goal{FleetID: "f", Epoch: step.goal}
		o.Control.Present, o.Control.Record = true, fleet.Control{FleetID: "f", Committed: step.committed}
		latest.Store(&o)
		err := Wake(t.Context(), fleet.Report{HTTP: server.Listener.Addr().String()}, step.epoch)
		if got := restarts.Swap(0); err != nil || got != step.restarts {
			t.Errorf("%s: %d restarts, want %d; error: %v", step.name, got, step.restarts, err)
		}
	}
}
