package distro

import (
	"fmt"
	"net/netip"

	"github.com/redfleet/redfleet/internal/fleet"
)

// useAnnounced gives u the host that it announces with a directive, or refuses it if the agent would announce another.
func (s Surveyor) useAnnounced(u *fleet.Unmanaged, directive, announced string) {
	host := fleet.Host(announced)
	_, notAddress := netip.ParseAddr(host)
	switch {
	case host == "" || host == fleet.Host(s.Host):
	case host == s.Hostname:
		u.Addr.Host = host
		u.Refused = append(u.Refused, fleet.NeedsHostnameAdoption)
	case notAddress != nil:
		u.Refused = append(u.Refused, fmt.Sprintf("it announces the host name %s (%s): set announce_hostname = %[1]q in the node's "+
			"agent.toml, and restart redfleet-agent; this does not affect clients", host, directive))
	default:
		u.Refused = append(u.Refused, fmt.Sprintf("it announces %s (%s), but the node's agent announces %s: set address = %[1]q in "+
			"the node's agent.toml, and restart redfleet-agent", host, directive, s.Host))
	}
}
