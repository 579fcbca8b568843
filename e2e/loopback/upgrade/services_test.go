//go:build long

package upgrade

import (
	"fmt"
	"strings"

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
	if changed := changedServices(f.services, now); changed != "" {
		f.t.Errorf("%s:\n%s", when, changed)
	}
	f.services = now
}

// changedServices describes the services of before that are missing or different in now.
func changedServices(before, now map[string]string) string {
	var changes []string
	for id, was := range before {
		if now[id] != was {
			changes = append(changes, fmt.Sprintf("the service %s was %q and is %q", id, was, now[id]))
		}
	}
	return strings.Join(changes, "\n")
}
