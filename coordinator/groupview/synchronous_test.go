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
		withPublisher(t, func(f *fixture) {
			for _, g := range plan.Next(f.state, nil).Goals {
				f.state.Goals[g.Node] = g
			}
			proxy.Format, proxy.Name = fleet.Format, "app"
			report, err := records.Encode(proxy)
			errtest.Must(t, err)
			spec, err := records.Encode(f.state.Spec)
			errtest.Must(t, err)
			f.put(consul.Set(f.Keys.Spec(), spec), consul.Lock(f.Keys.Proxy("app"), report, f.list(f.Keys.Lease())[0].Session))
			g := f.state.Spec.Spec.WithDefaults().Groups[0]
			s := fleet.SubmittedSettings{Was: g, Next: g}
			s.Next.Durability, s.Next.MaxLag = fleet.Synchronous, fleet.DefaultMaxLag
			ask := fleet.Submission{Request: &fleet.Operation{Kind: fleet.OperationSettings, Groups: []string{"main1"}}, Settings: &s}
			answer, state := f.asked(inboxes()["admin"], ask)
			if !strings.Contains(answer.Refused, want) || state.Spec.Spec.Groups[0].IsSynchronous() != (want == "") {
				t.Errorf("got %+v, want %q", answer, want)
			}
		})
	}
}
