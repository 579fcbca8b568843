//go:build long

package alerts

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// receiver is a webhook with the filter that the manual recommends.
type receiver struct {
	*httptest.Server
	mu     sync.Mutex
	events []fleet.Event
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		var message struct {
			fleet.Event
			Text string
		}
		if err := json.NewDecoder(request.Body).Decode(&message); err != nil {
			return // its sender was killed
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, message.Event)
		t.Logf("alerts message severity=%s text=%q", message.Severity, message.Text)
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) settings() string {
	return fmt.Sprintf("notify = [{ name = \"chat\", url = %q, min_severity = \"notice\" }]", r.URL)
}

// received returns the messages that match.
func (r *receiver) received(matches func(fleet.Event) bool) []fleet.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.events), func(e fleet.Event) bool { return !matches(e) })
}

// isAlert returns a test for the start or the end of an alert.
func isAlert(want wanted, code fleet.Code) func(fleet.Event) bool {
	return func(e fleet.Event) bool {
		return e.Code == code && e.Alert.Name == want.name && (want.group == "" || slices.Contains(e.Groups(), want.group))
	}
}

// awaitAlert waits for the message about the start or the end of an alert.
func (r *receiver) awaitAlert(t *testing.T, want wanted, code fleet.Code) {
	t.Helper()
	waittest.NoError(t, time.Minute, func() error {
		return fleettest.Expect(len(r.received(isAlert(want, code))) > 0, "the receiver got no %s for %v", code, want)
	})
}

// checkOnlySummaries checks that planned work has sent nothing else, and returns the number of messages.
func (r *receiver) checkOnlySummaries(t *testing.T) int {
	t.Helper()
	for _, e := range r.received(func(e fleet.Event) bool { return e.Kind != fleet.EventSummary }) {
		t.Errorf("a message without a fault: %s: %s", e.What, e.Why)
	}
	return len(r.received(func(fleet.Event) bool { return true }))
}
