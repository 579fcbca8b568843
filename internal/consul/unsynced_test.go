//go:build integration

package consul_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestUnsyncedCheck covers hazard K10: after a failed anti-entropy sync, a Consul agent does not
// tell the catalog that a check passes again. An identical registration is racy, but one with
// Renewed set must update the catalog immediately.
func TestUnsyncedCheck(t *testing.T) {
	t.Parallel()
	a := consultest.StartACL(t)
	c := a.Root(t)
	var up atomic.Bool
	var answered atomic.Int64
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		answered.Add(1)
	}))
	t.Cleanup(srv.Close)
	s := consul.Service{ID: "shop-n1-redis-main-6379", Name: "shop-main", Tags: []string{"master"},
		Addr: fleet.Addr{Host: "127.0.0.7", Port: 6379}, Check: &consul.Check{HTTP: srv.URL, Interval: time.Second, Status: "passing"}}
	passing := func() bool {
		t.Helper()
		list, err := c.Services(t.Context(), s.Name)
		if err != nil || len(list) != 1 {
			t.Fatalf("the catalog has %+v, error %v", list, err)
		}
		return list[0].Passing
	}
	if err := c.Register(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	for try := 1; ; try++ {
		up.Store(false)
		// Allow for the agent's retry delay after a failed sync.
		waittest.For(t, waittest.Limit, "the service is critical", func() bool { return !passing() })
		a.StopSync(t)
		answered.Store(0)
		up.Store(true)
		waittest.NoError(t, waittest.Limit, func() error {
			n := answered.Load()
			if n >= 2 {
				return nil
			}
			return fmt.Errorf("the check has passed %d times", n)
		})
		if !passing() {
			break
		}
		if try == 3 {
			t.Fatal("the Consul agent told the catalog three times that the check passes: it does not come to the state that this test is about")
		}
	}
	s.Renewed = time.Now()
	if err := c.Register(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if !passing() {
		t.Error("renewed, the service is critical in the catalog still")
	}
}
