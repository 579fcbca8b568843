package specdiff

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// onCertificates records certificate changes, which the coordinator reads from the spec, and
// returns next without them.
func (p *Plan) onCertificates(old, next fleet.GroupSpec) fleet.GroupSpec {
	for _, l := range Diff(fleet.GroupSpec{Certificates: old.Certificates}, fleet.GroupSpec{Certificates: next.Certificates}) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the servers get new certificates"
		switch {
		case !next.UsesTLS():
			l.Reason = "takes effect once TLS is enabled"
		case l.Key == "certificates.names" && next.Topology == fleet.Sentinel && next.TLS == fleet.TLSOn:
			l.Reason += ", and the sentinels restart one at a time"
		}
		p.policies, p.Restated = append(p.policies, l), true
	}
	next.Certificates = old.Certificates
	return next
}

// CertificateLines returns a group's certificate changes.
func (p Plan) CertificateLines(group string) []Line {
	return slices.DeleteFunc(slices.Clone(p.policies), func(l Line) bool { return l.Group != group || !strings.HasPrefix(l.Key, "certificates.") })
}
