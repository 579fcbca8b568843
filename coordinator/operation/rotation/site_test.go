package rotation_test

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestANewIssuerWaitsForTheOtherSite(t *testing.T) {
	t.Parallel()
	to := certified(t)
	to.W.Spec.Spec.Groups[0].Site = &fleet.SiteSpec{Trust: "theirs"}
	to.rest("r1", fleet.OperationDone, asSpec)
	to.holds("1 by own, 3/2") // no sentinel restarts
	trusted := 3
	to.edit = func(r *fleet.Report) { r.Instances[0].Site = &fleet.SiteReport{IssuerTrusted: trusted} }
	id := to.ask(fleet.OperationNewIssuer, fleet.Rotation{})
	to.rest(id, fleet.OperationAccepting, fleet.UpdateTrust("main"))
	to.holds("1+2 by own, 4/2")
	trusted = 4
	to.report()
	to.rest(id, fleet.OperationDone, "the other site trusts the old one until you "+fleet.UpdateTrust("main"))
	to.holds("2 by own, 6/6")
}
