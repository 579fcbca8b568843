package assess

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// This file reads what earlier releases stored.

// withoutLayout returns the state of a cluster that an older coordinator recorded as a
// single-master group.
func (v *view) withoutLayout() (fleet.GroupState, string) {
	return v.stateByMaster(), fmt.Sprintf("an older coordinator recorded this cluster without shards, so current agents reject any goal "+
		"that includes it: run redfleet group remove %s, and apply again.", v.g.Name)
}
