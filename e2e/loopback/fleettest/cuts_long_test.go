//go:build long

package fleettest

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestCutsLong covers the scenes and points that TestCuts leaves out.
func TestCutsLong(t *testing.T) {
	t.Parallel()
	cutEach(t, scenes(t), effect.Before)
	cutEach(t, slices.DeleteFunc(scenes(t), func(s scene) bool { return s.name == "over data" }), effect.After)
}
