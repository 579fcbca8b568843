package fleet

import (
	"fmt"
	"maps"
	"slices"
)

// KeylessProxies says which of the proxies that run could not reach such groups by TLS, where the fleet's key has this
// public half; empty where all could.
func (w World) KeylessProxies(recipient string, such func(group string) bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.Proxies)), func(name string) bool {
		p := w.Proxies[name]
		return !p.Alive || !slices.ContainsFunc(p.Report.Groups, func(g ProxyGroup) bool { return such(g.Group) && !slices.Contains(g.Keys, recipient) })
	})
	if len(names) == 0 {
		return ""
	}
	more := ""
	if len(names) > 1 {
		more = fmt.Sprintf(" and %d more", len(names)-1)
	}
	return "proxy " + names[0] + more + " could not speak TLS then, for lack of a key or of a newer release; first: redfleet key proxy FILE"
}
