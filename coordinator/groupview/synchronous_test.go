package groupview

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestGroupAdminNeedsAProxyForSynchronous covers what a group admin's own plan cannot see.
func TestGroupAdminNeedsAProxyForSynchronous(t *testing.T) {
	t.Parallel()
	serves := []fleet.ProxyGroup{{Group: "main1"}}
	for want, proxy := range map[string]fleet.ProxyReport{
		"needs a proxy": {}, "": {Groups: serves},
	} {
		inOffice(t, func(o *office) {
			for _, g := range plan.Next(o.state, nil).Goals {
				o.state.Goals[g.Node] = g
			}
			proxy.Format, proxy.Name = fleet.Format, "app"
			report, err := records.Encode(proxy)
			errtest.Must(t, err)
			spec, err := records.Encode(o.state.Spec)
			errtest.Must(t, err)
			o.put(consul.Set(o.Keys.Spec(), spec), consul.Lock(o.Keys.Proxy("app"), report, o.list(o.Keys.Lease())[0].Session))
			g := o.state.Spec.Spec.WithDefaults().Groups[0]
			s := fleet.SubmittedSettings{Was: g, Next: g}
			s.Next.Durability, s.Next.MaxLag = fleet.Synchronous, fleet.DefaultMaxLag
			ask := fleet.Submission{Request: &fleet.Operation{Kind: fleet.OperationSettings, Groups: []string{"main1"}}, Settings: &s}
			answer, state := o.asked(desks()["admin"], ask)
			if !strings.Contains(answer.Refused, want) || state.Spec.Spec.Groups[0].IsSynchronous() != (want == "") {
				t.Errorf("got %+v, want %q", answer, want)
			}
		})
	}
}
