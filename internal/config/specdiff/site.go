package specdiff

import (
	"reflect"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// site records a change of the other site's servers, which needs no operation, and returns next
// without it.
func (p *Plan) site(state fleet.State, old, next fleet.GroupSpec) fleet.GroupSpec {
	want := next.Site
	next = next.WithKeysOf(old, fleet.SiteKeys)
	if reflect.DeepEqual(old.Site, want) {
		return next
	}
	switch is := state.Site(next.Name); {
	case want == nil && is.Dormant():
		p.refuse(next.Name, "[group.site] can be removed only at the active site; "+state.Dormant(next.Name))
	case want != nil && want.Standby && is == nil:
		p.refuse(next.Name, "a serving group must be recreated to become a standby: run redfleet group remove, then apply")
	case old.Site == nil && len(fleet.OpenOperations(state, next.Name, fleet.OperationScale, fleet.OperationReshard)) > 0:
		p.refuse(next.Name, "[group.site] cannot be added during scaling or a slot move; see redfleet operations")
	case old.Site == nil && next.Topology == fleet.Cluster && !old.SameSize(next): // its scaling would wait forever
		p.refuse(next.Name, "[group.site] cannot be added together with a change of size; apply that change first")
	case want != nil && unmoved(state.Groups[next.Name]):
		p.refuse(next.Name, "it was adopted, and can have a second site once all its instances have moved to redfleet's units")
	case want != nil && state.Groups[next.Name].Certified != nil && state.Groups[next.Name].Certified.SuppliedCA != "":
		p.refuse(next.Name, "a second site would not trust the certificates that it was adopted with; first run redfleet tls new-issuer "+next.Name)
	default:
		p.Restated = true
		p.policies = append(p.policies, Line{Group: next.Name, Nodes: nodesOf(next), Key: "site", From: siteText(old.Name, old.Site), To: siteText(old.Name, want),
			Effect: Live, Reason: "the agents apply it immediately; the active site does not change"})
	}
	return next
}

func siteText(group string, s *fleet.SiteSpec) string {
	if s == nil {
		return ""
	}
	text := strings.Join(s.Servers, " ")
	if s.Standby {
		text += " (made as the standby)"
	}
	return text + trustText(group, s.Trust)
}

func unmoved(rec fleet.Group) bool {
	return rec.Adopted != nil && slices.ContainsFunc(rec.Adopted.Instances, func(i fleet.AdoptedInstance) bool { return !i.From.Moved })
}
