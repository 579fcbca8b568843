//go:build long

package fleettest

import (
	"testing"

	"github.com/redfleet/redfleet/internal/effect"
)

// TestCutsLong is like TestCuts, but interrupts before each effect.
func TestCutsLong(t *testing.T) {
	t.Parallel()
	cutEach(t, effect.Before)
}
