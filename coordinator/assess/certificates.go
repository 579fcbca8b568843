package assess

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// CheckCertificates passes when every instance of a TLS group presents a certificate that the group
// accepts.
// See: docs/operations/troubleshooting.md#a-certificate-is-refused-or-expiring
const CheckCertificates = "certificates"

// Expiry warning periods for manually renewed certificates.
const (
	caExpiryWarning     = 30 * 24 * time.Hour
	clientExpiryWarning = 7 * 24 * time.Hour
)

func (v *view) certified() bool {
	return v.rec != nil && v.rec.Certified != nil && v.rec.TLS.Certified()
}

// certificateReporters returns the instances that report a certificate and are not known to be down. This
// includes instances that are not up because their agent rejects the certificate.
func (v *view) certificateReporters() []*member {
	return slices.DeleteFunc(slices.Concat(v.servers, v.sentinels), func(m *member) bool {
		return m.inst == nil || m.inst.Certificate == nil || m.gone != ""
	})
}

func (v *view) withCertificates(checks []health.Check) []health.Check {
	if !v.certified() {
		return checks
	}
	return append(checks, health.Check{Name: CheckCertificates, Run: func(_ health.Group, f *health.Finding) { v.checkCertificates(f) }})
}

func (v *view) checkCertificates(f *health.Finding) {
	showing := v.certificateReporters()
	f.Want = "every instance has a certificate that the group accepts"
	f.Seen = "valid on " + text.Count(len(showing), "instance")
	for _, m := range showing {
		switch c, of := m.inst.Certificate, fmt.Sprintf("the certificate of %s on %s ", m.id, m.node); {
		case c.Refused != "":
			f.Bad = append(f.Bad, of+c.Refused)
		case v.fleetState.Now.After(c.Ends):
			f.Bad = append(f.Bad, of+"expired at "+c.Ends.UTC().Format(time.DateTime)+" UTC; start the agent on that node to renew it")
		case c.Problem != "":
			f.Bad = append(f.Bad, of+"cannot be renewed: "+c.Problem)
		}
	}
	if ends := v.rec.Certified.Ends; v.fleetState.Now.After(ends) {
		f.Bad = append(f.Bad, "the fleet CA or the group's issuer expired at "+ends.UTC().Format(time.DateTime)+" UTC; see: redfleet tls --help")
	}
}

// certificates returns the group's certificates, sorted by expiry.
func (v *view) certificates() (all []fleet.CertificateStatus) {
	if !v.certified() {
		return nil
	}
	add := func(of, name string, ends time.Time, soon time.Duration) {
		left := ends.Sub(v.fleetState.Now)
		all = append(all, fleet.CertificateStatus{Of: of, Name: name, Ends: ends, Soon: left < soon, Expired: left <= 0})
	}
	c := v.rec.Certified
	for _, m := range v.certificateReporters() {
		life := c.Life
		if m.kind == fleet.KindSentinel {
			life = fleet.MaxCertificateLife
		}
		soon := life.Std() / 2 // renewal is due with two thirds left
		if m.inst.Certificate.Supplied {
			soon = clientExpiryWarning
		}
		add(fleet.OfInstance, string(m.id)+" on "+m.node, m.inst.Certificate.Ends, soon)
	}
	add(fleet.OfAuthority, c.Authority, c.Ends, caExpiryWarning)
	all = append(all, clientCertificates(*c, v.fleetState.Now)...)
	slices.SortStableFunc(all, func(a, b fleet.CertificateStatus) int { return a.Ends.Compare(b.Ends) })
	return all
}

// clientCertificates returns the unrevoked client certificates. Only the last of a name can expire soon. An expired one
// raises no alert, because its client may have been retired.
func clientCertificates(c fleet.Certified, now time.Time) (all []fleet.CertificateStatus) {
	issued := slices.Clone(c.Issued)
	if len(issued) == 0 { // a record of 0.6.0
		for name, ends := range c.Clients {
			issued = append(issued, fleet.ClientCertificate{Name: name, Ends: ends})
		}
	}
	slices.SortStableFunc(issued, func(a, b fleet.ClientCertificate) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Ends.Compare(b.Ends))
	})
	for i, cert := range issued {
		s := fleet.CertificateStatus{Of: fleet.OfClient, Name: cert.Name, ID: cert.ID, Ends: cert.Ends,
			Expired: !cert.Ends.After(now), Replaced: i+1 < len(issued) && issued[i+1].Name == cert.Name}
		s.Soon = !s.Expired && !s.Replaced && cert.Ends.Sub(now) < clientExpiryWarning
		all = append(all, s)
	}
	return all
}

// tlsDrift checks that a serving group has, or is moving to, the spec's TLS mode.
func (v *view) tlsDrift(f *finding) {
	if v.rec == nil || v.rec.Phase != fleet.PhaseServing {
		return
	}
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		if m.inst != nil && m.inst.TLS.Step > v.rec.TLS.Step {
			f.fail(fmt.Sprintf("%s on %s is at TLS stage %s, ahead of the group's record; if that change was intended, apply its spec again",
				m.id, m.node, m.inst.TLS.Stage))
			return
		}
	}
	if len(fleet.OpenOperations(v.fleetState, v.g.Name, fleet.OperationTLS)) > 0 {
		return
	}
	switch is, want := cmp.Or(v.rec.TLS.Stage, fleet.TLSOff), cmp.Or(v.g.TLS, fleet.TLSOff); {
	case is == want:
	case want == fleet.TLSOff:
		keep := fleet.TLSBoth
		if is.From(fleet.TLSSwitched) {
			keep = fleet.TLSOn
		}
		f.fail(fmt.Sprintf("TLS is at stage %s, but the stored spec has no tls%s; to keep TLS, apply a spec with tls = %q; a spec "+
			"without it turns TLS off", is, seeSpecHistory, keep))
	default:
		f.fail(fmt.Sprintf("TLS is at stage %s, but the spec requires %s; run redfleet apply to change it", is, want))
	}
}

// seeSpecHistory follows a finding that the stored spec lacks what a group runs with.
const seeSpecHistory = " (see redfleet spec history)"
