//go:build long

package page

import (
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
)

// TestAlertsLong checks that the overview and the group's view show an alert with its severity, start and first step.
func TestAlertsLong(t *testing.T) {
	t.Parallel()
	const alert = `[data-alert="RedfleetNodeGone"]`
	s := newSite(t)
	s.Run("lab", "kill", "n3")
	for _, view := range []string{"#/", "#/group/main"} {
		s.Go(view)
		s.Await(pagetest.HasText(alert, "First step: Start n3"))
		checkCondition(t, s.Page, "the alert has a severity and a start", pagetest.HasText(alert, "warning")+"&&"+pagetest.Has(alert+" time"))
	}
	checkPhoneWidth(t, s.Page, "#/", "#/group/main")
	s.Run("lab", "start", "n3")
	s.Await("!" + pagetest.Has(alert))
}
