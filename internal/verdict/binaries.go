package verdict

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// CheckBinaries belongs to no group, and appears only if a daemon runs a deleted binary.
const CheckBinaries = "binaries"

// WithBinaries adds a failed check if a daemon still runs a binary that was deleted or replaced, as after an upgrade
// that did not restart it. Only `verify` uses it, so it blocks no operation.
func (v Verdict) WithBinaries(w fleet.World) Verdict {
	var daemons []string
	for node, r := range w.Reports {
		for _, unit := range r.Report.DeletedBinary {
			if r.Alive {
				daemons = append(daemons, printable(unit+" on "+node))
			}
		}
	}
	for name, p := range w.Proxies {
		if p.Alive && p.Report.DeletedBinary {
			daemons = append(daemons, printable("redfleet-proxy on "+name))
		}
	}
	if len(daemons) == 0 {
		return v
	}
	slices.Sort(daemons)
	v.OK, v.Checks = false, append(slices.Clip(v.Checks), fleet.Check{
		Name: CheckBinaries, Seen: "running a deleted binary: " + strings.Join(slices.Compact(daemons), ", "),
		Want: "daemons that run the installed binary; on each of these nodes, reload the proxy or restart the other daemons with systemctl",
	})
	return v
}
