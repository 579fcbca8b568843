//go:build integration

package synchronous

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestUnsafeDirectivesAreOverridden(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.spec["config"] = `{ slave-ignore-maxmemory = "no" }`
	r.create()
	safe := map[string]string{
		"propagation-error-behavior": "panic-on-replicas", "replica-ignore-maxmemory": "yes", "replica-read-only": "yes",
	}
	r.waitSettings(safe)
	if events := r.Run("events"); strings.Contains(events, "overriding") {
		t.Errorf("a server has started with an unsafe value:\n%s", events)
	}

	r.keepsRoles(func() {
		for i := 1; i <= 3; i++ {
			errtest.Must(t, r.direct(i, fleet.DefaultPort).Do(t.Context(), "CONFIG", "SET",
				"propagation-error-behavior", "ignore", "replica-ignore-maxmemory", "no", "replica-read-only", "no").Err())
		}
		r.waitSettings(safe)
	})
	waittest.For(t, waitLimit, "an event reports the override", func() bool {
		return strings.Contains(r.Run("events"), "overriding replica-ignore-maxmemory")
	})

	r.setLevel(fleet.Bounded)
	r.waitSettings(map[string]string{"propagation-error-behavior": "ignore", "replica-ignore-maxmemory": "no"})
}

// waitSettings waits until the servers on n1 to n3 have these values.
func (r *rig) waitSettings(want map[string]string) {
	r.t.Helper()
	for i := 1; i <= 3; i++ {
		server := r.direct(i, fleet.DefaultPort)
		for name, value := range want {
			waittest.For(r.t, waitLimit, fmt.Sprintf("%s has %s %s", node(i), name, value), func() bool {
				return server.ConfigGet(r.t.Context(), name).Val()[name] == value
			})
		}
	}
}
