package drain

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
)

// sharedLost returns an objection if an adopted group would lose the majority of its own and shared
// sentinels combined. own counts its remaining own sentinels.
func (g group) sharedLost(own int) string {
	watching, left := g.w.Groups[g.name].Adopted.Sharing().Watching(), own
	for _, m := range watching {
		for _, in := range g.w.Reports[m.Node].Report.Instances {
			if in.Group == g.name && in.Shared != nil && in.Shared.Master == g.a.Master.Addr && g.w.Reports[m.Node].Alive && g.stays(m.Node) {
				left++
			}
		}
	}
	all := len(g.a.Sentinels) + len(watching)
	if need := fleet.Majority(all); left < need {
		return fmt.Sprintf("%d of %d dedicated and shared sentinels would be left, and a failover needs %d", left, all, need)
	}
	return ""
}
