package proxy

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestOlderRouteKeepsTLS(t *testing.T) {
	on, off := fleet.TLSMode{Stage: fleet.TLSOn, Step: 5}, fleet.TLSMode{Stage: fleet.TLSOff, Step: 10}
	for name, tc := range map[string]struct {
		id           string
		stored, want fleet.TLSMode
	}{
		"an older coordinator's": {"a", fleet.TLSMode{}, on},
		"from a snapshot":        {"a", fleet.TLSMode{Stage: fleet.TLSPrepared, Step: 1}, on},
		"the way back":           {"a", off, off},
		"another group":          {id: "b"},
	} {
		p := &proxy{routes: map[string]fleet.Route{"main": {GroupID: "a", TLS: on, Certificates: &fleet.Certificates{}}}}
		p.Config.StateDir = t.TempDir()
		p.mergeRoutes(map[string]fleet.Route{"main": {GroupID: tc.id, Port: 7, TLS: tc.stored}})
		if got := p.routes["main"]; got.TLS != tc.want || got.Port != 7 || (got.Certificates != nil) != tc.want.Certified() {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
