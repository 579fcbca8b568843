package fleet

import (
	"fmt"
	"maps"
	"slices"
)

// KeylessProxies says which of the proxies that run could not open the routes of such groups, where the fleet's key has this
// public half; empty where all could.
func (w World) KeylessProxies(recipient string, such func(ProxyGroup) bool) string {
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
	return "proxy " + names[0] + more + " could not reach the group then, for lack of a key or of a newer release; first: redfleet key proxy FILE"
}
