package devconsul_test

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestConformance runs the suite that internal/dcs/consul runs against a real Consul.
func TestConformance(t *testing.T) {
	t.Parallel()
	_, addr := devconsultest.Start(t, devconsul.Options{MinInterval: 50 * time.Millisecond})
	consultest.Run(t, clients(addr),
		consultest.Options{Address: addr, TTL: time.Minute, Interval: 50 * time.Millisecond})
}

func TestConformanceOfADurableServer(t *testing.T) {
	t.Parallel()
	s, _ := devconsultest.Open(t, fileBackend(t), devconsul.Options{MinInterval: 50 * time.Millisecond})
	srv := httptest.NewServer(s.Handler())
	t.Cleanup(func() {
		s.Close()
		srv.Close()
	})
	addr := srv.Listener.Addr().String()
	consultest.Run(t, clients(addr),
		consultest.Options{Address: addr, TTL: time.Minute, Interval: 50 * time.Millisecond})
}

func TestExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := devconsultest.InProcess(t, devconsul.Options{})
		consultest.RunExpiry(t, func(*testing.T) *consul.Client { return c }, consultest.Options{TTL: 10 * time.Second})
	})
}

func clients(addr string) func(t *testing.T) *consul.Client {
	return func(t *testing.T) *consul.Client { return devconsultest.Client(t, consul.Options{Address: addr}) }
}
