package specdiff

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSecureSites(t *testing.T) {
	other := &fleet.SiteSpec{Servers: []string{"10.9.0.1"}}
	const fixed = "tls cannot change"
	for _, tc := range []struct {
		name    string
		is      fleet.TLSStage
		next    fleet.GroupSpec
		refused string
	}{
		{"TLS", fleet.TLSOn, fleet.GroupSpec{Site: other, TLS: fleet.TLSOn}, ""},
		{"TLS is switched on", "", fleet.GroupSpec{Site: other, TLS: fleet.TLSOn}, fixed},
		{"TLS is switched off", fleet.TLSOn, fleet.GroupSpec{Site: other}, fixed},
		{"TLS after leaving the pair", "", fleet.GroupSpec{TLS: fleet.TLSOn}, ""},
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 1, State: fleet.SiteActive})
		assesstest.EditGroup(state, func(g *fleet.Group) { g.TLS.Stage = tc.is })
		g := state.Spec.Spec.WithDefaults().Groups[0].WithTLSOf(tc.next).WithUsersOf(tc.next)
		g.Site = tc.next.Site
		var p Plan
		p.secureSites(state, fleet.Spec{Groups: []fleet.GroupSpec{g}})
		if refused := strings.Join(p.Refused, ""); !strings.Contains(refused, tc.refused) || (refused == "") != (tc.refused == "") {
			t.Errorf("%s: want %q, got %q", tc.name, tc.refused, refused)
		}
	}
}
