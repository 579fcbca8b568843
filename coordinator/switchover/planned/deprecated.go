package planned

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Has reports whether the group has a server on node.
//
// Deprecated: Search f.Target.Servers.
func (f Finding) Has(node string) bool {
	return slices.ContainsFunc(f.Target.Servers, func(m fleet.Member) bool { return m.Node == node })
}
