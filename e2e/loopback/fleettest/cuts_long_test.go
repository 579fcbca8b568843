//go:build long

package fleettest

import (
	"testing"

	"github.com/redfleet/redfleet/internal/effect"
)

// TestCutsLong covers the points that TestCuts leaves out.
func TestCutsLong(t *testing.T) {
	t.Parallel()
	all := scenes(t)
	cutEach(t, all[:1], effect.After)
	cutEach(t, all, effect.Before)
}
