package adopt

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// checkLimits refuses an instance whose move would drop limits of its unit that the operator has not waived. They are not
// copied, because an address filter would block later nodes and proxies, and MemoryMax would not follow maxmemory.
func (s *search) checkLimits(i nodeInstance) {
	dropped, hasDropIn := i.DroppedLimits[s.ask.Group]
	if !hasDropIn {
		dropped = i.DroppedLimits[""]
	}
	dropped = slices.DeleteFunc(slices.Clone(dropped), func(name string) bool {
		return slices.ContainsFunc(s.ask.DropLimits, func(waived string) bool { return strings.EqualFold(waived, name) })
	})
	if len(dropped) == 0 || s.ask.confirmed {
		return
	}
	instance := strings.TrimPrefix(string(fleet.NewInstanceID(i.Kind, s.ask.Group, i.Addr.Port)), string(i.Kind)+"-")
	s.refuse("%s on %s: its move would drop the unit's %s. Put the values that you want under [Service] in "+
		"/etc/systemd/system/redfleet-%s@%s.service.d/50-limits.conf, run systemctl daemon-reload and wait 30 s, or pass "+
		"--drop-unit-settings %s", i.Unit, i.node, strings.Join(dropped, ", "), i.Kind, instance, strings.Join(dropped, ","))
}
