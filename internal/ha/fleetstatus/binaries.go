package fleetstatus

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// CheckBinaries passes when no daemon runs a deleted or replaced binary. Listed only on failure;
// blocks no operation.
// See: docs/operations/troubleshooting.md#a-daemon-runs-an-old-binary
const CheckBinaries = "binaries"

// WithBinaries adds a failed check if a daemon still runs a binary that was deleted or replaced, as after an upgrade
// that did not restart it. Only `verify` uses it, so it blocks no operation. If groups are named, only their nodes
// and proxies count.
func (v Verdict) WithBinaries(state fleet.State, groups ...string) Verdict {
	var daemons []string
	for node, r := range state.Reports {
		concerned := len(groups) == 0 || slices.ContainsFunc(r.Report.Instances, func(i fleet.InstanceReport) bool { return slices.Contains(groups, i.Group) })
		for _, unit := range r.Report.DeletedBinary {
			if r.Alive && concerned {
				daemons = append(daemons, unit+" on "+node)
			}
		}
	}
	for name, p := range state.Proxies {
		concerned := len(groups) == 0 || slices.ContainsFunc(p.Report.Groups, func(g fleet.ProxyGroup) bool { return slices.Contains(groups, g.Group) })
		if p.Alive && p.Report.DeletedBinary && concerned {
			daemons = append(daemons, "redfleet-proxy on "+name)
		}
	}
	if len(daemons) == 0 {
		return v
	}
	slices.Sort(daemons)
	v.OK = false
	v.Checks = append(slices.Clip(v.Checks), fleet.Check{
		Name: CheckBinaries, Seen: "running a deleted binary: " + strings.Join(slices.Compact(daemons), ", "),
		Want: "daemons that run the installed binary; on each of these nodes, reload the proxy or restart the other daemons with systemctl",
	})
	return v
}
