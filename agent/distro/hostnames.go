package distro

import (
	"fmt"
	"net/netip"

	"github.com/redfleet/redfleet/internal/fleet"
)

// useAnnounced gives u the host that it announces with a directive, or refuses it if that is not the node. A node
// without announce_hostname accepts any name that resolves to its address, which the adopted group then keeps.
func (s surveyor) useAnnounced(u *fleet.Unmanaged, local localAddresses, directive, announced string) {
	host := fleet.Host(announced)
	_, notAddress := netip.ParseAddr(host)
	refuse := func(format string, args ...any) {
		u.Refused = append(u.Refused, fmt.Sprintf(format, args...)+"; this does not affect clients")
	}
	switch {
	case host == "" || host == fleet.Host(s.Host):
	case notAddress == nil:
		refuse("it announces %s (%s), but the node's agent announces %s: set address = %[1]q in the node's agent.toml, and "+
			"restart redfleet-agent", host, directive, s.Host)
	case host == s.Hostname || s.Hostname == "" && local.resolvesTo(host, s.Host):
		u.Addr.Host = host
		u.Refused = append(u.Refused, fleet.NeedsHostnameAdoption) // not a refusal: it tells the coordinator of the name
	case s.Hostname == "":
		refuse("it announces the host name %s (%s), which does not resolve to %s on its node: correct the node's /etc/hosts, or set "+
			"announce_hostname = %[1]q in its agent.toml and restart redfleet-agent", host, directive, s.Host)
	default:
		refuse("it announces the host name %s (%s), but the node's agent announces %s: set announce_hostname = %[1]q in the node's "+
			"agent.toml, and restart redfleet-agent", host, directive, s.Hostname)
	}
}
