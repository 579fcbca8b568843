//go:build long

package clusterjobs

import (
	"testing"

	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestPlannedChangesKeepMessagesLong uses the engines that can move whole slots.
func TestPlannedChangesKeepMessagesLong(t *testing.T) {
	for _, engine := range []string{"redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			proxytest.UseEngine(t, engine)
			testPlannedChangesKeepMessages(t)
		})
	}
}
