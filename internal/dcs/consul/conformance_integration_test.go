//go:build integration

package consul_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
)

// TestConformance checks that a real Consul behaves as redfleet expects. Package devconsul runs the
// same suite.
func TestConformance(t *testing.T) {
	t.Parallel()
	addr := consultest.StartReal(t)
	consultest.Run(t, clients(addr), consultest.Options{Address: addr, TTL: time.Minute, Interval: time.Second})
}
