package converge

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// SetBack reverts manually changed settings (on_drift = "revert").
const SetBack Kind = "set-back"

// MostSetBack is the maximum number of reverts per hour for one setting of an instance.
const MostSetBack = 3

// Drift holds a running instance's drifted settings, and the facts that decide whether to revert
// them.
type Drift struct {
	Settings []fleet.Drifted
	// Times counts each setting's reverts in the last hour, and Refused explains rejected reverts.
	Times   map[string]int
	Refused map[string]string
	// Used is the memory that counts toward Limit, the server's maxmemory.
	Used, Limit int64
	// Replicas is a master's number of connected replicas.
	Replicas int
	// Unsafe lists the settings that the durability level overrides. They are not in Settings.
	Unsafe []fleet.Drifted
	// AOFGap is set if such a setting may have left writes out of the AOF, and RewriteDue if a rewrite should start now.
	AOFGap, RewriteDue bool
}

// Drifted returns the drifted settings. Under on_drift = "revert", Left explains why a setting is
// not reverted. Differences do not count as drift while a change or rollout is pending.
func Drifted(g *fleet.InstanceGoal, in Instance) []fleet.Drifted {
	rolloutPending := g.Settings > in.Memory.Settings || g.Restart > in.Memory.Restarted
	if g.Seed != nil || g.Assigned != fleet.Running || rolloutPending || in.Sentinel != nil && len(planSentinelChanges(g, in)) > 0 {
		return nil
	}
	var out []fleet.Drifted
	for _, d := range in.Drift.Settings {
		if g.OnDrift == fleet.OnDriftRevert {
			d.Left = unrevertedReason(in, d)
		}
		out = append(out, d)
	}
	return out
}

func unrevertedReason(in Instance, d fleet.Drifted) string {
	switch d.Name {
	case "bind", "port", "dir":
		return "the change requires a restart"
	case "maxmemory", "maxmemory-policy", "repl-backlog-size", "replica-ignore-maxmemory":
		if evicts(in.Drift, d) {
			return "keys could be evicted, or writes refused"
		}
	case "min-replicas-to-write":
		if in.Redis.Role == fleet.RoleMaster && number(d.Want) > int64(in.Drift.Replicas) {
			return "the master would refuse writes"
		}
	}
	if in.Drift.Times[d.Name] >= MostSetBack {
		return fmt.Sprintf("it was reverted %d times within an hour, and something keeps changing it", MostSetBack)
	}
	return in.Drift.Refused[d.Name]
}

// evicts reports whether reverting all drift would leave less than 10% of maxmemory free. Raising
// maxmemory is always safe.
func evicts(all Drift, d fleet.Drifted) bool {
	used, limit := all.Used, all.Limit
	for _, other := range all.Settings {
		switch other.Name {
		case "maxmemory":
			limit = number(other.Want)
		case "repl-backlog-size":
			used += number(other.Want)
		}
	}
	if d.Name == "maxmemory" && all.Limit != 0 && limit > all.Limit {
		return false
	}
	return limit != 0 && used > limit/10*9
}

func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // CONFIG GET returns plain numbers
	return n
}

// planRevert plans the overrides, and a SetBack step for the drift that is safe to revert.
func planRevert(g *fleet.InstanceGoal, in Instance) []Step {
	steps := planOverrides(g, in.Drift)
	drift := slices.DeleteFunc(Drifted(g, in), func(d fleet.Drifted) bool { return d.Left != "" })
	if g.OnDrift != fleet.OnDriftRevert || len(drift) == 0 {
		return steps
	}
	return append(steps, Step{Kind: SetBack, Instance: g.ID, Drift: drift,
		Reason: "it was changed manually, and the spec sets on_drift = \"revert\""})
}
