//go:build integration

package synchronous

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLoneSurvivorPauses(t *testing.T) {
	t.Parallel()
	for _, level := range []fleet.Durability{fleet.Fast, fleet.Synchronous} {
		t.Run(string(level), func(t *testing.T) {
			t.Parallel()
			r := newIsolationRig(t, level)
			r.create()
			testLoneSurvivor(r)
		})
	}
}
