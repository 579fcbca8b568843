//go:build integration || long

package fleettest

import (
	"github.com/redfleet/redfleet/internal/effect"
)

func newCut(label effect.Label, at effect.Point) *cut {
	return &cut{label: label, at: at, victim: make(chan *mortal, 1)}
}
