package converge

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// SetBack gives settings that somebody changed by hand their values again (on_drift = "revert").
const SetBack Kind = "set-back"

// MostSetBack is how often in an hour one setting of an instance is set back.
const MostSetBack = 3

// Drift is what differs on an instance that runs, with what decides whether that is set back.
type Drift struct {
	Settings []fleet.Drifted
	// Times is how often each was set back within the last hour, Refused what the instance said to one.
	Times   map[string]int
	Refused map[string]string
	// Used is a server's memory that counts against its maxmemory, which is Limit.
	Used, Limit int64
	// Replicas is how many follow a master.
	Replicas int
}

// Drifted are the settings that differ, each with the reason for which it stays in a group that asks to set them back.
// While a change or a rollout is on its way to the instance, what differs is no work of a hand.
func Drifted(g *fleet.InstanceGoal, in Instance) []fleet.Drifted {
	if g.Seed != nil || g.Assigned != fleet.Running || g.Settings > in.Memory.Settings || g.Restart > in.Memory.Restarted ||
		in.Sentinel != nil && len(changes(g, in)) > 0 {
		return nil
	}
	var out []fleet.Drifted
	for _, d := range in.Drift.Settings {
		if d.Name == "appendonly" && (in.Memory.LoadedAOF || in.Memory.LoadedRDB) {
			continue // redfleet's own, for a start
		}
		if g.OnDrift == fleet.OnDriftRevert {
			d.Left = left(in, d)
		}
		out = append(out, d)
	}
	return out
}

func left(in Instance, d fleet.Drifted) string {
	switch d.Name {
	case "bind", "port", "dir":
		return "it comes with the next start"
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
		return fmt.Sprintf("it was set back %d times within an hour, and something sets it again", MostSetBack)
	}
	return in.Drift.Refused[d.Name]
}

// evicts: with all set back less than a tenth of the memory would be free. More room costs no key.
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
	n, _ := strconv.ParseInt(text, 10, 64) // the engine answers with plain numbers
	return n
}

// setBack is the step for what is not left.
func setBack(g *fleet.InstanceGoal, in Instance) []Step {
	drift := slices.DeleteFunc(Drifted(g, in), func(d fleet.Drifted) bool { return d.Left != "" })
	if g.OnDrift != fleet.OnDriftRevert || len(drift) == 0 {
		return nil
	}
	return []Step{{Kind: SetBack, Instance: g.ID, Drift: drift, Reason: "it was changed by hand, and the spec says on_drift = \"revert\""}}
}
