package specdiff

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Deprecated: Use ManualChanges.
func (p Plan) ByHand(state fleet.State) []ManualChange { return p.ManualChanges(state) }

// CertificateLines returns a group's certificate changes.
//
// Deprecated: OtherLines includes them.
func (p Plan) CertificateLines(group string) []Line {
	return slices.DeleteFunc(slices.Clone(p.policies), func(l Line) bool {
		return l.Group != group || !strings.HasPrefix(l.Key, "certificates.")
	})
}

// ReplaceAfterLines returns a group's change of replace_after, if any.
//
// Deprecated: OtherLines includes it.
func (p Plan) ReplaceAfterLines(group string) []Line {
	return slices.DeleteFunc(slices.Clone(p.policies), func(l Line) bool {
		return l.Group != group || l.Key != "replace_after"
	})
}
