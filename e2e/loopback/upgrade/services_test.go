//go:build long

package upgrade

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// registered returns the Consul agent's services by ID, without the fields that a failover changes.
func (s *site) registered() map[string]string {
	s.t.Helper()
	services, err := s.client.AgentServices(s.t.Context())
	errtest.Must(s.t, err)
	out := map[string]string{}
	for id, x := range services {
		delete(x.Meta, "renewed")
		out[id] = fmt.Sprintf("%s at %s, meta %v", x.Name, x.Addr, x.Meta)
	}
	return out
}

// sameServices checks that the Consul services remain as the release registered them.
func (f *releasedFleet) sameServices(when string) {
	f.t.Helper()
	now := f.registered()
	for id, was := range f.services {
		if now[id] != was {
			f.t.Errorf("%s: the service %s was %q and is %q", when, id, was, now[id])
		}
	}
	f.services = now
}
