//go:build long

package relay_test

import (
	"testing"

	"github.com/redfleet/redfleet/proxy/proxytest"
)

func TestCommandPoliciesLong(t *testing.T) {
	for _, engine := range []string{"redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			proxytest.UseEngine(t, engine)
			testCommandPolicies(t)
		})
	}
}
