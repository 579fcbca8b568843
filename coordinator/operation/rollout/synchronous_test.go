package rollout_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestRolloutAwaitsSynchronousDurability has agents that restart their servers, but never take over from the sentinels.
func TestRolloutAwaitsSynchronousDurability(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.W.Spec.Spec.Groups[0].Durability = fleet.Synchronous
	id := f.ask(fleet.Directives{"databases": {"32"}}, nil)
	f.until("it waits for the level", func() bool { return strings.Contains(f.W.Operations[id].Waits, "leave failovers to the agents") })
}
