//go:build long

package consul_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
)

// TestExpiry waits about 35 s for a real Consul to expire a session. It asserts on real time.
func TestExpiry(t *testing.T) {
	t.Parallel()
	addr := consultest.StartReal(t)
	consultest.RunExpiry(t, clients(addr), consultest.Options{Address: addr, TTL: 10 * time.Second, Interval: time.Second})
}
