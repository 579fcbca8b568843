package rotation

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

func unmoved(i health.Member) bool {
	return i.Goal.Adopted != nil && !i.Goal.Adopted.Moved && !i.Last.Moved
}

// whyUnmoved returns why a change of the secret would not reach all instances of an adopted group, or "".
func whyUnmoved(state fleet.State, group string) string {
	nodes := nodesWith(health.Members(state, group), unmoved)
	if len(nodes) == 0 {
		return ""
	}
	return "group " + group + " was adopted and still runs on " + strings.Join(nodes, ", ") +
		" from files not managed by redfleet; " + fleet.MoveAdvice(group)
}

// refusedWhileAdopted returns why an adopted group cannot yet make a change to its client certificates, or "".
func refusedWhileAdopted(state fleet.State, sec fleet.Secret, how fleet.Certify) string {
	revokesCA := slices.ContainsFunc(sec.TLS.Clients, func(c fleet.ClientCertificate) bool {
		return c.Name == fleet.AdoptedCA && slices.Contains(how.Revoke, c.ID)
	})
	if revokesCA && (sec.TLS.Adopted.Supplied || len(sec.TLS.Issuers()) > 1) {
		return "the instances of group " + sec.Group + " may still present certificates from that CA; first complete " +
			"redfleet tls new-issuer " + sec.Group
	}
	return whyUnmoved(state, sec.Group)
}

// refusedCertificateUsers returns why the proposed users cannot log in by certificate, or "". The engine would map the
// name in any certificate to a user, including default, and redfleet controls only the names that it issues.
func refusedCertificateUsers(sec fleet.Secret) string {
	trusted := func(c fleet.ClientCertificate) bool { return c.Name == fleet.AdoptedCA && c.Revoked.IsZero() }
	proposed := fleet.UserList{Users: sec.Users.Proposed}
	if sec.TLS == nil || !proposed.ByCertificate() || !slices.ContainsFunc(sec.TLS.Clients, trusted) {
		return ""
	}
	return "with certificate = true, any certificate from the CA that the group was adopted with could log in as the user " +
		"that it names; first run redfleet tls revoke " + sec.Group + " " + fleet.AdoptedCA
}
