package speccheck

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// trustProblems checks that [group.site] trusts nothing but issuers of this group.
func trustProblems(g fleet.GroupSpec) []fleet.Problem {
	if g.Site == nil || g.Site.Trust == "" {
		return nil
	}
	if _, err := pki.ParseSite(g.Name, g.Site.Trust); err != nil {
		return []fleet.Problem{{Path: "site.trust", Message: fmt.Sprintf(
			`%s; run redfleet tls ca %s at the other site, and paste its output between """ and """`, err, g.Name)}}
	}
	return nil
}
