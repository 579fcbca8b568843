package fleet

import (
	"fmt"
	"maps"
	"slices"
)

// KeylessProxies returns a message naming the running proxies that could not decrypt the selected
// groups' routes under the public fleet key recipient, or "".
func (w State) KeylessProxies(recipient string, such func(ProxyGroup) bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.Proxies)), func(name string) bool {
		p := w.Proxies[name]
		return !p.Alive || !slices.ContainsFunc(p.Report.Groups, func(g ProxyGroup) bool { return such(g) && !slices.Contains(g.Keys, recipient) })
	})
	if len(names) == 0 {
		return ""
	}
	more := ""
	if len(names) > 1 {
		more = fmt.Sprintf(" and %d more", len(names)-1)
	}
	return "proxy " + names[0] + more + " would lose access to the group because of a missing key or an outdated version; first run: " +
		"redfleet key proxy FILE"
}
