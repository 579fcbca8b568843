package converge

import "github.com/redfleet/redfleet/internal/fleet"

// OverrideUnsafe replaces the settings that can lose writes at the group's durability level, regardless of on_drift.
const OverrideUnsafe Kind = "override-unsafe"

// planOverrides plans replacing a running server's unsafe settings, and repairing what they have left behind.
func planOverrides(g *fleet.InstanceGoal, d Drift) (steps []Step) {
	if len(d.Unsafe) > 0 {
		steps = append(steps, Step{Kind: OverrideUnsafe, Instance: g.ID, Drift: d.Unsafe, Reason: "it could lose writes"})
	}
	if d.RewriteDue {
		steps = append(steps, Step{Kind: RewriteAOF, Instance: g.ID, Reason: "its AOF may lack writes"})
	}
	return steps
}
