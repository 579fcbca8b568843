package spec

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// inheritedAddressWarnings names the groups of spec whose proxy addresses another group has inherited.
func inheritedAddressWarnings(st fleet.State, spec fleet.Spec) (warnings []string) {
	groups := spec.WithDefaults().Groups
	for _, heir := range groups {
		for _, old := range st.Groups[heir.Name].ServedAddresses() {
			for _, g := range groups {
				apart := max(g.Port-old.Port, old.Port-g.Port)
				switch {
				case st.Groups[g.Name].ID == old.GroupID:
				case g.Name == old.Group:
					warnings = append(warnings, fmt.Sprintf("proxies will not serve group %s, because its proxy addresses "+
						"have led to group %s since a cutover; choose another name", g.Name, heir.Name))
				case apart == 0 || apart == fleet.ProxyReadOffset-fleet.ProxyOffset:
					warnings = append(warnings, fmt.Sprintf("a default proxy port of group %s leads to group %s, which took it "+
						"over from %s; choose another port, or set one in proxy.toml", g.Name, heir.Name, old.Group))
				}
			}
		}
	}
	return warnings
}
