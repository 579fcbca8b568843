package converge

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// StateOf returns an instance's state. Running guarantees that the process accepts the group's
// password. A process that does not respond yet is Held.
func StateOf(kind fleet.Kind, in Instance) fleet.InstanceState {
	switch {
	case in.Unit.State == fleet.UnitActive && answers(kind, in):
		return fleet.Running
	case in.Unit.State == fleet.UnitActive:
		return fleet.Held
	case in.Identity == "":
		return fleet.Absent
	case !in.Memory.Started:
		return fleet.Prepared
	default:
		return fleet.Held
	}
}

func answers(kind fleet.Kind, in Instance) bool {
	if kind == fleet.KindSentinel {
		return in.Sentinel != nil
	}
	return in.Redis != nil && !in.Redis.Loading
}

// Plan returns the next steps toward the goal. It stops or reconfigures a running process only for
// the following (promise fail-static):
//   - the probe key, CONFIG REWRITE and replica-priority;
//   - AOF after a start from a snapshot;
//   - an instance that cannot recover automatically (EndStranded, EndSyncLoop);
//   - changes that the goal requests: members, addresses, settings, TLS and passwords;
//   - certificate renewal, drift reverts, cluster repairs and standby sites.
func Plan(goal fleet.Goal, f Facts) Outcome {
	out := Outcome{
		Reasons: map[fleet.InstanceID]string{}, Rules: map[fleet.InstanceID]string{},
		Codes: map[fleet.InstanceID]fleet.Code{},
	}
	for i := range goal.Instances {
		g := &goal.Instances[i]
		in, ok := f.Instances[g.ID]
		if !ok {
			continue
		}
		steps, why := planInstance(g, in, f)
		steps = unlessJustStarted(g, in, f.Now, upgrade(g, in, recertify(g, in, steps)))
		out.Steps = append(out.Steps, slices.Concat(steps, planPasswords(g, in, steps), planLeaveShared(g, in))...)
		if why.reason != "" {
			out.Reasons[g.ID] = why.reason
		}
		if why.rule != "" {
			out.Rules[g.ID] = why.rule
		}
		if why.rule == RuleEndsAtStart {
			out.Codes[g.ID] = fleet.CodeCrashLoop
		}
		if why.rule == RuleReplaying {
			out.Codes[g.ID] = fleet.CodeReplaying
		}
		if why.rule == fence.RuleNoData {
			out.Codes[g.ID] = missingDataCode(in.Memory, f.Now)
		}
	}
	return out
}

// why is the reason for a decision, with the fence rule if one applied.
type why struct{ rule, reason string }

func planInstance(g *fleet.InstanceGoal, in Instance, f Facts) ([]Step, why) {
	if g.Removed && (g.Adopted == nil || in.Memory.Moved) {
		return planRelease(g, in)
	}
	if reason := blockedReason(g, in); reason != "" {
		return nil, why{reason: reason}
	}
	if awaitsTurn(g, in) {
		return nil, why{reason: "the group's own sentinels join the shared ones one at a time"}
	}
	if g.Adopted != nil && !in.Memory.Moved {
		return planAdopted(g, in, f)
	}
	if steps, because, first := renumber(g, in, f.Now); first {
		return steps, because
	}
	if steps, stays := dormantSentinel(g, in); stays {
		return steps, why{}
	}
	if g.Assigned == fleet.Running && in.Unit.State == fleet.UnitActive && !answers(g.Kind, in) {
		return nil, why{reason: "the process is running but not responding yet"}
	}
	row, err := fleet.TransitionFor(StateOf(g.Kind, in), g.Assigned)
	if err != nil {
		return nil, why{reason: err.Error()}
	}
	switch row.Step {
	case fleet.StepRetire:
		return planRetire(g, in, row), why{}
	case fleet.StepKeep:
		return withSite(g, in, append(append(maskOrigin(g, in), planMaintenance(g, in, f)...), planRevert(g, in)...))
	case fleet.StepInstall:
		return []Step{{Kind: Install, Instance: g.ID, Reason: row.Reason}}, why{reason: row.Reason}
	default:
		steps, reason := starting(withoutOldSeed(g, in), in, f, row)
		if in.Unit.State == fleet.UnitActivating && len(steps) > 0 && steps[0].Kind != Promote {
			// systemd is starting the unit, and its boot fence applies the same rules.
			if steps[0].Kind == StartRedis && in.Memory.Replays > 0 {
				return nil, why{RuleReplaying, ReasonReplaying}
			}
			return nil, why{reason.rule, "systemd is starting it: " + reason.reason}
		}
		return steps, reason
	}
}

// withoutOldSeed returns g without its seed if the group has served before, since only sentinels
// then choose the master (promise sentinel-owns-master).
func withoutOldSeed(g *fleet.InstanceGoal, in Instance) *fleet.InstanceGoal {
	if g.Seed == nil || !in.Memory.Served {
		return g
	}
	later := *g
	later.Seed = nil
	return &later
}

// blockedReason returns the reason why no step may touch the instance, or "".
func blockedReason(g *fleet.InstanceGoal, in Instance) string {
	switch {
	case in.Problem != "":
		return in.Problem
	case in.Identity != "" && in.Identity != g.GroupID:
		return fmt.Sprintf("the directory of %s belongs to group %s, but the goal to group %s (%s): this disk comes from another group, "+
			"or Consul from another fleet; move the directory away or restore the correct Consul data",
			g.ID, in.Identity, g.GroupID, g.Group)
	}
	return ""
}

const freePort = "give the group another port, or free this one; redfleet adopt can take over a running Redis"

func starting(g *fleet.InstanceGoal, in Instance, f Facts, row fleet.Transition) ([]Step, why) {
	if g.Drained && row.Step == fleet.StepStart {
		return nil, why{"drained", "new instances do not start on a drained node; run redfleet undrain to allow them"}
	}
	if in.WrongAddress != "" {
		return nil, why{"wrong-address", in.WrongAddress}
	}
	if in.PortOwner != "" {
		return nil, why{"port-in-use", fmt.Sprintf("port %d is in use by %s; "+freePort, g.Addr.Port, in.PortOwner)}
	}
	if in.Cluster != nil && in.Cluster.BusOwner != "" {
		return nil, why{"port-in-use", fmt.Sprintf("port %d, its cluster bus, is in use by %s; "+freePort, g.Addr.Port+fleet.BusOffset, in.Cluster.BusOwner)}
	}
	start := startRedis
	if g.Kind == fleet.KindSentinel {
		start = startSentinel
	}
	steps, because := start(g, in, f, row)
	if len(steps) > 0 && in.Site != nil {
		steps[0].Site.Memory, steps[0].Site.FromSnapshot = in.Site.Memory, in.Site.Saved
		steps[0].AOFFirst = steps[0].AOFFirst && !in.Site.Saved
		steps[0].Site.Memory.Detached = in.Detached() && steps[0].Nodes == nil // not when joining a promoted cluster
	}
	return unlessBackingOff(in, f.Now, steps, because)
}
