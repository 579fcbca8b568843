package preflight

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// skewedAgent is a fake peer agent with a skewed clock. Real agents on one kernel share a clock.
func skewedAgent(ahead time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		now := time.Now().Add(ahead).UTC()
		if r.URL.Path != ClockPath {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintln(w, now.Format(time.RFC3339Nano))
	}
}

func TestClock(t *testing.T) {
	for name, c := range map[string]struct {
		ahead time.Duration
		want  Status
		seen  string
	}{
		"together":  {0, OK, "n2 is "},
		"a little":  {800 * time.Millisecond, OK, "800ms ahead"},
		"behind":    {-10 * time.Second, Warning, "behind"},
		"far ahead": {90 * time.Minute, Error, "1h"},
	} {
		synctest.Test(t, func(t *testing.T) {
			in, client := &Input{}, &http.Client{Transport: devconsultest.Direct{Handler: skewedAgent(c.ahead)}}
			if f := checkClocks(in, []clockFact{in.clockOf(t.Context(), client, "n2", "n2:6481")}); f.Status != c.want || !strings.Contains(f.Found, c.seen) {
				t.Errorf("%s: %+v; want %s with %q", name, f, c.want, c.seen)
			}
		})
	}
}

// TestClockOfAPeer checks that a peer is queried on the port of the local agent.
func TestClockOfAPeer(t *testing.T) {
	s := httptest.NewServer(skewedAgent(90 * time.Minute))
	defer s.Close()
	in := &Input{Config: config(), Plan: peers(Peer{Node: "n2", Host: "127.0.0.1", Ports: []int{6379}}), timeout: waittest.Limit}
	in.Config.HTTP = s.Listener.Addr().String()
	if f := runOne(t.Context(), t, "clock", in); f.Status != Error || !strings.Contains(f.Found, "n2 is 1h") {
		t.Errorf("%+v", f)
	}
}

// TestClockOfReports checks that without a reachable agent, reports can show skew but not rule it
// out.
func TestClockOfReports(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		at    time.Time
		alive bool
		want  Status
	}{
		"just now":           {now, true, NotApplicable},
		"as old as one gets": {now.Add(-90 * time.Second), true, NotApplicable},
		"from the future":    {now.Add(10 * time.Second), true, Warning},
		"an hour ahead":      {now.Add(time.Hour), true, Error},
		"an hour behind":     {now.Add(-time.Hour), true, Error},
		"its agent is gone":  {now.Add(-time.Hour), false, NotApplicable},
	} {
		t.Run(name, func(t *testing.T) {
			in := &Input{Config: config(), Plan: peers(Peer{Node: "n2", Host: "127.0.0.2", Ports: []int{6379}})}
			in.Config.HTTP = fmt.Sprintf("127.0.0.1:%d", closedPort(t, "127.0.0.2"))
			in.State = &fleet.State{Now: now, Reports: map[string]fleet.ReportRecord{"n2": {Alive: c.alive, Report: fleet.Report{At: c.at}}}}
			if f := runOne(t.Context(), t, "clock", in); f.Status != c.want {
				t.Errorf("%+v; want %s", f, c.want)
			}
		})
	}
}
