//go:build long

package fleettest

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestBootstrapInterruptedLong covers the scenarios and points that TestBootstrapInterrupted leaves out.
func TestBootstrapInterruptedLong(t *testing.T) {
	t.Parallel()
	interruptEach(t, scenarios(t), effect.Before)
	interruptEach(t, slices.DeleteFunc(scenarios(t), func(s scenario) bool { return s.name == "over data" }), effect.After)
}
