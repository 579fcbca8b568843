package consul_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/consul/consultest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestConformance checks that a real Consul behaves as redfleet expects. Package devconsul runs the
// same suite.
func TestConformance(t *testing.T) {
	t.Parallel()
	addr := consultest.StartReal(t)
	consultest.Run(t, clients(addr), consultest.Options{Address: addr, TTL: 10 * time.Second, Interval: time.Second})
}

// clients returns a factory for clients that are closed when their test ends.
func clients(addr string) func(t *testing.T) *consul.Client {
	return func(t *testing.T) *consul.Client {
		t.Helper()
		c, err := consul.New(consul.Options{Address: addr})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
}
