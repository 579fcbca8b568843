package specdiff

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// secureSites refuses to change the TLS mode of a group with a second site, because the sites cannot
// switch together and could not fence each other in between.
func (p *Plan) secureSites(state fleet.State, next fleet.Spec) {
	for _, g := range next.Groups {
		rec := state.Groups[g.Name]
		switches := rec.Phase == fleet.PhaseServing && cmp.Or(rec.TLS.Stage, fleet.TLSOff) != cmp.Or(g.TLS, fleet.TLSOff) ||
			len(fleet.OpenOperations(state, g.Name, fleet.OperationTLS)) > 0
		if g.Site != nil && switches {
			p.refuse(g.Name, "tls cannot change while the spec has [group.site]; run redfleet group remove "+g.Name+
				" at the standby site, complete the change at the active site without [group.site], then set up the standby again")
		}
	}
}

// trustText names the issuers in a site's trust by their fingerprints.
func trustText(group, trust string) (text string) {
	issuers, _ := pki.ParseSite(group, trust) // package speccheck reports errors
	for _, c := range issuers {
		text += ", trusts issuer " + pki.Fingerprint(c)
	}
	return text
}
