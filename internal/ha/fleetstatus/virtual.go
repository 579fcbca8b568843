package fleetstatus

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// CheckVirtualAddress passes when exactly one running proxy has the address. Whether clients reach
// it is not tested. Listed for each virtual address.
// See: docs/operations/troubleshooting.md#proxy-problems
const CheckVirtualAddress = "virtual-address"

func virtualAddressChecks(state fleet.State, a fleet.Assessment) (checks []fleet.Check) {
	sharing := map[string][]fleet.ProxyRecord{}
	for _, p := range a.Proxies {
		if p.Virtual != "" {
			sharing[p.Virtual] = append(sharing[p.Virtual], state.Proxies[p.Name])
		}
	}
	for _, address := range slices.Sorted(maps.Keys(sharing)) {
		checks = append(checks, virtualAddressCheck(state, a.Name, address, sharing[address]))
	}
	return checks
}

// virtualAddressCheck passes if exactly one running proxy has the address.
func virtualAddressCheck(state fleet.State, group, address string, proxies []fleet.ProxyRecord) fleet.Check {
	var holders []string
	for _, p := range proxies {
		switch r := p.Report; {
		case !p.Alive || r.State == fleet.ProxyStopped:
		case r.HoldsVirtual == nil || !*r.HoldsVirtual:
		case onOfflineNode(state, r.Name):
			holders = append(holders, r.Name+" ("+lastReported+")")
		default:
			holders = append(holders, r.Name)
		}
	}
	c := fleet.Check{Name: CheckVirtualAddress, Group: group, Want: "exactly one running proxy that has " + address}
	switch {
	case len(holders) == 1:
		c.OK, c.Seen = true, holders[0]+" has "+address
	case len(holders) > 1:
		c.Seen = fmt.Sprintf("%s is on several nodes: %s. Check that VRRP passes between them, or set unicast_peer in /etc/redfleet/keepalived.conf",
			address, strings.Join(holders, ", "))
	default:
		c.Seen = fmt.Sprintf("no running proxy of the group has %s. On the proxies' nodes, see: systemctl status redfleet-address redfleet-proxy", address)
	}
	return c
}
